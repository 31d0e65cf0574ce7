//! The subscription of one client connection. It serves only partitions that this node owns in the
//! client's epoch, and never claims that a log has ended.

use std::time::Duration;

use bytes::Bytes;
use palisade_engine::id::PartitionId;
use palisade_engine::{Delivery, Epoch, Offset, Partition, Subscription};
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::state::StreamRole;
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::reads::{SharedPart, SharedRead, SharedStart};

use super::convert::read_answer;
use super::shard_port::{READ_WAIT_MAX, ShardPort};

/// A partition's token is its index.
#[derive(Default)]
pub(super) struct SharedReads {
    stream: Option<u128>,
    subscription: Subscription,
    owned: HashMap<u32, (Partition, Epoch)>,
}

impl SharedReads {
    pub(super) async fn serve(
        &mut self,
        port: &ShardPort,
        request: SharedRead,
    ) -> Result<(Vec<SharedPart>, Vec<Bytes>), DataError> {
        let stream = request.partition.stream.0;
        if StreamRole::of(stream) != StreamRole::Log {
            return Err(DataError::NotALog);
        }
        // The client's rights were checked for the stream that the request names.
        if *self.stream.get_or_insert(stream) != stream {
            return Err(DataError::Malformed {
                reason: "a connection may subscribe to only one stream".to_owned(),
            });
        }
        let mut parts = Vec::new();
        let mut payloads = Vec::new();
        for (index, start) in request.changes {
            self.remove(index);
            if start.is_some_and(|start| !self.insert(port, PartitionId::new(stream, index), start))
            {
                parts.push(SharedPart { index, answer: None });
            }
        }
        if !parts.is_empty() {
            return Ok((parts, payloads));
        }
        let wait = Duration::from_millis(request.wait_ms.into()).min(READ_WAIT_MAX);
        let deliveries = tokio::select! {
            biased;
            deliveries = self.subscription.next() => deliveries,
            () = port.runtime.sleep(wait) => Vec::new(),
        };
        let metadata_age = port.service.session.metadata_age(port.service.context.now());
        for Delivery { token, result, .. } in deliveries {
            let index = u32::try_from(token).expect("a token is an index");
            let is_owned = self
                .owned
                .get(&index)
                .is_some_and(|(it, epoch)| it.serving_epoch() == Some(*epoch));
            let answer = match result.map(|answer| read_answer(&answer, metadata_age)) {
                Ok((answer, batches)) if is_owned => {
                    payloads.extend(batches.payloads);
                    Some(answer)
                }
                _ => {
                    self.remove(index);
                    None
                }
            };
            parts.push(SharedPart { index, answer });
        }
        port.service.connections.count_read(payloads.iter().map(Bytes::len).sum());
        Ok((parts, payloads))
    }

    fn insert(&mut self, port: &ShardPort, key: PartitionId, start: SharedStart) -> bool {
        let epoch = Epoch::from_packed(start.epoch);
        let Some(partition) = port.lookup(key).ok().filter(|it| it.serving_epoch() == Some(epoch))
        else {
            return false;
        };
        self.subscription.insert(key.index.0 as usize, &partition, Offset(start.from));
        self.owned.insert(key.index.0, (Partition::clone(&partition), epoch));
        true
    }

    fn remove(&mut self, index: u32) {
        self.subscription.remove(index as usize);
        self.owned.remove(&index);
    }
}
