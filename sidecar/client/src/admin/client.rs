//! [`AdminClient`]: tries each address in turn within the caller's deadline.
//!
//! It makes one pass over the addresses and never retries. A refusal for lack of a majority is
//! returned once the other addresses have been tried.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use palisade_sidecar_metadata::api::{
    AdminAnswer, AdminChange, BODY_BYTES_MAX, CATALOG_PATH, CONFIGURE_MANY_PATH, CONFIGURE_PATH,
    CanStop, Catalog, ChangeRequest, ClusterStatus, ConfigEntry, ConfigureRequest,
    CreateQueueRequest, CreateStreamRequest, DrillAnswer, ListedUser, LogEntry, NodeEntry,
    OperationEntry, PartitionEntry, PartitionHealth, SAFEGUARDS_PATH, SNAPSHOT_PATH,
    SafeguardRequest, StatusReport, StreamEntry, StreamHealth, TRIM_MANY_PATH, TRIM_PATH,
    TrimAnswer, TrimRequest, USERS_PATH, UserEntry, UserRequest, explain_unreadable, refusal,
};
use palisade_sidecar_metadata::security::Credentials;
use palisade_sidecar_metadata::state::OperationId;
use palisade_sidecar_metadata::status::node::NodeStatus;
use palisade_sidecar_metadata::status::{Finding, Outlook, VoterChange, VoterStatus};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use uuid::Uuid;

use super::attempts::{Attempts, lacks_route};
use super::error::AdminError;
use super::http::Page;
use super::http::{Failure, Reply, read, read_answers, send_request};
use crate::sync_future::SyncFuture;

/// The connect timeout for one address, if there are several.
const CONNECT_WITHIN: Duration = Duration::from_millis(500);
/// The timeout of the liveness check that precedes a change.
const LIVENESS_TIMEOUT: Duration = Duration::from_millis(500);
/// The fraction of a deadline that the server gets. The rest is for the response to travel back.
/// Otherwise a last-moment refusal would be lost, and the change's outcome would be unknown.
const SERVER_DEADLINE_FRACTION: f64 = 0.9;

/// The partitions in one page of a list. Each page has the whole deadline.
const PAGE_PARTITIONS: usize = 1_000;
/// A voter of release 0.4.0 has no pages, and ends its list after this many partitions.
const UNPAGED_PARTITIONS_MAX: usize = 10_000;

/// A client of the admin API. It can be given the addresses of any voters and nodes, and tries them
/// in order.
///
/// # Examples
///
/// ```
/// # use std::net::TcpListener;
/// use std::time::Duration;
///
/// use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
/// # use palisade_sidecar::{NodeAgent, NodeConfig};
/// # use palisade_sidecar::{VoterConfig};
/// # use palisade_sidecar::Voter;
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir()?;
/// # let ports = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
/// # let listen = ports[0].local_addr()?;
/// # let admin_address = ports[1].local_addr()?;
/// # drop(ports);
/// # let peers = vec![("v1".to_owned(), listen.to_string())];
/// # let config = VoterConfig::new("v1", directory.path().join("v1"), listen, peers);
/// # let voter = Voter::start(VoterConfig { admin_listen: admin_address, ..config }).await?;
/// # let config = NodeConfig::new("n1", directory.path().join("n1"), vec![listen.to_string()]);
/// # let node = NodeAgent::start(config).await?;
/// # node.ready(Duration::from_secs(30)).await?;
/// let admin = AdminClient::new(vec![format!("http://{admin_address}")]);
/// let deadline = Duration::from_secs(10);
///
/// let request = CreateStreamRequest { name: "orders".to_owned(), ..Default::default() };
/// let answer = admin.create_stream(&request, deadline).await?;
/// assert!(matches!(answer, AdminAnswer::Admitted { .. }), "{answer:?}");
///
/// for partition in admin.partitions(Some("orders"), deadline).await? {
///     println!("{} is owned by {:?}", partition.name, partition.owner);
/// }
/// # node.stop().await?;
/// # voter.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct AdminClient {
    urls: Vec<String>,
    credentials: Credentials,
}

