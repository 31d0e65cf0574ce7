//! One member of a classic group.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;

use crate::api::join_group::{JoinGroupRequest, JoinGroupResponse};
use crate::api::sync_group::SyncGroupResponse;
use crate::cluster::millis;
use crate::groups::Client;
use crate::groups::record::StoredMember;

/// The most bytes of a client's own text in a member id.
const ID_PREFIX_BYTES_MAX: usize = 200;

pub(crate) fn new_member_id(request: &JoinGroupRequest, client: &Client) -> String {
    let prefix = request.group_instance_id.as_ref().unwrap_or(&client.id);
    let prefix = &prefix[..prefix.floor_char_boundary(ID_PREFIX_BYTES_MAX)];
    format!("{prefix}-{}", palisade_sidecar::random_uuid())
}

/// Version 0 has only one timeout.
pub(crate) fn rebalance_timeout_ms(request: &JoinGroupRequest) -> i32 {
    match request.rebalance_timeout_ms {
        ..0 => request.session_timeout_ms,
        timeout => timeout,
    }
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) stored: StoredMember,
    pub(super) heard_at: Duration,
    pub(super) must_rejoin: bool,
    /// The JoinGroup request that waits for the other members.
    pub(super) joining: Option<oneshot::Sender<JoinGroupResponse>>,
    /// The SyncGroup request that waits for the leader.
    pub(super) syncing: Option<oneshot::Sender<SyncGroupResponse>>,
}

impl Member {
    pub(super) fn new(stored: StoredMember, now: Duration) -> Member {
        Member { stored, heard_at: now, must_rejoin: false, joining: None, syncing: None }
    }

    /// Takes over the settings of a JoinGroup request.
    pub(super) fn update(&mut self, request: JoinGroupRequest, client: Client, now: Duration) {
        let stored = &mut self.stored;
        stored.rebalance_timeout_ms = rebalance_timeout_ms(&request);
        (stored.client_id, stored.client_host) = (client.id, client.host);
        (stored.instance_id, stored.protocols) = (request.group_instance_id, request.protocols);
        stored.session_timeout_ms = request.session_timeout_ms;
        self.heard_at = now;
        self.must_rejoin = false;
    }

    pub(super) fn metadata(&self, protocol: &str) -> Option<Bytes> {
        self.stored.protocols.iter().find(|it| it.name == protocol).map(|it| it.metadata.clone())
    }

    /// A member cannot send heartbeats while its connection waits for a response.
    pub(super) fn is_expired(&self, now: Duration) -> bool {
        let is_waiting = self.joining.is_some() || self.syncing.is_some();
        !is_waiting && now >= self.heard_at + millis(self.stored.session_timeout_ms)
    }
}
