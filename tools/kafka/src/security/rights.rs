//! The rights that the requests to [`Control`](crate::control::Control) need. A request that names
//! one forbidden topic is refused as a whole.

use std::net::IpAddr;

use bytes::Bytes;
use palisade_sidecar::security::{AUDIT_TARGET, Action, Permissions};

use crate::protocol::{self as p, Api, DecodeError, Decoder, ErrorCode, RequestHeader};

const TOPIC: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const GROUP: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;

/// The resource type of a topic's configs.
const TOPIC_RESOURCE: i8 = 2;

/// Builds a message whose other fields have their defaults.
macro_rules! with {
    ($message:ident { $($field:ident $(: $value:expr)?),* }) => {
        p::$message { $($field $(: $value)?,)* ..Default::default() }
    };
}

/// Returns the response that refuses a request, or `None` if the request may be served.
pub(crate) fn refusal(
    api: Api,
    header: &RequestHeader,
    body: Decoder,
    (peer, permissions): (IpAddr, &Permissions),
) -> Result<Option<Vec<Bytes>>, DecodeError> {
    let mut check = Check { header, body, peer, permissions };
    let is_admin = permissions.check(Action::Administer).is_ok();
    match api {
        Api::CreateTopics
        | Api::DeleteTopics
        | Api::CreatePartitions
        | Api::DeleteRecords
        | Api::AlterConfigs
        | Api::IncrementalAlterConfigs
        | Api::DeleteGroups => check.change(api, is_admin),
        // Metadata hides each forbidden topic itself, and a producer id is only a random number.
        Api::Metadata | Api::InitProducerId => Ok(None),
        _ if is_admin => Ok(None),
        Api::ListOffsets | Api::OffsetForLeaderEpoch | Api::DescribeConfigs => check.lookup(api),
        Api::OffsetCommit | Api::OffsetFetch | Api::OffsetDelete => check.offsets(api),
        Api::FindCoordinator
        | Api::JoinGroup
        | Api::SyncGroup
        | Api::Heartbeat
        | Api::LeaveGroup
        | Api::DescribeGroups
        | Api::ListGroups => check.group(api),
        Api::Produce
        | Api::Fetch
        | Api::ApiVersions
        | Api::SaslHandshake
        | Api::SaslAuthenticate => {
            unreachable!("a shard serves {api:?}")
        }
    }
}

/// Logs who has asked for a change.
pub(crate) fn audit(
    (from, permissions): (IpAddr, &Permissions),
    api: Api,
    names: &[String],
    is_allowed: bool,
) {
    let (who, names) = (permissions.who(), &names[..names.len().min(16)]);
    tracing::info!(
        target: AUDIT_TARGET, who, %from, ?api, ?names, is_allowed, "a change was requested"
    );
}

type Checked = Result<Option<Vec<Bytes>>, DecodeError>;

struct Check<'a> {
    header: &'a RequestHeader,
    body: Decoder,
    peer: IpAddr,
    permissions: &'a Permissions,
}

fn each<T, U>(items: Vec<T>, convert: impl FnMut(T) -> U) -> Vec<U> {
    items.into_iter().map(convert).collect()
}

