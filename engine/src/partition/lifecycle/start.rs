//! Starts an idle log: opens the store for writing, makes the promise durable and begins the epoch,
//! all before the first append gets an offset (scenario L7).

use std::rc::Rc;

use crate::format::{Descriptor, Member, Policy, ReplicaSet};
use crate::id::{Epoch, NodeId};
use crate::io::disk::{DiskError, DiskOperation};
use crate::partition::fencing::authority::{LeaseRule, Ownership};
use crate::partition::log::{LogState, PartitionLog, is_sole};

/// An epoch to activate, with its descriptor and lease rule.
#[derive(Clone, Debug)]
pub(crate) struct Activation {
    pub(crate) epoch: Epoch,
    pub(crate) descriptor: Descriptor,
    pub(crate) rule: LeaseRule,
}

impl PartitionLog {
    /// Starts the log in the background if it is idle.
    pub(crate) fn start_if_idle(self: &Rc<Self>) {
        if self.stored.lifecycle.claim_start() {
            let log = self.clone();
            self.context.runtime.spawn(Box::pin(async move { log.start_claimed().await }));
        }
    }

    async fn start_claimed(self: &Rc<Self>) {
        let _changing = self.stored.changing.lock().await;
        // The log may have been closed, truncated or started by a grant while this task waited for
        // the lock.
        if self.is_start_due()
            && let Err(error) = self.start().await
        {
            self.stored.fail_start(error).await;
        }
        self.stored.resume();
    }

    fn is_start_due(&self) -> bool {
        self.stored.lifecycle.is_starting() && !self.stored.lifecycle.is_stopped()
    }

    /// Takes the log from idle to running. A standalone log grants itself a new epoch. The caller
    /// holds `changing`.
    pub(crate) async fn start(self: &Rc<Self>) -> Result<(), DiskError> {
        let activation = {
            let state = self.state.borrow();
            let grants_itself = self.context.is_standalone() && state.role.owned().is_none();
            grants_itself.then(|| self.own_grant(&state)).transpose()?
        };
        self.begin_changes(activation).await
    }

    /// Starts the store and makes the promise durable. Then activates the epoch, if one is given,
    /// and buffers its marker. The caller holds `changing`.
    pub(crate) async fn begin_changes(
        self: &Rc<Self>,
        activation: Option<Activation>,
    ) -> Result<(), DiskError> {
        let promise = activation.as_ref().map(|it| (it.epoch, it.descriptor.clone()));
        self.stored.begin_start(promise).await?;
        // Reserve the marker's space first, so that no await separates the activation from its
        // marker.
        let marker = match activation {
            Some(it) => Some((self.stored.reserve_marker(&it.descriptor).await?, it)),
            None => None,
        };
        if self.stored.lifecycle.is_stopped() {
            // The log stopped during the wait for memory. A stopped replica cannot promise, so it
            // must not become the owner.
            return Ok(());
        }
        if let Some((space, Activation { epoch, descriptor, rule })) = marker {
            let mut state = self.state.borrow_mut();
            assert!(epoch >= state.fence.promised(), "a stale epoch is never activated");
            let is_sole = is_sole(&self.context, state.fence.descriptor());
            state.role.own(Ownership { epoch, rule }, is_sole);
            let (now, is_replicated) = (self.context.clock.wall(), !self.context.is_standalone());
            let stamp = state.sequencer.assign_marker(epoch, now, is_replicated);
            drop(state);
            self.stored.push_marker(space, &descriptor, &stamp);
        }
        self.publish(&self.state.borrow());
        self.stored.finish_start();
        Ok(())
    }

    /// Returns the grant that a standalone engine gives itself. It always uses a new term, so no
    /// epoch is ever resumed.
    fn own_grant(&self, state: &LogState) -> Result<Activation, DiskError> {
        let term = state.fence.promised().term().checked_add(1).ok_or_else(|| {
            let source = std::io::Error::other("the log has the highest term; it can only be read");
            DiskError::new(DiskOperation::Write, &self.stored.directory, None, source)
        })?;
        let member = Member { node: NodeId::STANDALONE, storage: self.context.identity.storage };
        let descriptor = Descriptor {
            term,
            set: ReplicaSet { members: vec![member], ack_quorum: 1 },
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation: state.fence.loss_generation(),
            successors: Vec::new(),
        };
        let epoch = Epoch::named(term, NodeId::STANDALONE);
        Ok(Activation { epoch, descriptor, rule: LeaseRule::Unbounded })
    }
}
