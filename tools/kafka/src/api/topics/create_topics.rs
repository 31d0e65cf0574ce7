//! CreateTopics: creates the topics of a request together.

use palisade_sidecar::RoutingTable;

use super::alter_configs::ConfigValue;
use super::describe_configs::describe_topic;
use crate::admin::topic_config::TopicConfig;
use crate::admin::topics::{bad_assignment, check_name, place, placement, wait_for_leaders};
use crate::admin::{CHANGES_AT_ONCE, VISIBLE_WAIT, configure_all};
use crate::api::{Call, Handler};
use crate::cluster::topic_defaults::TopicDefaults;
use crate::cluster::{Cluster, millis};
use crate::lists::{Repeats, each, in_parallel};
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    CreateTopics = 19, versions 0..=7, flexible since 5;
    CreateTopicsRequest => CreateTopicsResponse
}

messages! {
    CreateTopicsRequest {
        topics: Vec<CreatableTopic>;
        timeout_ms: i32;
        validate_only: bool, in 1..;
    }
    CreatableTopic {
        name: String;
        num_partitions: i32, or -1;
        replication_factor: i16, or -1;
        assignments: Vec<ReplicaAssignment>;
        configs: Vec<ConfigValue>;
    }
    ReplicaAssignment {
        partition_index: i32;
        broker_ids: Vec<i32>;
    }
    CreateTopicsResponse {
        throttle_time_ms: i32, in 2..;
        topics: Vec<CreatedTopic>;
    }
    CreatedTopic {
        name: String;
        topic_id: u128, in 7..;
        error_code: ErrorCode;
        error_message: Option<String>, in 1..;
        num_partitions: i32, in 5.., or -1;
        replication_factor: i16, in 5.., or -1;
        configs: Vec<CreatedConfig>, in 5..;
    }
    CreatedConfig {
        name: String;
        value: Option<String>;
        read_only: bool;
        config_source: i8;
        is_sensitive: bool;
    }
}

impl Handler for CreateTopicsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_admin(
            self.topics.iter().map(|it| &it.name),
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        )
    }

    fn refuse(&self, failure: &Failure) -> CreateTopicsResponse {
        CreateTopicsResponse {
            topics: each(&self.topics, |it| failed(it, failure)),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<CreateTopicsResponse, Failure> {
        let cluster = call.cluster;
        let creation = &Creation {
            cluster,
            repeats: Repeats::among(self.topics.iter().map(|it| it.name.as_str())),
            defaults: TopicDefaults::ask(cluster).await,
            dry_run: self.validate_only,
        };
        let deadline = (self.timeout_ms > 0).then(|| cluster.now() + millis(self.timeout_ms));
        let mut plans = each(&self.topics, |asked| creation.check(asked));
        let requests = each(plans.iter().flatten(), |plan| {
            let mut request = plan.config.creation(plan.name, plan.partitions);
            request.dry_run = self.validate_only;
            request
        });
        let results = configure_all(cluster, &requests, deadline).await;
        for (plan, result) in plans.iter_mut().filter(|plan| plan.is_ok()).zip(results) {
            if let Err(failure) = result {
                *plan = Err(failure);
            }
        }
        let placed = in_parallel(&plans, CHANGES_AT_ONCE, |plan| async move {
            creation.place(plan.as_ref().map_err(Failure::clone)?).await
        })
        .await;
        let mut topics = each(self.topics.iter().zip(placed), |(asked, placed)| {
            placed.unwrap_or_else(|failure| failed(asked, &failure))
        });
        if !self.validate_only {
            let created = topics.iter_mut().filter(|it| it.error_code == ErrorCode::NONE).collect();
            finish(call, created).await;
        }
        Ok(CreateTopicsResponse { topics, ..Default::default() })
    }
}

fn failed(asked: &CreatableTopic, failure: &Failure) -> CreatedTopic {
    CreatedTopic {
        name: asked.name.clone(),
        error_code: failure.code,
        error_message: failure.text(),
        ..Default::default()
    }
}

/// Fills in the ids of the new topics, and prepares the topics for groups.
async fn finish(call: &Call<'_>, mut created: Vec<&mut CreatedTopic>) {
    let has_all = |table: &RoutingTable| created.iter().all(|it| table.stream(&it.name).is_some());
    let table = call.cluster.table_where(VISIBLE_WAIT, has_all).await;
    for topic in &mut created {
        topic.topic_id = table.stream(&topic.name).map_or(0, |stream| stream.id);
        call.provisioner.prepare(&topic.name);
    }
    // Kafka never waits until topics are ready. This waits if they all get ready in one round.
    if created.len() <= CHANGES_AT_ONCE {
        call.provisioner.wait_for(&each(&created, |it| it.name.as_str())).await;
    }
}

/// A topic whose settings are valid.
struct Plan<'a> {
    name: &'a str,
    partitions: u32,
    replicas: u8,
    placement: Vec<Vec<String>>,
    config: TopicConfig,
}