impl Check<'_> {
    fn refuse_unless<'t>(
        &self,
        mut actions: impl Iterator<Item = Action<'t>>,
        response: &impl p::Wire,
    ) -> Checked {
        let is_allowed = actions.all(|action| self.permissions.check(action).is_ok());
        Ok((!is_allowed).then(|| self.header.respond(response)))
    }

    fn change(&mut self, api: Api, is_allowed: bool) -> Checked {
        let (header, body, mut names) = (self.header, &mut self.body, Vec::new());
        let mut noted = |name: String| {
            names.push(name.chars().take(250).collect());
            name
        };
        let altered = |resource_type, resource_name| {
            with!(AlteredResource { error_code: TOPIC, resource_type, resource_name })
        };
        let response = match api {
            Api::CreateTopics => {
                let topic = |it: p::CreatableTopic| {
                    with!(CreatedTopic { name: noted(it.name), error_code: TOPIC })
                };
                let topics = each(body.read::<p::CreateTopicsRequest>()?.topics, topic);
                header.respond(&with!(CreateTopicsResponse { topics }))
            }
            Api::DeleteTopics => {
                let topic = |name| p::DeletedTopic { name: noted(name), error_code: TOPIC };
                let responses = each(body.read::<p::DeleteTopicsRequest>()?.topic_names, topic);
                header.respond(&with!(DeleteTopicsResponse { responses }))
            }
            Api::CreatePartitions => {
                let topic = |it: p::GrowableTopic| {
                    with!(GrownTopic { name: noted(it.name), error_code: TOPIC })
                };
                let results = each(body.read::<p::CreatePartitionsRequest>()?.topics, topic);
                header.respond(&with!(CreatePartitionsResponse { results }))
            }
            Api::DeleteRecords => {
                let partition = |it: p::DeleteRecordsPartition| {
                    with!(TrimmedPartition {
                        partition_index: it.partition_index,
                        error_code: TOPIC
                    })
                };
                let topics =
                    each(body.read::<p::DeleteRecordsRequest>()?.topics, |it| p::TrimmedTopic {
                        name: noted(it.name),
                        partitions: each(it.partitions, partition),
                    });
                header.respond(&with!(DeleteRecordsResponse { topics }))
            }
            Api::AlterConfigs => {
                let asked = body.read::<p::AlterConfigsRequest>()?.resources;
                let responses =
                    each(asked, |it| altered(it.resource_type, noted(it.resource_name)));
                header.respond(&with!(AlterConfigsResponse { responses }))
            }
            Api::IncrementalAlterConfigs => {
                let asked = body.read::<p::IncrementalAlterConfigsRequest>()?.resources;
                let responses =
                    each(asked, |it| altered(it.resource_type, noted(it.resource_name)));
                header.respond(&with!(AlterConfigsResponse { responses }))
            }
            _ => {
                let group = |name| p::DeletedGroup { group_id: noted(name), error_code: GROUP };
                let results = each(body.read::<p::DeleteGroupsRequest>()?.groups_names, group);
                header.respond(&with!(DeleteGroupsResponse { results }))
            }
        };
        audit((self.peer, self.permissions), api, &names, is_allowed);
        Ok((!is_allowed).then_some(response))
    }

    fn lookup(&mut self, api: Api) -> Checked {
        match api {
            Api::ListOffsets => {
                let partition = |it: p::ListOffsetsPartition| {
                    with!(ListedOffset { partition_index: it.partition_index, error_code: TOPIC })
                };
                let topics = each(self.body.read::<p::ListOffsetsRequest>()?.topics, |it| {
                    p::ListedTopic { name: it.name, partitions: each(it.partitions, partition) }
                });
                let response = with!(ListOffsetsResponse { topics });
                self.refuse_unless(
                    response.topics.iter().map(|it| Action::Describe(&it.name)),
                    &response,
                )
            }
            Api::OffsetForLeaderEpoch => {
                let partition = |it: p::EpochPartition| {
                    with!(EpochEndOffset { partition: it.partition, error_code: TOPIC })
                };
                let topics =
                    each(self.body.read::<p::OffsetForLeaderEpochRequest>()?.topics, |it| {
                        p::EpochTopicResult {
                            topic: it.topic,
                            partitions: each(it.partitions, partition),
                        }
                    });
                let response = with!(OffsetForLeaderEpochResponse { topics });
                self.refuse_unless(
                    response.topics.iter().map(|it| Action::Describe(&it.topic)),
                    &response,
                )
            }
            _ => {
                let results =
                    each(self.body.read::<p::DescribeConfigsRequest>()?.resources, |it| {
                        let p::ConfigResource { resource_type, resource_name, .. } = it;
                        with!(DescribedResource { error_code: TOPIC, resource_type, resource_name })
                    });
                let response = with!(DescribeConfigsResponse { results });
                let actions = response.results.iter().map(|it| match it.resource_type {
                    TOPIC_RESOURCE => Action::Describe(&it.resource_name),
                    _ => Action::ViewStatus,
                });
                self.refuse_unless(actions, &response)
            }
        }
    }

    /// An `OffsetFetch` without topics passes. Its response lists only the topics that are allowed.
    fn offsets(&mut self, api: Api) -> Checked {
        let refused = |partition_index| p::PartitionResult { partition_index, error_code: TOPIC };
        match api {
            Api::OffsetCommit => {
                let topics =
                    each(self.body.read::<p::OffsetCommitRequest>()?.topics, |it| p::TopicResult {
                        name: it.name,
                        partitions: each(it.partitions, |it| refused(it.partition_index)),
                    });
                let response = with!(OffsetCommitResponse { topics });
                self.refuse_unless(consuming(&response.topics), &response)
            }
            Api::OffsetDelete => {
                let topics =
                    each(self.body.read::<p::OffsetDeleteRequest>()?.topics, |it| p::TopicResult {
                        name: it.name,
                        partitions: each(it.partitions, |it| refused(it.partition_index)),
                    });
                let response = with!(OffsetDeleteResponse { topics });
                self.refuse_unless(consuming(&response.topics), &response)
            }
            _ => {
                let asked = self.body.read::<p::OffsetFetchRequest>()?.topics.unwrap_or_default();
                let partition =
                    |partition_index| with!(CommittedOffset { partition_index, error_code: TOPIC });
                let topics = each(asked, |it| p::CommittedTopic {
                    name: it.name,
                    partitions: each(it.partition_indexes, partition),
                });
                let response = with!(OffsetFetchResponse { topics });
                self.refuse_unless(
                    response.topics.iter().map(|it| Action::Describe(&it.name)),
                    &response,
                )
            }
        }
    }

    fn group(&mut self, api: Api) -> Checked {
        let only_reads =
            matches!(api, Api::FindCoordinator | Api::DescribeGroups | Api::ListGroups);
        let may = |action| self.permissions.check(action).is_ok();
        if may(Action::JoinGroup) || (only_reads && may(Action::ViewStatus)) {
            return Ok(None);
        }
        let header = self.header;
        Ok(Some(match api {
            Api::FindCoordinator => {
                header.respond(&with!(FindCoordinatorResponse { error_code: GROUP }))
            }
            Api::JoinGroup => header.respond(&with!(JoinGroupResponse { error_code: GROUP })),
            Api::SyncGroup => header.respond(&with!(SyncGroupResponse { error_code: GROUP })),
            Api::Heartbeat => header.respond(&with!(HeartbeatResponse { error_code: GROUP })),
            Api::LeaveGroup => header.respond(&with!(LeaveGroupResponse { error_code: GROUP })),
            Api::ListGroups => header.respond(&with!(ListGroupsResponse { error_code: GROUP })),
            _ => {
                let group = |group_id| with!(DescribedGroup { error_code: GROUP, group_id });
                let groups = each(self.body.read::<p::DescribeGroupsRequest>()?.groups, group);
                header.respond(&with!(DescribeGroupsResponse { groups }))
            }
        }))
    }
}

fn consuming(topics: &[p::TopicResult]) -> impl Iterator<Item = Action<'_>> {
    topics.iter().map(|it| Action::Consume(&it.name)).chain([Action::JoinGroup])
}
