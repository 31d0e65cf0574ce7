//! The typed client of the admin API: asks one address after the other, inside the caller's deadline.
//!
//! Never retries by itself after an answer: a refusal for want of a majority is taken to the other addresses once, and
//! then told.

use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::changes::request::{AdminChange, ChangeRequest};
use super::error::AdminError;
use super::http::{Failure, Reply, SNAPSHOT_PATH, ask, read};
use super::messages::{
    AdminAnswer, CanStop, ConfigEntry, CreateStreamRequest, DrillAnswer, NodeEntry, OperationEntry,
    PartitionEntry, PartitionHealth, StatusReport, StreamEntry,
};
use super::source::Page;
use super::what_if::Outlook;
use crate::role::{Finding, VoterChange, VoterStatus};
use crate::state::OperationId;
use crate::status::node::NodeStatus;

/// How long connecting to one address may take while there are others.
const CONNECT_WITHIN: Duration = Duration::from_millis(500);
/// How long a process may take to say whether it is ready, before a change is taken to another one.
const AWAKE_WITHIN: Duration = Duration::from_millis(500);
/// The part of a deadline in which a process is to answer; the rest is for the way back. Without it a refusal at the
/// last moment would come to nobody, and nobody would know what became of the change.
const ANSWERED_WITHIN: f64 = 0.9;

/// A client of the admin API behind any of its addresses.
#[derive(Clone, Debug)]
pub struct AdminClient {
    urls: Vec<String>,
}

impl AdminClient {
    /// A client of the processes at these addresses, each `http://HOST:PORT`. Nothing is connected yet.
    #[must_use]
    pub fn new(urls: Vec<String>) -> AdminClient {
        AdminClient { urls }
    }

    /// The status as the first process that answers sees it.
    ///
    /// # Errors
    ///
    /// [`AdminError`]: no process answered, or not in this API's words.
    pub async fn status(&self, deadline: Duration) -> Result<StatusReport, AdminError> {
        self.show("/v1/status", deadline).await
    }

