//! DeleteTopics: deletes topics by name or by id, with their committed offsets.

use palisade_sidecar::admin::AdminChange;

use crate::admin::{CHANGES_AT_ONCE, DEADLINE, VISIBLE_WAIT, propose, unavailable, unknown_topic};
use crate::api::{Call, Handler};
use crate::cluster::{Cluster, topic, topic_by_id};
use crate::lists::{Repeats, each, in_parallel};
use crate::wire::{ErrorCode, Failure, api, messages};

api! {
    DeleteTopics = 20, versions 0..=6, flexible since 4;
    DeleteTopicsRequest => DeleteTopicsResponse
}

messages! {
    DeleteTopicsRequest {
        topics: Vec<DeletableTopic>, in 6..;
        topic_names: Vec<String>, in ..=5;
        timeout_ms: i32;
    }
    DeletableTopic {
        name: Option<String>;
        topic_id: u128;
    }
    DeleteTopicsResponse {
        throttle_time_ms: i32, in 1..;
        responses: Vec<DeletedTopic>;
    }
    DeletedTopic {
        name: Option<String>;
        topic_id: u128, in 6..;
        error_code: ErrorCode;
        error_message: Option<String>, in 5..;
    }
}

impl Handler for DeleteTopicsRequest {
    fn authorize(&self, call: &Call<'_>) -> Result<(), ErrorCode> {
        let table = call.cluster.table();
        let names = each(self.asked(), |it| {
            let by_id = || Some(topic_by_id(&table, it.topic_id)?.name.clone());
            it.name.or_else(by_id).unwrap_or_else(|| format!("{:032x}", it.topic_id))
        });
        call.require_admin(names, ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    }

    fn refuse(&self, failure: &Failure) -> DeleteTopicsResponse {
        DeleteTopicsResponse {
            responses: each(&self.asked(), |it| failed(it, failure)),
            ..Default::default()
        }
    }

    async fn answer(&self, call: &Call<'_>) -> Result<DeleteTopicsResponse, Failure> {
        let asked = self.asked();
        let repeats = &Repeats::among(asked.iter().map(|it| (&it.name, it.topic_id)));
        let deleting = in_parallel(&asked, CHANGES_AT_ONCE, |it| async move {
            repeats.check((&it.name, it.topic_id))?;
            delete(call.cluster, it).await
        });
        let responses = each(deleting.await.into_iter().zip(&asked), |(result, asked)| {
            result.unwrap_or_else(|failure| failed(asked, &failure))
        });
        Ok(DeleteTopicsResponse { responses, ..Default::default() })
    }
}

impl DeleteTopicsRequest {
    fn asked(&self) -> Vec<DeletableTopic> {
        let by_name = |name: &String| DeletableTopic { name: Some(name.clone()), topic_id: 0 };
        self.topic_names.iter().map(by_name).chain(self.topics.clone()).collect()
    }
}

fn failed(asked: &DeletableTopic, failure: &Failure) -> DeletedTopic {
    let DeletableTopic { name, topic_id } = asked.clone();
    DeletedTopic { name, topic_id, error_code: failure.code, error_message: failure.text() }
}

async fn delete(cluster: &Cluster, asked: &DeletableTopic) -> Result<DeletedTopic, Failure> {
    let table = cluster.table();
    let (stream, expected_version) = match (&asked.name, asked.topic_id) {
        (Some(name), 0) => (topic(&table, name).ok_or_else(|| unknown_topic(name))?, None),
        (None, id @ 1..) => {
            let stream = topic_by_id(&table, id).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
            // The voters delete by name, and the name may already belong to another topic.
            let entry = cluster.admin.stream(&stream.name, DEADLINE).await.map_err(unavailable)?;
            let entry = entry.filter(|it| it.uuid.as_u128() == id);
            (stream, Some(entry.ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?.version))
        }
        _ => return Err(ErrorCode::INVALID_REQUEST.because("give either a name or an id")),
    };
    let name = stream.name.clone();
    let topic_id = stream.id;
    propose(cluster, AdminChange::DeleteStream { name: name.clone(), expected_version }, false)
        .await?;
    cluster.table_where(VISIBLE_WAIT, |table| table.stream_by_id(topic_id).is_none()).await;
    Ok(DeletedTopic { name: Some(name), topic_id, ..Default::default() })
}