impl AdminClient {
    /// Creates a client for these addresses, each `http://HOST:PORT`. It does not connect yet.
    #[must_use]
    pub fn new(urls: Vec<String>) -> AdminClient {
        AdminClient::with_credentials(urls, Credentials::default())
    }

    /// Like [`new`](Self::new), for a cluster with TLS. If the credentials use TLS, so does every
    /// request, whether its address starts with `https://`, with `http://` or with the host.
    #[must_use]
    pub fn with_credentials(urls: Vec<String>, credentials: Credentials) -> AdminClient {
        AdminClient { urls, credentials }
    }

    /// Returns the cluster's status as seen by the first process that answers. A voter that is not
    /// in the cluster, such as one whose disk was wiped, is heard only if no other address answers.
    ///
    /// # Errors
    ///
    /// [`AdminError`]: no process answered, or the response was not from this API.
    pub async fn status(&self, deadline: Duration) -> Result<StatusReport, AdminError> {
        self.get_json("/v1/status", deadline).await
    }

    /// Lists all streams.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn streams(&self, deadline: Duration) -> Result<Vec<StreamEntry>, AdminError> {
        self.get_json("/v1/streams", deadline).await
    }

    /// Lists all nodes. If no address leads to a voter, the list has only the node that answers.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn nodes(&self, deadline: Duration) -> Result<Vec<NodeEntry>, AdminError> {
        self.get_json("/v1/nodes", deadline).await
    }

    /// Returns a node's own status.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status). A process that is not a node refuses the request.
    pub async fn node(&self, deadline: Duration) -> Result<NodeStatus, AdminError> {
        self.get_json("/v1/node", deadline).await
    }

    /// Lists the partitions of a stream that a node owns, with their offsets and sizes.
    ///
    /// # Errors
    ///
    /// As [`node`](AdminClient::node).
    pub async fn logs(
        &self,
        stream: Uuid,
        deadline: Duration,
    ) -> Result<Vec<LogEntry>, AdminError> {
        self.get_json(&format!("/v1/logs/{stream}"), deadline).await
    }

    /// Deletes the records of a partition below the offset `before`, and returns the new log start.
    /// The client's first address must be that of the partition's owner.
    ///
    /// # Errors
    ///
    /// The node has refused, or has not answered. In that case the trim may still take effect, and
    /// is safe to repeat.
    pub async fn trim(
        &self,
        stream: Uuid,
        index: u32,
        before: u64,
        deadline: Duration,
    ) -> Result<u64, AdminError> {
        self.ask_owner(
            TRIM_PATH,
            serde_json::json!(TrimRequest { stream, index, before }),
            deadline,
        )
        .await
    }

    /// Like [`trim`](Self::trim), for up to [`TRIMS_MAX`](super::TRIMS_MAX) partitions of one owner
    /// at once. Each item has a partition's index and the offset `before`. The results are in the
    /// same order.
    ///
    /// # Errors
    ///
    /// As for [`trim`](Self::trim), for all partitions together.
    pub async fn trim_many(
        &self,
        stream: Uuid,
        trims: &[(u32, u64)],
        deadline: Duration,
    ) -> Result<Vec<Result<u64, AdminError>>, AdminError> {
        let request = |&(index, before): &(u32, u64)| TrimRequest { stream, index, before };
        let body = serde_json::json!(Vec::from_iter(trims.iter().map(request)));
        let answers: Vec<TrimAnswer> = match self.ask_owner(TRIM_MANY_PATH, body, deadline).await {
            // A node of release 0.4.0 takes one partition at a time.
            Err(AdminError::Refused { answer, .. }) if lacks_route(&answer) => {
                let mut results = Vec::new();
                for &(index, before) in trims {
                    match self.trim(stream, index, before, deadline).await {
                        Err(error @ AdminError::Unreachable { .. }) => return Err(error),
                        result => results.push(result),
                    }
                }
                return Ok(results);
            }
            answers => answers?,
        };
        let result = |answer| match answer {
            TrimAnswer::LogStart(log_start) => Ok(log_start),
            TrimAnswer::Refused(answer) => {
                Err(AdminError::Refused { url: self.urls[0].clone(), answer })
            }
        };
        Ok(answers.into_iter().map(result).collect())
    }

    /// Posts a request to the first address only.
    async fn ask_owner<T: DeserializeOwned>(
        &self,
        path: &str,
        body: serde_json::Value,
        deadline: Duration,
    ) -> Result<T, AdminError> {
        let url = self.urls.first().ok_or(AdminError::NoAddress)?;
        let body = body.to_string().into();
        let until = Instant::now() + deadline;
        let target = (url.as_str(), &self.credentials);
        match send_request(target, &Method::POST, path, body, (until, until)).await? {
            Ok(reply) => read(reply),
            Err(Failure::NotSent(why) | Failure::Lost(why)) => {
                Err(AdminError::Unreachable { tried: vec![why] })
            }
        }
    }

    /// Returns the key `health` of a node's own status.
    #[doc(hidden)]
    pub async fn node_health(&self, deadline: Duration) -> Result<serde_json::Value, AdminError> {
        let mut status: serde_json::Value = self.get_json("/v1/node", deadline).await?;
        Ok(status.get_mut("health").map(serde_json::Value::take).unwrap_or_default())
    }

    /// Lists all cluster settings.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn config(&self, deadline: Duration) -> Result<Vec<ConfigEntry>, AdminError> {
        self.get_json("/v1/config", deadline).await
    }

    /// Lists all partitions, or those of one stream.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn partitions(
        &self,
        stream: Option<&str>,
        deadline: Duration,
    ) -> Result<Vec<PartitionEntry>, AdminError> {
        let mut all = Vec::new();
        self.for_each_partition(stream, deadline, |partition| all.push(partition.entry)).await?;
        Ok(all)
    }

    /// Passes all partitions, or those of one stream, to `visit`. It reads them in pages, so it
    /// needs little memory. Each page has the whole `deadline`, and may be newer than the last.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status). Some partitions may have been visited.
    pub async fn for_each_partition(
        &self,
        stream: Option<&str>,
        deadline: Duration,
        mut visit: impl FnMut(PartitionHealth) + Send,
    ) -> Result<(), AdminError> {
        self.read_partitions(stream, None, deadline, &mut visit).await
    }

    async fn read_partitions(
        &self,
        stream: Option<&str>,
        index: Option<u32>,
        deadline: Duration,
        visit: &mut (impl FnMut(PartitionHealth) + Send),
    ) -> Result<(), AdminError> {
        let mut path = "/v1/partitions?".to_owned();
        path.extend(stream.map(|name| format!("stream={}&", escape(name))));
        path.extend(index.map(|index| format!("index={index}&")));
        let mut after = String::new();
        loop {
            let page_path = format!("{path}limit={PAGE_PARTITIONS}{after}");
            let page: Vec<PartitionHealth> = match self.get_json(&page_path, deadline).await {
                Err(AdminError::Refused { url, answer })
                    if after.is_empty() && is_bad_request(&answer) =>
                {
                    let all: Vec<PartitionHealth> = self.get_json(&path, deadline).await?;
                    if all.len() == UNPAGED_PARTITIONS_MAX {
                        return Err(lacks_pages(url));
                    }
                    all.into_iter().for_each(visit);
                    return Ok(());
                }
                Err(AdminError::Refused { url, answer }) if is_bad_request(&answer) => {
                    return Err(lacks_pages(url));
                }
                page => page?,
            };
            let last = page.get(PAGE_PARTITIONS - 1).map(|last| &last.entry);
            let next = last.map(|last| format!("&after={}/{}", last.stream, last.index));
            page.into_iter().for_each(&mut *visit);
            let Some(next) = next else { return Ok(()) };
            after = next;
        }
    }

    /// Returns one partition by its index, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn partition(
        &self,
        stream: &str,
        index: u32,
        deadline: Duration,
    ) -> Result<Option<PartitionEntry>, AdminError> {
        let path = format!("/v1/partitions?stream={}&index={index}", escape(stream));
        let found: Vec<PartitionEntry> = self.get_json(&path, deadline).await?;
        Ok(found.into_iter().next())
    }

    /// Returns one stream by its name, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn stream(
        &self,
        name: &str,
        deadline: Duration,
    ) -> Result<Option<StreamEntry>, AdminError> {
        found(self.get_json(&format!("/v1/streams/{}", escape(name)), deadline).await)
    }

    /// Like [`stream`](AdminClient::stream), with the failures that the stream survives.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn stream_health(
        &self,
        name: &str,
        deadline: Duration,
    ) -> Result<Option<StreamHealth>, AdminError> {
        found(self.get_json(&format!("/v1/streams/{}", escape(name)), deadline).await)
    }

    /// Asks all addresses for the streams and their settings, and returns the newest answer.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn catalog(&self, deadline: Duration) -> Result<Catalog, AdminError> {
        let one = |url: &String| {
            AdminClient::with_credentials(vec![url.clone()], self.credentials.clone())
        };
        let ask = |client: AdminClient| async move {
            client.get_json::<Catalog>(CATALOG_PATH, deadline).await
        };
        let answers =
            futures_util::future::join_all(self.urls.iter().map(one).map(ask).collect::<Vec<_>>())
                .await;
        let newest = answers
            .into_iter()
            .max_by_key(|it| it.as_ref().ok().map(|it| (it.index, it.has_majority)));
        newest.unwrap_or(Err(AdminError::NoAddress))
    }

    /// Returns the names of the nodes on each named host.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn hosts(
        &self,
        deadline: Duration,
    ) -> Result<BTreeMap<String, Vec<String>>, AdminError> {
        self.get_json("/v1/hosts", deadline).await
    }

    /// Returns the outcome of an operation, or `None` if the answering process does not know it.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn operation(
        &self,
        id: OperationId,
        deadline: Duration,
    ) -> Result<Option<OperationEntry>, AdminError> {
        found(self.get_json(&format!("/v1/operations/{id}"), deadline).await)
    }

    /// Creates a stream. Repeating the call with the same operation id creates it only once.
    ///
    /// # Errors
    ///
    /// As [`change`](AdminClient::change).
    pub async fn create_stream(
        &self,
        request: &CreateStreamRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let change = AdminChange::CreateStream(request.clone());
        let dry_run = request.dry_run;
        let operation_id = request.operation_id;
        self.change(&ChangeRequest { change, dry_run, operation_id }, deadline).await
    }

    /// Deletes a stream by name.
    ///
    /// # Errors
    ///
    /// As [`change`](AdminClient::change).
    pub async fn delete_stream(
        &self,
        name: &str,
        expected_version: Option<u64>,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let change = AdminChange::DeleteStream { name: name.to_owned(), expected_version };
        self.change(&ChangeRequest::new(change), deadline).await
    }

    /// Lists partitions with the state of their replicas: all, those of `stream`, or those with
    /// the number `index`.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn partition_health(
        &self,
        stream: Option<&str>,
        index: Option<u32>,
        deadline: Duration,
    ) -> Result<Vec<PartitionHealth>, AdminError> {
        let mut all = Vec::new();
        self.read_partitions(stream, index, deadline, &mut |partition| all.push(partition)).await?;
        Ok(all)
    }

    /// Lists all voters and learners.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn voters(&self, deadline: Duration) -> Result<Vec<VoterStatus>, AdminError> {
        self.get_json("/v1/voters", deadline).await
    }

    /// Changes the voters.
    ///
    /// # Errors
    ///
    /// As [`change`](AdminClient::change).
    pub async fn change_voters(
        &self,
        change: VoterChange,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        self.change(&ChangeRequest::new(AdminChange::Voters(change)), deadline).await
    }

    /// Checks whether a voter or node can be stopped temporarily without making anything
    /// unavailable.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn can_stop(&self, name: &str, deadline: Duration) -> Result<CanStop, AdminError> {
        self.get_json(&format!("/v1/can-stop/{}", escape(name)), deadline).await
    }

    /// Predicts what would continue and what would stop if these voters and nodes were lost.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status); refused if a name is unknown.
    pub async fn explain(
        &self,
        lost: &[String],
        deadline: Duration,
    ) -> Result<Outlook, AdminError> {
        let names: Vec<_> = lost.iter().map(|name| escape(name)).collect();
        self.get_json(&format!("/v1/explain?if_lost={}", names.join(",")), deadline).await
    }

    /// Checks the cluster for problems and risks, as `palisade doctor` does.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn doctor(&self, deadline: Duration) -> Result<Vec<Finding>, AdminError> {
        self.get_json("/v1/doctor", deadline).await
    }

    /// Starts a drill on every voter, in which the cluster behaves as if the majority were lost. A
    /// duration of zero ends the drill.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status); refused without a majority.
    pub async fn drill(
        &self,
        lasts: Duration,
        deadline: Duration,
    ) -> Result<DrillAnswer, AdminError> {
        let path = format!("/v1/drill?for_ms={}", lasts.as_millis());
        read(self.fetch(&Method::POST, &path, deadline).await?)
    }

    /// Downloads the metadata that one voter has applied, as a snapshot file.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn snapshot(&self, deadline: Duration) -> Result<Bytes, AdminError> {
        let reply = self.fetch(&Method::GET, SNAPSHOT_PATH, deadline).await?;
        if reply.status == StatusCode::OK {
            return Ok(reply.body);
        }
        // Any other status has an error body, which `read` converts.
        read::<()>(reply).map(|()| Bytes::new())
    }

    async fn get_json<T: DeserializeOwned>(
        &self,
        path: &str,
        deadline: Duration,
    ) -> Result<T, AdminError> {
        read(self.fetch(&Method::GET, path, deadline).await?)
    }

    /// Returns the first response unchanged, for proxying.
    #[doc(hidden)]
    pub async fn proxy(&self, path: &str, deadline: Duration) -> Result<Page, AdminError> {
        let reply = self.fetch(&Method::GET, path, deadline).await?;
        Ok(Page { status: reply.status, age: reply.age, body: reply.body })
    }

    /// Tries each address in turn until one responds in full. Otherwise returns the first partial
    /// response, or else the last refusal.
    #[inline(never)]
    fn fetch<'a>(
        &'a self,
        method: &'a Method,
        path: &'a str,
        deadline: Duration,
    ) -> SyncFuture<'a, Result<Reply, AdminError>> {
        Box::pin(async move {
            let until = Instant::now() + deadline;
            let mut tried = Vec::new();
            let mut partial = None;
            let mut refused = None;
            for (position, url) in self.urls.iter().enumerate() {
                let share = share_until(until, self.urls.len() - position);
                let connect = self.connect_within(share);
                match send_request(
                    (url, &self.credentials),
                    method,
                    path,
                    Bytes::new(),
                    (connect, share),
                )
                .await?
                {
                    Ok(reply) if reply.status == StatusCode::SERVICE_UNAVAILABLE => {
                        refused = Some(reply);
                    }
                    Ok(reply) if reply.is_partial => _ = partial.get_or_insert(reply),
                    Ok(reply) => return Ok(reply),
                    Err(Failure::NotSent(why) | Failure::Lost(why)) => tried.push(why),
                }
            }
            match partial.or(refused) {
                Some(reply) => Ok(reply),
                None if self.urls.is_empty() => Err(AdminError::NoAddress),
                None => Err(AdminError::Unreachable { tried }),
            }
        })
    }

    /// Requests a change. Repeating the call with the same operation id applies it only once.
    ///
    /// # Errors
    ///
    /// [`AdminError`]: the request was not sent, or the response was not from this API.
    pub async fn change(
        &self,
        request: &ChangeRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let operation_id = request.operation_id.unwrap_or_else(OperationId::random);
        let request = ChangeRequest { operation_id: Some(operation_id), ..request.clone() };
        self.post("/v1/changes", &request, operation_id, deadline).await
    }

    /// Creates a queue. The answers and errors are those of [`change`](Self::change).
    ///
    /// # Errors
    ///
    /// As for [`change`](Self::change).
    pub async fn create_queue(
        &self,
        request: &CreateQueueRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let mut request = request.clone();
        let operation_id = *request.stream.operation_id.get_or_insert_with(OperationId::random);
        self.post("/v1/queues", &request, operation_id, deadline).await
    }

    /// Creates or alters a stream together with its labels.
    ///
    /// # Errors
    ///
    /// As for [`change`](Self::change).
    pub async fn configure(
        &self,
        request: &ConfigureRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let mut request = request.clone();
        let operation_id = *request.operation_id.get_or_insert_with(OperationId::random);
        self.post(CONFIGURE_PATH, &request, operation_id, deadline).await
    }

    /// Like [`configure`](Self::configure) for several streams, each by a change of its own and in
    /// any order. It sends the first requests that fit into one HTTP request, and returns an answer
    /// for each of them. Call it again with the rest.
    ///
    /// # Errors
    ///
    /// As for [`change`](Self::change).
    pub async fn configure_many(
        &self,
        requests: &[ConfigureRequest],
        deadline: Duration,
    ) -> Result<Vec<AdminAnswer>, AdminError> {
        let mut items = Vec::new();
        let mut ids = Vec::new();
        let mut bytes = 1;
        for mut request in requests.iter().cloned() {
            let id = *request.operation_id.get_or_insert_with(OperationId::random);
            let item = serde_json::json!(request).to_string();
            bytes += item.len() + 1;
            if bytes > BODY_BYTES_MAX && !items.is_empty() {
                break;
            }
            items.push(item);
            ids.push(id);
        }
        let body = Bytes::from(format!("[{}]", items.join(",")));
        self.post_body(CONFIGURE_MANY_PATH, body, &ids, deadline).await
    }

    /// Makes a change of metadata layout 9.
    #[doc(hidden)]
    pub async fn safeguard(
        &self,
        request: &SafeguardRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let mut request = request.clone();
        let operation_id = *request.operation_id.get_or_insert_with(OperationId::random);
        self.post(SAFEGUARDS_PATH, &request, operation_id, deadline).await
    }

    /// Lists all users.
    ///
    /// # Errors
    ///
    /// As for [`status`](Self::status).
    pub async fn users(&self, deadline: Duration) -> Result<Vec<UserEntry>, AdminError> {
        let listed: Vec<ListedUser> = self.get_json(USERS_PATH, deadline).await?;
        Ok(listed.into_iter().map(UserEntry::from).collect())
    }

    /// Creates, changes or deletes a user. Each node learns of it a few milliseconds later.
    ///
    /// # Errors
    ///
    /// As for [`change`](Self::change).
    pub async fn change_user(
        &self,
        request: &UserRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let mut request = request.clone();
        let operation_id = *request.operation_id.get_or_insert_with(OperationId::random);
        request.names_streams = request.change.names_streams();
        self.post(USERS_PATH, &request, operation_id, deadline).await.map(explain_unreadable)
    }

    /// Like [`status`](Self::status), together with the queues and the consumer groups.
    ///
    /// # Errors
    ///
    /// As for [`status`](Self::status).
    pub async fn cluster_status(&self, deadline: Duration) -> Result<ClusterStatus, AdminError> {
        self.get_json("/v1/status", deadline).await
    }

    async fn post(
        &self,
        route: &str,
        request: &(impl serde::Serialize + Sync),
        operation_id: OperationId,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let body = Bytes::from(serde_json::json!(request).to_string());
        Ok(self.post_body(route, body, &[operation_id], deadline).await?.remove(0))
    }

    /// Sends changes to one address after another, until each change has a final answer.
    #[inline(never)]
    fn post_body<'a>(
        &'a self,
        route: &'a str,
        body: Bytes,
        ids: &'a [OperationId],
        deadline: Duration,
    ) -> SyncFuture<'a, Result<Vec<AdminAnswer>, AdminError>> {
        Box::pin(async move {
            let until = Instant::now() + deadline;
            let mut tried = Vec::new();
            let mut changes: Vec<_> = ids.iter().map(|_| Attempts::default()).collect();
            for (position, url) in self.urls.iter().enumerate() {
                if changes.iter().all(Attempts::is_final) {
                    break;
                }
                // A hung process uses only its share of the deadline. The operation id makes it
                // safe to try the next address too.
                let share = share_until(until, self.urls.len() - position);
                let left = share
                    .saturating_duration_since(Instant::now())
                    .mul_f64(SERVER_DEADLINE_FRACTION);
                let path = format!("{route}?deadline_ms={}", left.as_millis());
                let connect = self.connect_within(share);
                if self.urls.len() > 1
                    && let Err(why) = check_responsive((url, &self.credentials), share).await?
                {
                    tried.push(why);
                    continue;
                }
                match send_request(
                    (url, &self.credentials),
                    &Method::POST,
                    &path,
                    body.clone(),
                    (connect, share),
                )
                .await?
                {
                    Ok(reply) => {
                        let answers = read_answers(reply, ids.len())?;
                        changes.iter_mut().zip(answers).for_each(|(it, answer)| it.note(answer));
                    }
                    Err(Failure::NotSent(why)) => tried.push(why),
                    Err(Failure::Lost(why)) => {
                        changes.iter_mut().for_each(Attempts::note_lost);
                        tried.push(why);
                    }
                }
            }
            let outcomes: Vec<_> =
                changes.into_iter().zip(ids).map(|(it, id)| it.outcome(*id)).collect();
            if ids.is_empty() || outcomes.iter().any(Option::is_some) {
                // A process that is stopping may have answered only some of the changes.
                let or_unknown = |(outcome, &operation_id): (Option<_>, _)| {
                    outcome.unwrap_or(AdminAnswer::unknown(operation_id))
                };
                return Ok(outcomes.into_iter().zip(ids).map(or_unknown).collect());
            }
            if self.urls.is_empty() {
                Err(AdminError::NoAddress)
            } else {
                Err(AdminError::Unreachable { tried })
            }
        })
    }

    /// Returns the deadline for connecting. A single address may use all the remaining time.
    fn connect_within(&self, until: Instant) -> Instant {
        if self.urls.len() == 1 { until } else { until.min(Instant::now() + CONNECT_WITHIN) }
    }
}

