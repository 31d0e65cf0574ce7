//! Classic consumer groups. The owners of an internal stream coordinate them, so a coordinator is
//! elected, fenced and replaced like any other owner, also without a majority.

mod commits;
mod coordinator;
mod group;
mod member;
mod name;
mod positions;
pub(crate) mod store;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::{AdminChange, CreateStreamRequest};
use palisade_sidecar::types::Policy;
use tokio::sync::mpsc;
use tokio::sync::oneshot::Receiver;
use tokio::task::JoinSet;

use self::commits::Commits;
use self::coordinator::{Coordinators, PARTITIONS};
use self::group::{Caller, Group, refused_join, refused_sync};
use self::member::Client;
use self::name::GroupName;
use self::positions::{Positions, has_storage};
use crate::admin::{propose, topics};
use crate::cluster::{COORDINATOR_STREAM, Cluster, topic};
use crate::control::distinct;
use crate::protocol::{
    DeleteGroupsRequest, DeleteGroupsResponse, DeletedGroup, DescribeGroupsRequest,
    DescribeGroupsResponse, DescribedGroup, ErrorCode, Failure, FindCoordinatorRequest,
    FindCoordinatorResponse, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest,
    JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse, LeftMember, ListGroupsRequest,
    ListGroupsResponse, ListedGroup, MemberIdentity, MetadataBroker, RequestHeader,
    SyncGroupRequest, SyncGroupResponse,
};

/// From this version of JoinGroup on, a new member first only gets its id.
const MEMBER_ID_FIRST_SINCE: i16 = 4;

/// From this version of LeaveGroup on, a request lists several members.
const LEAVE_LIST_SINCE: i16 = 3;

const UNPREPARED_MAX: usize = 64;

/// Answers the requests about groups.
#[derive(Debug)]
pub(crate) struct Groups {
    cluster: Arc<Cluster>,
    coordinators: Arc<Coordinators>,
    positions: Positions,
    /// The topics that clients have asked for, and that are not prepared for groups.
    unprepared: mpsc::Sender<String>,
}

impl Groups {
    /// Also spawns the coordinators, and the preparation of topics.
    pub(crate) fn start(cluster: Arc<Cluster>, tasks: &mut JoinSet<()>) -> Arc<Groups> {
        let (unprepared, mut topics) = mpsc::channel::<String>(UNPREPARED_MAX);
        let (positions, coordinators) =
            (Positions::new(cluster.clone()), Arc::<Coordinators>::default());
        tasks.spawn(coordinators.clone().run(cluster.clone()));
        let groups = Arc::new(Groups { cluster, coordinators, positions, unprepared });
        let preparing = groups.clone();
        tasks.spawn(async move {
            while let Some(name) = topics.recv().await {
                preparing.prepare_for(&name).await;
            }
        });
        groups
    }

