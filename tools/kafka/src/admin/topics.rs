//! CreateTopics, DeleteTopics and CreatePartitions.

use std::collections::BTreeSet;

use palisade_engine::id::StreamName;
use palisade_sidecar::RoutingTable;
use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::types::GROUPS_SUFFIX;

use super::topic_config::TopicConfig;
use super::{VISIBLE_WAIT, configure, propose, unknown_topic};
use crate::cluster::{COORDINATOR_STREAM, Cluster, has_leaders, topic};
use crate::groups::Groups;
use crate::protocol::{
    CreatableTopic, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest,
    CreateTopicsResponse, CreatedTopic, DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic,
    ErrorCode, Failure, GrowableTopic, GrownTopic,
};

/// The name of the stream with a topic's committed offsets must fit too.
const NAME_BYTES_MAX: usize = StreamName::BYTES_MAX - GROUPS_SUFFIX.len();

pub(crate) fn check_name(name: &str) -> Result<(), Failure> {
    let is_reserved = name == COORDINATOR_STREAM || name.ends_with(GROUPS_SUFFIX);
    if name.len() <= NAME_BYTES_MAX && StreamName::new(name).is_ok() && !is_reserved {
        return Ok(());
    }
    Err(ErrorCode::INVALID_TOPIC_EXCEPTION.because(format!(
        "a topic's name has 1 to {NAME_BYTES_MAX} of the characters a-z A-Z 0-9 . _ - and no \
         leading dot; {COORDINATOR_STREAM} and *{GROUPS_SUFFIX} are reserved"
    )))
}

/// The topics that one request names more than once, perhaps with different settings.
struct Repeats(BTreeSet<String>);

impl Repeats {
    fn among<'a>(names: impl Iterator<Item = &'a String>) -> Repeats {
        let mut seen = BTreeSet::new();
        Repeats(names.filter(|name| !seen.insert(*name)).cloned().collect())
    }

    async fn refuse_or(
        &self,
        name: &str,
        change: impl Future<Output = Result<(), Failure>>,
    ) -> Result<(), Failure> {
        match self.0.contains(name) {
            true => Err(ErrorCode::INVALID_REQUEST.because("the request names this topic twice")),
            false => change.await,
        }
    }
}

pub(crate) async fn create_all(
    cluster: &Cluster,
    groups: &Groups,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let (mut topics, repeats) =
        (Vec::new(), Repeats::among(request.topics.iter().map(|it| &it.name)));
    for asked in request.topics {
        let created = repeats
            .refuse_or(&asked.name, create(cluster, groups, &asked, request.validate_only))
            .await;
        let (error_code, error_message) = Failure::fields_of(&created);
        topics.push(CreatedTopic { name: asked.name, error_code, error_message });
    }
    CreateTopicsResponse { topics, ..Default::default() }
}

pub(crate) async fn create_on_first_use(
    cluster: &Cluster,
    groups: &Groups,
    name: &str,
) -> Result<(), Failure> {
    let asked = CreatableTopic { name: name.to_owned(), ..Default::default() };
    match create(cluster, groups, &asked, false).await {
        // Another client was faster.
        Err(failure) if failure.code == ErrorCode::TOPIC_ALREADY_EXISTS => {
            wait_for_leaders(cluster, name, 1).await;
            Ok(())
        }
        created => created,
    }
}

async fn create(
    cluster: &Cluster,
    groups: &Groups,
    asked: &CreatableTopic,
    dry_run: bool,
) -> Result<(), Failure> {
    check_name(&asked.name)?;
    let mut assignments: Vec<_> = asked.assignments.iter().collect();
    assignments.sort_by_key(|it| it.partition_index);
    if !assignments.iter().zip(0..).all(|(it, index)| it.partition_index == index) {
        return Err(bad_assignment("the partitions must be numbered from 0, without gaps"));
    }
    let placement = placement(&cluster.table(), assignments.iter().map(|it| &it.broker_ids))?;
    let (partitions, replicas) = size_of_topic(cluster, asked, &placement).await?;
    let mut config = TopicConfig::new(replicas);
    asked.configs.iter().try_for_each(|it| config.set(&it.name, it.value.as_deref()))?;
    let request = CreateStreamRequest {
        name: asked.name.clone(),
        partitions,
        replicas,
        ack_quorum: Some(config.ack_quorum()),
        policy: config.policy,
        segment_bytes: config.segment_bytes,
        retention_bytes: config.retention_bytes,
        retention_ms: config.retention_ms,
        ..Default::default()
    };
    let mut request = ConfigureRequest::new(AdminChange::CreateStream(request));
    request.min_replicas = config.min_replicas();
    (request.labels, request.dry_run) = (config.into_labels(), dry_run);
    configure(cluster, &asked.name, &request).await?;
    if dry_run {
        return Ok(());
    }
    wait_for_leaders(cluster, &asked.name, partitions).await;
    groups.prepare_for(&asked.name).await;
    place(cluster, &asked.name, 0, placement).await
}