/// Checks whether a process responds at all. A stalled process would queue a change and might apply
/// it long after the caller has given up, so it is skipped if there are other addresses.
async fn check_responsive(
    target: (&str, &Credentials),
    until: Instant,
) -> Result<Result<(), String>, AdminError> {
    let until = until.min(Instant::now() + LIVENESS_TIMEOUT);
    let asked =
        send_request(target, &Method::GET, "/ready/admin", Bytes::new(), (until, until)).await?;
    Ok(match asked {
        Ok(_) => Ok(()),
        Err(Failure::NotSent(why) | Failure::Lost(why)) => Err(why),
    })
}

/// Divides the remaining time among the remaining addresses, and returns the next address's
/// deadline.
fn share_until(until: Instant, addresses_left: usize) -> Instant {
    let left = until.saturating_duration_since(Instant::now());
    Instant::now() + left / u32::try_from(addresses_left.max(1)).unwrap_or(u32::MAX)
}

fn is_bad_request(answer: &AdminAnswer) -> bool {
    matches!(answer, AdminAnswer::Refused { reason, .. } if reason == "bad_request")
}

fn lacks_pages(url: String) -> AdminError {
    let message = "a voter of release 0.4.0 cannot list this many partitions; upgrade the voters, \
                   or pass an upgraded one with --admin";
    AdminError::Refused { url, answer: Box::new(refusal("voters_too_old", message)) }
}

fn found<T>(shown: Result<T, AdminError>) -> Result<Option<T>, AdminError> {
    match shown {
        Ok(value) => Ok(Some(value)),
        Err(AdminError::Refused { answer, .. }) if answer.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Percent-encodes a name for a path or a query.
fn escape(name: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(name, RESERVED).to_string()
}