    pub(crate) fn commits(&self) -> Commits<'_> {
        Commits {
            cluster: &self.cluster,
            coordinators: &self.coordinators,
            positions: &self.positions,
        }
    }

    /// Prepares a stream that `palisade stream create` has made, in the background.
    pub(crate) fn notice(&self, table: &RoutingTable, name: &str) {
        let is_prepared = has_storage(table, name) && table.stream(COORDINATOR_STREAM).is_some();
        if !is_prepared && topic(table, name).is_some() {
            // If the queue is full, the client's next request tries again.
            drop(self.unprepared.try_send(name.to_owned()));
        }
    }

    /// Creates what the groups of a new topic need, so that they will not need the majority. If
    /// that fails, the first group tries again.
    pub(crate) async fn prepare_for(&self, name: &str) {
        if let Some(topic) = topic(&self.cluster.table(), name)
            && let Err(error) = self.positions.prepare(topic).await
        {
            tracing::info!(name, %error, "cannot create the storage of a topic's offsets yet");
        }
        if let Err(failure) = self.create_coordinators().await {
            tracing::info!(failure.message, "cannot create {COORDINATOR_STREAM} yet");
        }
    }

    async fn create_coordinators(&self) -> Result<(), Failure> {
        if self.cluster.table().stream(COORDINATOR_STREAM).is_some() {
            return Ok(());
        }
        let replicas = self.cluster.default_replicas().await;
        let request = CreateStreamRequest {
            name: COORDINATOR_STREAM.to_owned(),
            partitions: PARTITIONS,
            replicas,
            // Commits follow each topic's policy, so the coordinators must be the last to stop.
            policy: if replicas >= 3 { Policy::SelfElect } else { Policy::ServeSettled },
            ..Default::default()
        };
        match propose(&self.cluster, AdminChange::CreateStream(request), false).await {
            Err(failure) if failure.code != ErrorCode::TOPIC_ALREADY_EXISTS => return Err(failure),
            _ => topics::wait_for_leaders(&self.cluster, COORDINATOR_STREAM, PARTITIONS).await,
        }
        Ok(())
    }

    pub(crate) async fn find_coordinator(
        &self,
        request: FindCoordinatorRequest,
    ) -> FindCoordinatorResponse {
        let found = self.coordinator_of(&request).await;
        let (error_code, error_message) = Failure::fields_of(&found);
        let response = FindCoordinatorResponse { error_code, error_message, ..Default::default() };
        match found {
            Ok(MetadataBroker { node_id, host, port, .. }) => {
                FindCoordinatorResponse { node_id, host, port, ..response }
            }
            Err(_) => response,
        }
    }

    async fn coordinator_of(
        &self,
        request: &FindCoordinatorRequest,
    ) -> Result<MetadataBroker, Failure> {
        if request.key_type != 0 {
            // Clients give up at once after this code. They retry most others until a timeout.
            let code = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
            return Err(code.because("this broker does not support transactions"));
        }
        let name =
            GroupName::of(&request.key).map_err(|code| code.because("the group id is too long"))?;
        let unavailable = |reason| ErrorCode::COORDINATOR_NOT_AVAILABLE.because(reason);
        self.create_coordinators().await.map_err(|failure| unavailable(failure.message))?;
        let (cluster, table) = (&self.cluster, self.cluster.table());
        let mut owner = None;
        if let Some(stream) = table.stream(COORDINATOR_STREAM) {
            cluster.find_successors(&table, &[stream]).await;
            owner =
                cluster.leader(stream, name.partition(PARTITIONS)).and_then(|id| table.node(id));
        }
        let electing = || unavailable("the group's coordinator is being elected".to_owned());
        owner.and_then(|node| cluster.broker(node)).ok_or_else(electing)
    }

    async fn call<T: Send + 'static>(
        &self,
        group_id: &str,
        work: impl FnOnce(&mut Group, std::time::Duration) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<T, ErrorCode> {
        self.coordinators.call(&GroupName::of(group_id)?, work).await
    }

    pub(crate) async fn join(
        &self,
        request: JoinGroupRequest,
        header: &RequestHeader,
        peer: IpAddr,
    ) -> JoinGroupResponse {
        let (group_id, member_id) = (request.group_id.clone(), request.member_id.clone());
        if group_id.is_empty() {
            return refused_join(ErrorCode::INVALID_GROUP_ID);
        }
        let takes_member_id = header.api_version >= MEMBER_ID_FIRST_SINCE;
        let client =
            Client { id: header.client_id.clone(), host: format!("/{peer}"), takes_member_id };
        let waiting = self.call(&group_id, |group, now| group.join(request, client, now)).await;
        response_of(waiting)
            .await
            .unwrap_or_else(|code| JoinGroupResponse { member_id, ..refused_join(code) })
    }

    pub(crate) async fn sync(&self, request: SyncGroupRequest) -> SyncGroupResponse {
        let group_id = request.group_id.clone();
        let waiting = self.call(&group_id, |group, now| group.sync(request, now)).await;
        response_of(waiting).await.unwrap_or_else(refused_sync)
    }

    pub(crate) async fn heartbeat(&self, request: HeartbeatRequest) -> HeartbeatResponse {
        let HeartbeatRequest { group_id, generation_id: generation, member_id, group_instance_id } =
            request;
        let heartbeat = move |group: &mut Group, now| {
            let (member_id, instance_id) = (&member_id, group_instance_id.as_deref());
            group.heartbeat(Caller { member_id, instance_id, generation }, now)
        };
        let error_code = ErrorCode::of(&self.call(&group_id, heartbeat).await);
        HeartbeatResponse { error_code, ..Default::default() }
    }

    pub(crate) async fn leave(
        &self,
        request: LeaveGroupRequest,
        version: i16,
    ) -> LeaveGroupResponse {
        let LeaveGroupRequest { group_id, member_id, members } = request;
        let leave = move |group: &mut Group, now| {
            if version < LEAVE_LIST_SINCE {
                return group.leave(&member_id, None, now).map(|()| Vec::new());
            }
            let leave = |MemberIdentity { member_id, group_instance_id }| {
                let error_code =
                    ErrorCode::of(&group.leave(&member_id, group_instance_id.as_deref(), now));
                LeftMember { member_id, group_instance_id, error_code }
            };
            Ok(members.into_iter().map(leave).collect())
        };
        let left = self.call(&group_id, leave).await;
        LeaveGroupResponse {
            error_code: ErrorCode::of(&left),
            members: left.unwrap_or_default(),
            ..Default::default()
        }
    }

    pub(crate) async fn describe(&self, request: DescribeGroupsRequest) -> DescribeGroupsResponse {
        let mut groups = Vec::new();
        for group_id in distinct(request.groups) {
            let described = self.describe_one(&group_id).await;
            let error_code = ErrorCode::of(&described);
            groups.push(DescribedGroup { group_id, error_code, ..described.unwrap_or_default() });
        }
        DescribeGroupsResponse { groups, ..Default::default() }
    }

    /// A group that has only offsets counts as empty.
    async fn describe_one(&self, group_id: &str) -> Result<DescribedGroup, ErrorCode> {
        let name = GroupName::of(group_id)?;
        let (exists, mut described) =
            self.call(group_id, |it, _| Ok((it.exists(), it.describe()))).await?;
        if !exists && !self.positions.load(&name, self.positions.all_topics()).await?.is_empty() {
            "Empty".clone_into(&mut described.group_state);
        }
        Ok(described)
    }

    /// Lists the groups that this broker coordinates. A client asks every broker.
    pub(crate) async fn list(&self, request: ListGroupsRequest) -> ListGroupsResponse {
        let listed = self.list_all().await;
        let (error_code, mut groups) = (ErrorCode::of(&listed), listed.unwrap_or_default());
        let states = distinct(request.states_filter.iter().map(|it| it.to_ascii_lowercase()));
        groups.retain(|it| {
            states.is_empty() || states.contains(&it.group_state.to_ascii_lowercase())
        });
        ListGroupsResponse { error_code, groups, ..Default::default() }
    }

    async fn list_all(&self) -> Result<Vec<ListedGroup>, ErrorCode> {
        let with_offsets = self.positions.groups().await?;
        if !with_offsets.is_empty() {
            self.create_coordinators().await.or(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE))?;
        }
        let partitions = self.coordinators.partitions();
        let own = with_offsets.iter().filter(|it| partitions.contains(&it.partition(PARTITIONS)));
        let empty =
            |group_id| ListedGroup { group_id, group_state: "Empty".into(), ..Default::default() };
        let mut groups: BTreeMap<_, _> = own.map(|name| (name.id(), empty(name.id()))).collect();
        for partition in partitions {
            let listed = self.coordinators.list(partition).await;
            let listed = listed.or(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS))?;
            groups.extend(listed.into_iter().map(|group| (group.group_id.clone(), group)));
        }
        Ok(groups.into_values().collect())
    }

    pub(crate) async fn delete(&self, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
        let mut results = Vec::new();
        for group_id in distinct(request.groups_names) {
            let deleting = async {
                let existed = self.call(&group_id, |group, _| group.delete()).await?;
                let had_offsets = self.positions.delete(&GroupName::of(&group_id)?).await?;
                (existed || had_offsets).then_some(()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
            };
            let error_code = ErrorCode::of(&deleting.await);
            results.push(DeletedGroup { group_id, error_code });
        }
        DeleteGroupsResponse { results, ..Default::default() }
    }
}

/// A coordinator that loses its partition drops the requests that wait for it.
async fn response_of<T>(waiting: Result<Receiver<T>, ErrorCode>) -> Result<T, ErrorCode> {
    waiting?.await.or(Err(ErrorCode::NOT_COORDINATOR))
}
