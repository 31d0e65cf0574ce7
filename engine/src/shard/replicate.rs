//! Dispatches replication messages from other nodes to their partitions.

use std::sync::Arc;

use palisade_engine_protocol::{Body, Message, Unable};

use super::shard::Shard;
use crate::partition::Compactor;
use crate::replica::outbox::Outbox;

impl Shard {
    /// Handles the messages of one connection in order. Replies go to `outbox`.
    pub(super) fn replicate(&self, messages: Vec<Message>, outbox: &Arc<Outbox>) {
        for Message { partition, epoch, body } in messages {
            let slot = self.slots.borrow().get(&partition).copied();
            let Some(log) = slot.and_then(|slot| self.log(slot)) else {
                let body = Body::Unable(Unable::NotBegun);
                outbox.send(Message { partition, epoch, body });
                continue;
            };
            match body {
                Body::Append(append) => log.follow_owner(epoch, append, outbox),
                Body::Reset { number, reset } => log.reset(epoch, number, reset, outbox),
                Body::Fetch { after, until } => log.serve_fetch(epoch, after, until, outbox),
                Body::Compaction(owner) => Compactor(log).follow(epoch, *owner, outbox.clone()),
                other => tracing::debug!(%partition, ?other,
                    "ignoring an unexpected replication message"),
            }
        }
    }
}
