//! `GET /v1/partitions`: all selected partitions, or one page of them. It never returns fewer than
//! the caller has asked for while there are more.

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use palisade_sidecar_metadata::api::PartitionHealth;
use palisade_sidecar_metadata::state::{Partition, PartitionId, Stream, View};
use palisade_sidecar_voter::member::{ClusterHealth, MetadataRole};
use serde::Deserialize;

use crate::queries::no_metadata;
use crate::server::{Source, bad_request, problem};

/// The most partitions in one response. A longer list must be read in pages.
const LISTED_MAX: usize = 50_000;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PartitionQuery {
    /// Selects the partitions of one stream.
    stream: Option<String>,
    /// Selects the partitions with this index.
    index: Option<u32>,
    /// The last partition of the previous page, as `UUID/INDEX`. It need not exist any more.
    after: Option<String>,
    /// The size of a page. Only the last page is shorter.
    limit: Option<usize>,
}

pub(crate) async fn list(
    State(source): State<Source>,
    query: Result<Query<PartitionQuery>, QueryRejection>,
) -> Response {
    let query = match query {
        Ok(Query(query)) => query,
        Err(error) => return bad_request(&error.body_text()),
    };
    if query.limit.is_some_and(|limit| !(1..=LISTED_MAX).contains(&limit)) {
        return bad_request(&format!("`limit` is between 1 and {LISTED_MAX}"));
    }
    let after = match query.after.as_deref().map(parse_id) {
        Some(None) => return bad_request("`after` is a partition's `stream`, `/` and its `index`"),
        parsed => parsed.flatten(),
    };
    let Some(view) = source.view() else { return no_metadata() };
    let health = source.role().map_or_else(|| ClusterHealth::new(view), MetadataRole::health);
    let selected = select(health.view(), &query, after);
    let selected: Vec<_> = selected.take(query.limit.unwrap_or(LISTED_MAX + 1)).collect();
    if selected.len() > LISTED_MAX {
        let message = format!(
            "there are more than {LISTED_MAX} such partitions; read them in pages with `limit` and \
             `after`, as `palisade partition list` does"
        );
        return problem(StatusCode::BAD_REQUEST, "too_many_partitions", &message);
    }
    let entries = selected.into_iter().map(|partition| describe(&health, partition));
    Json(entries.collect::<Vec<_>>()).into_response()
}

fn parse_id(text: &str) -> Option<PartitionId> {
    let (stream, index) = text.split_once('/')?;
    Some(PartitionId { stream: stream.parse().ok()?, index: index.parse().ok()? })
}

/// Returns the partitions in the order of their ids. It visits none that it does not return.
fn select<'v>(
    view: &'v View,
    query: &PartitionQuery,
    after: Option<PartitionId>,
) -> impl Iterator<Item = (PartitionId, &'v Stream, &'v Partition)> + use<'v> {
    let named = query.stream.as_deref().and_then(|name| view.stream_by_name(name));
    let all = query.stream.is_none().then(|| view.streams()).into_iter().flatten();
    let wanted = query.index.map_or(0..=u32::MAX, |index| index..=index);
    let streams = named.into_iter().chain(all);
    let remaining = streams.filter(move |stream| after.is_none_or(|id| stream.uuid >= id.stream));
    remaining.flat_map(move |stream| {
        let listed = after.filter(|id| id.stream == stream.uuid);
        let first = listed.map_or(0, |id| id.index.saturating_add(1)).max(*wanted.start());
        (first..=*wanted.end()).map_while(move |index| {
            let partition = stream.partitions.get(index as usize)?;
            Some((PartitionId { stream: stream.uuid, index }, stream, &**partition))
        })
    })
}

fn describe(
    health: &ClusterHealth,
    (id, stream, partition): (PartitionId, &Stream, &Partition),
) -> PartitionHealth {
    let replica_states = health.replicas(id, partition);
    let copies = health.copies_of(id, partition);
    PartitionHealth::of(health.view(), id, stream, partition, replica_states, copies)
}
