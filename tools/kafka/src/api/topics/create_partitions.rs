//! CreatePartitions: adds partitions to topics.

use palisade_sidecar::admin::AdminChange;

use crate::admin::topics::{bad_assignment, place, placement, wait_for_leaders};
use crate::admin::{CHANGES_AT_ONCE, propose, unknown_topic};
use crate::api::{Call, Handler};
use crate::cluster::{Cluster, topic};
use crate::lists::{Repeats, each, in_parallel};
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    CreatePartitions = 37, versions 0..=3, flexible since 2;
    CreatePartitionsRequest => CreatePartitionsResponse
}

messages! {
    CreatePartitionsRequest {
        topics: Vec<GrowableTopic>;
        timeout_ms: i32;
        validate_only: bool;
    }
    GrowableTopic {
        name: String;
        count: i32;
        assignments: Option<Vec<NewReplicas>>;
    }
    NewReplicas {
        broker_ids: Vec<i32>;
    }
    CreatePartitionsResponse {
        throttle_time_ms: i32;
        results: Vec<GrownTopic>;
    }
    GrownTopic {
        name: String;
        error_code: ErrorCode;
        error_message: Option<String>;
    }
}

impl Handler for CreatePartitionsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        call.require_admin(
            self.topics.iter().map(|it| &it.name),
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        )
    }

    fn refuse(&self, failure: &Failure) -> CreatePartitionsResponse {
        self.response(std::iter::repeat(Err(failure.clone())))
    }

    async fn answer(&self, call: &Call<'_>) -> Result<CreatePartitionsResponse, Failure> {
        let repeats = &Repeats::among(self.topics.iter().map(|it| &it.name));
        let growing = in_parallel(&self.topics, CHANGES_AT_ONCE, |asked| async move {
            repeats.check(&asked.name)?;
            grow(call.cluster, asked, self.validate_only).await
        });
        Ok(self.response(growing.await))
    }
}

impl CreatePartitionsRequest {
    fn response(
        &self,
        results: impl IntoIterator<Item = Result<(), Failure>>,
    ) -> CreatePartitionsResponse {
        let results = each(self.topics.iter().zip(results), |(asked, result)| {
            let (error_code, error_message) = Failure::fields_of(&result);
            GrownTopic { name: asked.name.clone(), error_code, error_message }
        });
        CreatePartitionsResponse { results, ..Default::default() }
    }
}

async fn grow(cluster: &Cluster, asked: &GrowableTopic, dry_run: bool) -> Result<(), Failure> {
    let table = cluster.table();
    let name = &asked.name;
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