async fn size_of_topic(
    cluster: &Cluster,
    asked: &CreatableTopic,
    placement: &[Vec<String>],
) -> Result<(u32, u8), Failure> {
    let (partitions, replicas) =
        match (placement.first(), asked.num_partitions, asked.replication_factor) {
            (Some(first), -1, -1) => (placement.len().try_into().ok(), first.len().try_into().ok()),
            (Some(_), ..) => {
                let rule = "give either an assignment, or the numbers of partitions and replicas";
                return Err(ErrorCode::INVALID_REQUEST.because(rule));
            }
            (None, partitions, replicas) => (
                if partitions == -1 {
                    Some(cluster.config.partitions)
                } else {
                    partitions.try_into().ok()
                },
                if replicas == -1 {
                    Some(cluster.default_replicas().await)
                } else {
                    replicas.try_into().ok()
                },
            ),
        };
    let no_partitions = || ErrorCode::INVALID_PARTITIONS.because("a topic needs a partition");
    let bad_replicas = || {
        let rule = "the replication factor must be from 1 to the number of brokers";
        ErrorCode::INVALID_REPLICATION_FACTOR.because(rule)
    };
    Ok((
        partitions.filter(|count| *count > 0).ok_or_else(no_partitions)?,
        replicas.filter(|count| *count > 0).ok_or_else(bad_replicas)?,
    ))
}

/// Checks the brokers that a client has chosen for each partition, and returns their names.
fn placement<'a>(
    table: &RoutingTable,
    assignments: impl Iterator<Item = &'a Vec<i32>>,
) -> Result<Vec<Vec<String>>, Failure> {
    let name = |id: &i32| {
        let node = table.node(id.cast_unsigned());
        node.map(|node| node.name.clone()).ok_or_else(|| bad_assignment("a broker is unknown"))
    };
    let placement: Vec<Vec<_>> =
        assignments.map(|ids| ids.iter().map(name).collect()).collect::<Result<_, _>>()?;
    let is_even = |names: &Vec<String>| {
        names.len() == placement[0].len() && BTreeSet::from_iter(names).len() == names.len()
    };
    if !placement.iter().all(|names| !names.is_empty() && is_even(names)) {
        return Err(bad_assignment("each partition needs the same number of distinct brokers"));
    }
    Ok(placement)
}

/// The voters place new partitions themselves. This moves them, from the partition `first` on.
async fn place(
    cluster: &Cluster,
    topic: &str,
    first: usize,
    placement: Vec<Vec<String>>,
) -> Result<(), Failure> {
    for (index, replicas) in (first..).zip(placement) {
        let partition = format!("{topic}/{index}");
        let change = AdminChange::ChangeReplicas { partition, replicas, expected_epoch: None };
        propose(cluster, change, false).await?;
    }
    Ok(())
}

fn bad_assignment(rule: &str) -> Failure {
    ErrorCode::INVALID_REPLICA_ASSIGNMENT.because(rule)
}

pub(crate) async fn wait_for_leaders(cluster: &Cluster, name: &str, partitions: u32) {
    let is_served = |table: &RoutingTable| {
        let stream = table.stream(name).filter(|it| it.partitions.len() >= partitions as usize);
        stream.is_some_and(|stream| has_leaders(table, stream))
    };
    cluster.table_where(VISIBLE_WAIT, is_served).await;
}

pub(crate) async fn delete_all(
    cluster: &Cluster,
    request: DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let (mut responses, repeats) = (Vec::new(), Repeats::among(request.topic_names.iter()));
    for name in request.topic_names {
        let (error_code, _) =
            Failure::fields_of(&repeats.refuse_or(&name, delete(cluster, &name)).await);
        responses.push(DeletedTopic { name, error_code });
    }
    DeleteTopicsResponse { responses, ..Default::default() }
}

async fn delete(cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let id_in = |table: &RoutingTable| topic(table, name).map(|topic| topic.id);
    let id = id_in(&cluster.table()).ok_or_else(|| unknown_topic(name))?;
    let change = AdminChange::DeleteStream { name: name.to_owned(), expected_version: None };
    propose(cluster, change, false).await?;
    cluster.table_where(VISIBLE_WAIT, |table| id_in(table) != Some(id)).await;
    Ok(())
}

pub(crate) async fn grow_all(
    cluster: &Cluster,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let (mut results, repeats) =
        (Vec::new(), Repeats::among(request.topics.iter().map(|it| &it.name)));
    for asked in request.topics {
        let grown =
            repeats.refuse_or(&asked.name, grow(cluster, &asked, request.validate_only)).await;
        let (error_code, error_message) = Failure::fields_of(&grown);
        results.push(GrownTopic { name: asked.name, error_code, error_message });
    }
    CreatePartitionsResponse { results, ..Default::default() }
}

async fn grow(cluster: &Cluster, asked: &GrowableTopic, dry_run: bool) -> Result<(), Failure> {
    let (table, name) = (cluster.table(), &asked.name);
    let before = topic(&table, name).ok_or_else(|| unknown_topic(name))?.partitions.len();
    let partitions = u32::try_from(asked.count).unwrap_or(0);
    if partitions as usize <= before {
        let rule = format!("the topic already has {before} partitions");
        return Err(ErrorCode::INVALID_PARTITIONS.because(rule));
    }
    let placement = placement(&table, asked.assignments.iter().flatten().map(|it| &it.broker_ids))?;
    if !placement.is_empty() && before + placement.len() != partitions as usize {
        return Err(bad_assignment("each new partition needs an assignment"));
    }
    let change = AdminChange::GrowStream { name: name.clone(), partitions, expected_version: None };
    propose(cluster, change, dry_run).await?;
    if dry_run {
        return Ok(());
    }
    wait_for_leaders(cluster, name, partitions).await;
    place(cluster, name, before, placement).await
}
