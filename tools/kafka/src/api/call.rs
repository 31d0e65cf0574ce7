//! What a handler works with: the broker's parts, and the client with its rights.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::groups::CommitOrder;
use palisade_engine::transactions::coordinator::Requester;
use palisade_sidecar::security::{AUDIT_TARGET, Action, Permissions};

use crate::cluster::listener::Listener;
use crate::cluster::{Cluster, topic};
use crate::consumer_session::ConsumerSession;
use crate::decompressor::Decompressor;
use crate::groups::consumer::Subscription;
use crate::groups::{Client, Group, GroupName, GroupTopics, Groups, find_topics};
use crate::lists::each;
use crate::provisioner::Provisioner;
use crate::wire::{ErrorCode, Header};

/// The most names in one line of the audit log, and the most characters of each.
const AUDITED_NAMES_MAX: usize = 16;
const AUDITED_CHARACTERS_MAX: usize = 250;

/// The sender of a request.
pub(crate) struct Peer {
    pub(crate) address: IpAddr,
    pub(crate) permissions: Permissions,
    pub(crate) listener: Arc<Listener>,
    pub(crate) session: Arc<ConsumerSession>,
}

pub(crate) struct Call<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) groups: &'a Groups,
    pub(crate) provisioner: &'a Provisioner,
    pub(crate) decompressor: &'a Decompressor,
    pub(crate) header: Header,
    pub(crate) peer: Peer,
}

impl Call<'_> {
    pub(super) fn client(&self) -> Client {
        let id = self.header.client_id.clone();
        let host = format!("/{}", self.peer.address);
        Client { id, host, ..Client::default() }
    }

    /// Returns a lookup of the topics that the caller may consume, for use in a coordinator.
    pub(super) fn topic_finder(&self) -> impl Fn(BTreeSet<String>) -> Subscription + use<> {
        let table = self.cluster.table();
        let permissions = self.peer.permissions.clone();
        move |names| {
            let mut found = find_topics(&table, names, Vec::new());
            found.topics.retain(|name, _| permissions.check(Action::Consume(name)).is_ok());
            found
        }
    }

    /// Runs `work` in a group's coordinator, if the caller may use the group.
    pub(super) async fn use_group<T: Send + 'static>(
        &self,
        id: &str,
        work: impl FnOnce(&mut Group, Duration) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let guard = self.guard(id, Action::Administer);
        self.groups.call(id, move |group, now| guard(group).and_then(|()| work(group, now))).await
    }

    /// Like [`use_group`](Self::use_group), and also returns the call's place among all calls on
    /// the group.
    pub(super) async fn use_group_in_order<T: Send + 'static>(
        &self,
        name: &GroupName,
        work: impl FnOnce(&mut Group, Duration) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<(T, CommitOrder), ErrorCode> {
        let guard = self.guard(&name.id(), Action::Administer);
        let guarded = move |group: &mut Group, now| guard(group).and_then(|()| work(group, now));
        self.groups.coordinators.call_in_order(name, guarded).await
    }

    /// Like [`use_group`](Self::use_group), but the right to view the status is enough too.
    pub(super) async fn view_group<T: Send + 'static>(
        &self,
        id: &str,
        inspect: impl FnOnce(&Group) -> Result<T, ErrorCode> + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let guard = self.guard(id, Action::ViewStatus);
        self.groups.call(id, move |group, _| guard(group).and_then(|()| inspect(group))).await
    }

    /// Returns the check of the caller's rights on a group. It runs in the coordinator, so that no
    /// member joins between the check and the work. The right `overriding` covers every group.
    fn guard(
        &self,
        id: &str,
        overriding: Action<'static>,
    ) -> impl Fn(&Group) -> Result<(), ErrorCode> + Send + use<> {
        let id = id.to_owned();
        let permissions = self.peer.permissions.clone();
        let table = self.cluster.table();
        move |group: &Group| match permissions.check(overriding) {
            Ok(()) => Ok(()),
            Err(_) => group.topics().check(&id, &permissions, |name| topic(&table, name).is_some()),
        }
    }

    /// Checks that the caller may use a group that has these topics.
    pub(super) fn require_group(&self, id: &str, topics: &GroupTopics) -> Result<(), ErrorCode> {
        let table = self.cluster.table();
        topics.check(id, &self.peer.permissions, |name| topic(&table, name).is_some())
    }

    /// Names the caller to the coordinator of a transactional id.
    pub(super) fn requester(&self, name: &str) -> Requester {
        Requester { name: name.to_owned(), user: self.peer.permissions.transactional_user() }
    }

    /// Returns whether the caller may see a transactional id that belongs to `user`.
    pub(super) fn may_see_ids_of(&self, user: &str) -> bool {
        self.may(Action::ViewStatus) || self.peer.permissions.who() == user
    }

    pub(super) fn may(&self, action: Action<'_>) -> bool {
        self.peer.permissions.check(action).is_ok()
    }

    pub(super) fn require(&self, action: Action<'_>) -> Result<(), ErrorCode> {
        match action {
            _ if self.may(action) => Ok(()),
            Action::Produce(_) | Action::Consume(_) | Action::Describe(_) => {
                Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
            }
            Action::JoinGroup => Err(ErrorCode::GROUP_AUTHORIZATION_FAILED),
            Action::Transact => Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
            _ => Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
        }
    }

    /// Like [`require`](Self::require), but the right to view the cluster's status is enough too.
    pub(super) fn require_or_view(&self, action: Action<'_>) -> Result<(), ErrorCode> {
        if self.may(Action::ViewStatus) { Ok(()) } else { self.require(action) }
    }

    /// Requires the right to administer, and logs who has asked to change the things `names`.
    pub(super) fn require_admin(
        &self,
        names: impl IntoIterator<Item: AsRef<str>>,
        refusal: ErrorCode,
    ) -> Result<(), ErrorCode> {
        let is_allowed = self.may(Action::Administer);
        self.audit(names, is_allowed);
        if is_allowed { Ok(()) } else { Err(refusal) }
    }

    pub(super) fn audit(&self, names: impl IntoIterator<Item: AsRef<str>>, is_allowed: bool) {
        if self.cluster.access.security().tls().is_none() {
            return;
        }
        let names: Vec<String> = each(names.into_iter().take(AUDITED_NAMES_MAX), |name| {
            name.as_ref().chars().take(AUDITED_CHARACTERS_MAX).collect()
        });
        let who = self.peer.permissions.who();
        let from = self.peer.address;
        let api = self.header.api.map_or("", |api| api.name);
        tracing::info!(
            target: AUDIT_TARGET, who, %from, %api, ?names, is_allowed, "a change was requested"
        );
    }
}