    /// All streams.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn streams(&self, deadline: Duration) -> Result<Vec<StreamEntry>, AdminError> {
        self.show("/v1/streams", deadline).await
    }

    /// All nodes.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn nodes(&self, deadline: Duration) -> Result<Vec<NodeEntry>, AdminError> {
        self.show("/v1/nodes", deadline).await
    }

    /// What a node says of itself.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status); refused by a process that is no node.
    pub async fn node(&self, deadline: Duration) -> Result<NodeStatus, AdminError> {
        self.show("/v1/node", deadline).await
    }

    /// Every setting of the cluster.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn config(&self, deadline: Duration) -> Result<Vec<ConfigEntry>, AdminError> {
        self.show("/v1/config", deadline).await
    }

    /// All partitions, or those of one stream.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn partitions(
        &self,
        stream: Option<&str>,
        deadline: Duration,
    ) -> Result<Vec<PartitionEntry>, AdminError> {
        let query = stream.map_or_else(String::new, |name| format!("?stream={}", escape(name)));
        self.show(&format!("/v1/partitions{query}"), deadline).await
    }

    /// One partition by its number; `None` if the stream has none such. Lists of large streams end before the last.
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
        let found: Vec<PartitionEntry> = self.show(&path, deadline).await?;
        Ok(found.into_iter().next())
    }

    /// One stream by name; `None` if there is none.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn stream(
        &self,
        name: &str,
        deadline: Duration,
    ) -> Result<Option<StreamEntry>, AdminError> {
        found(self.show(&format!("/v1/streams/{}", escape(name)), deadline).await)
    }

    /// What became of an operation; `None` if the process that answers knows nothing of it.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn operation(
        &self,
        id: OperationId,
        deadline: Duration,
    ) -> Result<Option<OperationEntry>, AdminError> {
        found(self.show(&format!("/v1/operations/{id}"), deadline).await)
    }

    /// Creates a stream. Under one operation id it is created once, however often this is repeated.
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
        let (dry_run, operation_id) = (request.dry_run, request.operation_id);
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
        let stream = stream.map(|name| format!("stream={}", escape(name)));
        let query: Vec<_> =
            stream.into_iter().chain(index.map(|it| format!("index={it}"))).collect();
        self.show(&format!("/v1/partitions?{}", query.join("&")), deadline).await
    }

    /// All voters and learners.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn voters(&self, deadline: Duration) -> Result<Vec<VoterStatus>, AdminError> {
        self.show("/v1/voters", deadline).await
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

    /// Tells whether a voter or node can stop for a while without anything else stopping.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn can_stop(&self, name: &str, deadline: Duration) -> Result<CanStop, AdminError> {
        self.show(&format!("/v1/can-stop/{}", escape(name)), deadline).await
    }

    /// Tells what would go on and what would stop without these voters and nodes.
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
        self.show(&format!("/v1/explain?if_lost={}", names.join(",")), deadline).await
    }

    /// Looks for what will hurt one day.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn doctor(&self, deadline: Duration) -> Result<Vec<Finding>, AdminError> {
        self.show("/v1/doctor", deadline).await
    }

    /// Begins a drill on every voter, or ends it with zero.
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

    /// The metadata as one voter has applied it, as a snapshot file.
    ///
    /// # Errors
    ///
    /// As [`status`](AdminClient::status).
    pub async fn snapshot(&self, deadline: Duration) -> Result<Bytes, AdminError> {
        let reply = self.fetch(&Method::GET, SNAPSHOT_PATH, deadline).await?;
        if reply.status == StatusCode::OK {
            return Ok(reply.body);
        }
        // Whatever else it is, it is not a list of nothing: `read` names the refusal.
        read::<()>(reply).map(|()| Bytes::new())
    }

    async fn show<T: DeserializeOwned>(
        &self,
        path: &str,
        deadline: Duration,
    ) -> Result<T, AdminError> {
        read(self.fetch(&Method::GET, path, deadline).await?)
    }

    /// The answer of the first process that has one, as it is.
    pub(crate) async fn pass_on(&self, path: &str, deadline: Duration) -> Result<Page, AdminError> {
        let reply = self.fetch(&Method::GET, path, deadline).await?;
        Ok(Page { status: reply.status, age: reply.age, body: reply.body })
    }

    /// Asks one address after the other until one has an answer.
    async fn fetch(
        &self,
        method: &Method,
        path: &str,
        deadline: Duration,
    ) -> Result<Reply, AdminError> {
        let until = Instant::now() + deadline;
        let mut tried = Vec::new();
        let mut refused = None;
        for (place, url) in self.urls.iter().enumerate() {
            let share = share_until(until, self.urls.len() - place);
            let connect = self.connect_within(share);
            match ask(url, method, path, Bytes::new(), (connect, share)).await? {
                Ok(reply) if reply.status == StatusCode::SERVICE_UNAVAILABLE => {
                    refused = Some(reply);
                }
                Ok(reply) => return Ok(reply),
                Err(Failure::NotSent(why) | Failure::Lost(why)) => tried.push(why),
            }
        }
        match refused {
            Some(reply) => Ok(reply),
            None if self.urls.is_empty() => Err(AdminError::NoAddress),
            None => Err(AdminError::Unreachable { tried }),
        }
    }

    /// Asks for a change. Under one operation id it is made once, however often this is repeated.
    ///
    /// # Errors
    ///
    /// [`AdminError`]: nothing was sent, or what answered is not this API.
    pub async fn change(
        &self,
        request: &ChangeRequest,
        deadline: Duration,
    ) -> Result<AdminAnswer, AdminError> {
        let operation_id = request.operation_id.unwrap_or_else(OperationId::random);
        let request = ChangeRequest { operation_id: Some(operation_id), ..request.clone() };
        let body = Bytes::from(serde_json::json!(request).to_string());
        let until = Instant::now() + deadline;
        let mut tried = Vec::new();
        let mut refusal = None;
        let mut may_have_arrived = false;
        for (place, url) in self.urls.iter().enumerate() {
            // A process that hangs takes its share only: under one operation id the next may be asked as well.
            let share = share_until(until, self.urls.len() - place);
            let left = share.saturating_duration_since(Instant::now()).mul_f64(ANSWERED_WITHIN);
            let path = format!("/v1/changes?deadline_ms={}", left.as_millis());
            let connect = self.connect_within(share);
            if self.urls.len() > 1
                && let Err(why) = is_awake(url, share).await?
            {
                tried.push(why);
                continue;
            }
            match ask(url, &Method::POST, &path, body.clone(), (connect, share)).await? {
                Ok(reply) => match read::<AdminAnswer>(reply)? {
                    // This process cannot; another one may reach a majority.
                    answer @ AdminAnswer::Refused { retry_after_ms: 1.., .. } => {
                        refusal = Some(clearer(refusal, answer));
                    }
                    AdminAnswer::Refused { reason, .. } if reason == "stopping" => {}
                    AdminAnswer::Unknown { .. } => may_have_arrived = true,
                    answer => return Ok(answer),
                },
                Err(Failure::NotSent(why)) => tried.push(why),
                Err(Failure::Lost(why)) => {
                    may_have_arrived = true;
                    tried.push(why);
                }
            }
        }
        match refusal {
            _ if may_have_arrived => Ok(AdminAnswer::Unknown { operation_id }),
            Some(refusal) => Ok(refusal),
            None if self.urls.is_empty() => Err(AdminError::NoAddress),
            None => Err(AdminError::Unreachable { tried }),
        }
    }

    /// By when a connection must stand. One address alone may take all the time there is.
    fn connect_within(&self, until: Instant) -> Instant {
        if self.urls.len() == 1 { until } else { until.min(Instant::now() + CONNECT_WITHIN) }
    }
}

/// Finds out whether a process answers at all. One that stands still would take a change and perhaps make it when it goes on,
/// long after its caller has gone: while there are others it is not sent there.
async fn is_awake(url: &str, until: Instant) -> Result<Result<(), String>, AdminError> {
    let until = until.min(Instant::now() + AWAKE_WITHIN);
    let asked = ask(url, &Method::GET, "/ready/admin", Bytes::new(), (until, until)).await?;
    Ok(match asked {
        Ok(_) => Ok(()),
        Err(Failure::NotSent(why) | Failure::Lost(why)) => Err(why),
    })
}

/// Of two refusals, the one of the process that sees more voters.
fn clearer(first: Option<AdminAnswer>, second: AdminAnswer) -> AdminAnswer {
    let seen = |answer: &AdminAnswer| match answer {
        AdminAnswer::Refused { live, .. } => *live,
        _ => 0,
    };
    match first {
        Some(first) if seen(&first) >= seen(&second) => first,
        _ => second,
    }
}

/// Divides what is left of the deadline among the addresses that are left.
fn share_until(until: Instant, addresses_left: usize) -> Instant {
    let left = until.saturating_duration_since(Instant::now());
    Instant::now() + left / u32::try_from(addresses_left.max(1)).unwrap_or(u32::MAX)
}

fn found<T>(shown: Result<T, AdminError>) -> Result<Option<T>, AdminError> {
    match shown {
        Ok(value) => Ok(Some(value)),
        Err(AdminError::Refused { answer, .. }) if answer.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Escapes a name for a path or query; any byte may stand in what a caller types.
fn escape(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            escaped += &format!("%{byte:02X}");
        }
    }
    escaped
}
