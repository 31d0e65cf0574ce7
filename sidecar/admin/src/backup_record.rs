//! Decides whether a user who is no administrator may record the time of a complete backup. A
//! backup job needs only the right to read, and its backups must still count for the metric.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use palisade_engine::io::clock::Clock;
use palisade_sidecar_metadata::api::{
    BODY_BYTES_MAX, CATALOG_PATH, Catalog, SAFEGUARDS_PATH, SafeguardRequest, ToolChange,
};
use palisade_sidecar_metadata::host::clock::HostClock;
use palisade_sidecar_metadata::security::{Action, Permissions};
use palisade_sidecar_metadata::state::KAFKA_GROUPS_STREAM;

use crate::server::Source;

/// How far the backup's clock may be ahead. A later time would silence the alert on old backups.
const AHEAD_MS_MAX: u64 = 10 * 60 * 1000;

/// Returns whether `request` only records a backup, by a user who can read all that a backup saves.
/// The request must have been buffered.
pub(crate) async fn is_allowed(
    source: &Source,
    permissions: &Permissions,
    request: &mut Request,
) -> bool {
    if request.uri().path() != SAFEGUARDS_PATH || permissions.check(Action::ViewStatus).is_err() {
        return false;
    }
    let Ok(body) = to_bytes(std::mem::take(request.body_mut()), BODY_BYTES_MAX).await else {
        return false;
    };
    *request.body_mut() = Body::from(body.clone());
    let Ok(SafeguardRequest { change: ToolChange::RecordBackup { began_ms }, .. }) =
        serde_json::from_slice(&body)
    else {
        return false;
    };
    if began_ms > HostClock.wall().0 / 1000 + AHEAD_MS_MAX {
        return false;
    }
    let Some(catalog) = catalog(source).await else { return false };
    let saved = catalog.streams.iter().filter(|entry| !entry.stores_groups);
    let mut names = saved.map(|entry| &*entry.stream.name);
    names
        .all(|name| name == KAFKA_GROUPS_STREAM || permissions.check(Action::Consume(name)).is_ok())
}

async fn catalog(source: &Source) -> Option<Catalog> {
    match source.view() {
        Some(view) => Some(Catalog::of(&view, false, Default::default(), Vec::new())),
        None => serde_json::from_slice(&source.elsewhere(CATALOG_PATH.to_owned()).await?.body).ok(),
    }
}