/// What the topics of one request share.
struct Creation<'a> {
    cluster: &'a Cluster,
    repeats: Repeats<&'a str>,
    defaults: TopicDefaults,
    dry_run: bool,
}

impl<'a> Creation<'a> {
    fn check(&self, asked: &'a CreatableTopic) -> Result<Plan<'a>, Failure> {
        let cluster = self.cluster;
        let name = &asked.name;
        self.repeats.check(name)?;
        check_name(name)?;
        // Kafka reports an existing topic before any mistake in its settings.
        let prefer_exists = |failure| match cluster.table().stream(name) {
            Some(_) => ErrorCode::TOPIC_ALREADY_EXISTS.into(),
            None => failure,
        };
        self.plan(asked).map_err(prefer_exists)
    }

    /// Moves a new topic's replicas to the brokers that the request names, and describes the topic.
    async fn place(&self, plan: &Plan<'_>) -> Result<CreatedTopic, Failure> {
        let cluster = self.cluster;
        let &Plan { name, partitions, replicas, ref placement, ref config } = plan;
        if !self.dry_run && !placement.is_empty() {
            wait_for_leaders(cluster, name, partitions).await;
            place(cluster, name, 0, placement.clone()).await?;
        }
        Ok(CreatedTopic {
            name: name.to_owned(),
            num_partitions: partitions.cast_signed(),
            replication_factor: replicas.into(),
            configs: each(describe_topic(config), |it| CreatedConfig {
                name: it.name,
                value: it.value,
                config_source: it.config_source,
                ..Default::default()
            }),
            ..Default::default()
        })
    }

    fn plan(&self, asked: &'a CreatableTopic) -> Result<Plan<'a>, Failure> {
        let mut assignments: Vec<_> = asked.assignments.iter().collect();
        assignments.sort_by_key(|it| it.partition_index);
        if !assignments.iter().zip(0..).all(|(it, index)| it.partition_index == index) {
            return Err(bad_assignment("the partitions must be numbered from 0, without gaps"));
        }
        let placement =
            placement(&self.cluster.table(), assignments.iter().map(|it| &it.broker_ids))?;
        let (partitions, replicas) = self.size(asked, &placement)?;
        let is_unnamed = asked.replication_factor == -1 && placement.is_empty();
        let defaults =
            if is_unnamed { self.defaults } else { self.defaults.with_replicas(replicas) };
        let mut config = TopicConfig::new(defaults);
        asked.configs.iter().try_for_each(|it| config.set(&it.name, it.value.as_deref()))?;
        config.check()?;
        Ok(Plan { name: &asked.name, partitions, replicas, placement, config })
    }

    /// Returns the numbers of partitions and of replicas.
    fn size(
        &self,
        asked: &CreatableTopic,
        placement: &[Vec<String>],
    ) -> Result<(u32, u8), Failure> {
        let cluster = self.cluster;
        let (partitions, replicas) =
            match (placement.first(), asked.num_partitions, asked.replication_factor) {
                (Some(first), -1, -1) => {
                    (placement.len().try_into().ok(), first.len().try_into().ok())
                }
                (Some(_), ..) => {
                    let rule =
                        "give either an assignment, or the numbers of partitions and replicas";
                    return Err(ErrorCode::INVALID_REQUEST.because(rule));
                }
                (None, partitions, replicas) => (
                    if partitions == -1 {
                        Some(cluster.config.partitions)
                    } else {
                        partitions.try_into().ok()
                    },
                    if replicas == -1 {
                        Some(self.defaults.replicas)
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
}
