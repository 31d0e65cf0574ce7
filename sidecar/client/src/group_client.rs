//! [`GroupClient`] and [`GroupMember`], which store the positions of consumer groups.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::groups::CommitOrder;
use palisade_sidecar_metadata::state::{GROUPS_SUFFIX, KAFKA_GROUPS_STREAM, StreamRole};
use palisade_sidecar_metadata::wire::consumers::{
    ConsumerCall, ConsumerResponse, Epochs, GroupCall, GroupPosition, LIST_MAX, StoredOffset,
};
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::reads::Origin;
use palisade_sidecar_metadata::wire::transactions::Claim;

use crate::data_client::{DataClient, unexpected};
use crate::error::ClientError;
use crate::transaction_calls::TransactionCalls;

/// The consumer groups of one log stream. Clones are cheap.
///
/// The positions are stored in a stream of their own, which the first change creates. Only that
/// creation needs the metadata majority.
///
/// A group starts at offset 0 in a partition that is added after its creation. If a partition loses
/// records, its positions go back to the point of the loss, and its consumers are fenced.
#[derive(Clone, Debug)]
pub struct GroupClient {
    client: DataClient,
    stream: String,
    /// The name of the stream that stores the positions.
    storage: String,
    origin: Origin,
}

/// A consumer that holds some partitions of a group, until another one joins for them.
#[derive(Clone, Debug)]
pub struct GroupMember {
    groups: GroupClient,
    group: String,
    generation: u64,
    positions: BTreeMap<u32, Option<u64>>,
    /// The number of commits that this member and its clones have begun.
    commits: Arc<AtomicU64>,
}

impl GroupClient {
    /// Creates a client for the groups of `stream`.
    #[must_use]
    pub fn new(client: DataClient, stream: &str) -> GroupClient {
        GroupClient {
            client,
            stream: stream.to_owned(),
            storage: format!("{stream}{GROUPS_SUFFIX}"),
            origin: Origin::default(),
        }
    }

    /// Returns a client through which a broker acts for one consumer. `session` is a random number
    /// that identifies it.
    ///
    /// Once a partition has lost records, [`store`](Self::store) fails there with
    /// [`DataError::GroupFenced`] until the same session has called [`load`](Self::load).
    #[must_use]
    pub fn in_session(mut self, session: u64) -> GroupClient {
        self.origin.session = Some(session);
        self
    }

    /// Returns a client whose [`store`](Self::store) cannot overwrite a later one, even if it times
    /// out and still arrives. It fails with [`DataError::GroupFenced`] after a later epoch's store.
    #[must_use]
    pub fn in_order(mut self, order: CommitOrder) -> GroupClient {
        self.origin.set_order(order);
        self
    }

    /// Returns a client whose [`store`](Self::store) belongs to a transaction.
    #[doc(hidden)]
    #[must_use]
    pub fn with_claim(self, claim: Claim) -> GroupClient {
        GroupClient { client: self.client.with_claim(claim), ..self }
    }

    /// Returns the partitions in which a position of the group waits for its transaction.
    #[doc(hidden)]
    pub async fn pending(&self, group: &str) -> Result<Vec<u32>, ClientError> {
        check_name(group)?;
        if !self.has_storage().await? {
            return Ok(Vec::new());
        }
        TransactionCalls(self.client.clone()).pending(&self.storage, group).await
    }

    /// Becomes the group's consumer of `partitions`, and fences their previous consumers. The group
    /// is created if it does not exist. If a transaction has stored one of the positions, the call
    /// waits for that transaction's end.
    ///
    /// # Errors
    ///
    /// - [`DataError::NotALog`], [`DataError::Invalid`], [`ClientError::UnknownPartition`]: the
    ///   arguments are wrong.
    /// - [`DataError::GroupsNotCreated`]: this is the stream's first group, and the voters refused.
    /// - Another [`ClientError`] if no owner answered in time.
    pub async fn join(&self, group: &str, partitions: &[u32]) -> Result<GroupMember, ClientError> {
        check_name(group)?;
        self.prepare(partitions.iter().copied().max()).await?;
        let join = GroupCall::Join { group: group.to_owned(), partitions: partitions.to_vec() };
        match self.call(join).await? {
            ConsumerResponse::Joined { generation, offsets }
                if offsets.len() == partitions.len() =>
            {
                let positions = partitions.iter().copied().zip(offsets).collect();
                Ok(GroupMember {
                    groups: self.clone(),
                    group: group.to_owned(),
                    generation,
                    positions,
                    commits: Arc::default(),
                })
            }
            _ => Err(unexpected("a position for each partition")),
        }
    }

    /// Sets the next offset to read in each listed partition, and fences their consumers. The group
    /// is created if it does not exist.
    ///
    /// # Errors
    ///
    /// [`DataError::PositionBeyondEnd`], and those of [`join`](Self::join).
    pub async fn reset(&self, group: &str, offsets: &[(u32, u64)]) -> Result<(), ClientError> {
        check_name(group)?;
        self.prepare(offsets.iter().map(|(partition, _)| *partition).max()).await?;
        self.call(GroupCall::Reset { group: group.to_owned(), offsets: offsets.to_vec() })
            .await
            .map(drop)
    }

    /// Like [`reset`](Self::reset), for a broker that assigns the partitions itself. It keeps some
    /// metadata with each offset, accepts offsets beyond the end, and deletes a position for
    /// `None`. The change is atomic.
    ///
    /// # Errors
    ///
    /// As for [`join`](Self::join).
    pub async fn store(
        &self,
        group: &str,
        offsets: Vec<(u32, Option<StoredOffset>)>,
    ) -> Result<(), ClientError> {
        check_name(group)?;
        self.prepare(offsets.iter().map(|(partition, _)| *partition).max()).await?;
        let epoch =
            |(at, stored): &(u32, Option<StoredOffset>)| Some((*at, stored.as_ref()?.epoch?));
        let epochs: Epochs = offsets.iter().filter_map(epoch).collect();
        if !epochs.is_empty() {
            let offsets = offsets.clone();
            match self
                .call(GroupCall::StoreWithEpochs { group: group.into(), offsets, epochs })
                .await
            {
                Err(ClientError::NodeTooOld { .. }) => {}
                stored => return stored.map(drop),
            }
        }
        self.call(GroupCall::Store { group: group.to_owned(), offsets }).await.map(drop)
    }

    /// Returns a group's offset in each partition that has one, with the metadata of
    /// [`store`](Self::store).
    ///
    /// # Errors
    ///
    /// As for [`positions`](Self::positions).
    pub async fn load(&self, group: &str) -> Result<BTreeMap<u32, StoredOffset>, ClientError> {
        check_name(group)?;
        let mut all = BTreeMap::new();
        let mut next = self.has_storage().await?.then_some(None);
        while let Some(after) = next {
            let page =
                match self.call(GroupCall::LoadWithEpochs { group: group.into(), after }).await {
                    Err(ClientError::NodeTooOld { .. }) => {
                        self.call(GroupCall::Load { group: group.into(), after }).await?
                    }
                    page => page?,
                };
            let (offsets, after, epochs) = match page {
                ConsumerResponse::LoadedWithEpochs { offsets, after, epochs } => {
                    (offsets, after, epochs)
                }
                ConsumerResponse::Loaded { offsets, after } => (offsets, after, Epochs::new()),
                _ => return Err(unexpected("offsets")),
            };
            for (partition, mut stored) in offsets {
                stored.epoch = epochs.get(&partition).copied();
                all.insert(partition, stored);
            }
            next = after.map(Some);
        }
        Ok(all)
    }

    /// Creates the stream for the positions now, so that even the first group will not need the
    /// metadata majority.
    ///
    /// # Errors
    ///
    /// As for [`join`](Self::join).
    pub async fn create_storage(&self) -> Result<(), ClientError> {
        self.prepare(None).await
    }

    /// Deletes a group, and fences its consumers.
    ///
    /// # Errors
    ///
    /// [`DataError::UnknownGroup`], or another [`ClientError`] if no owner answered in time.
    pub async fn delete(&self, group: &str) -> Result<(), ClientError> {
        check_name(group)?;
        if !self.has_storage().await? {
            return Err(DataError::UnknownGroup.into());
        }
        self.call(GroupCall::Delete { group: group.to_owned() }).await.map(drop)
    }

    /// Returns the positions of one group or of all, ordered by group and partition. A group that
    /// does not exist has none.
    ///
    /// # Errors
    ///
    /// [`DataError::NotALog`], or another [`ClientError`] if no owner answered in time.
    pub async fn positions(&self, group: Option<&str>) -> Result<Vec<GroupPosition>, ClientError> {
        group.map_or(Ok(()), check_name)?;
        let mut all = Vec::<GroupPosition>::new();
        let mut has_more = self.has_storage().await?;
        while has_more {
            let after = all.last().map(|last| (last.group.clone(), last.partition));
            let page =
                self.call(GroupCall::Positions { group: group.map(str::to_owned), after }).await?;
            let ConsumerResponse::Positions(page) = page else {
                return Err(unexpected("positions"));
            };
            has_more = page.len() == LIST_MAX;
            all.extend(page);
        }
        Ok(all)
    }

    async fn check_log(&self) -> Result<(), ClientError> {
        match StreamRole::of(self.client.known_stream_id(&self.stream).await?) {
            StreamRole::Log => Ok(()),
            StreamRole::Queue | StreamRole::Groups => Err(DataError::NotALog.into()),
        }
    }

    async fn has_storage(&self) -> Result<bool, ClientError> {
        self.check_log().await?;
        match self.client.known_stream_id(&self.storage).await {
            Err(ClientError::UnknownStream { .. }) => Ok(false),
            found => found.map(|_id| true),
        }
    }

    /// Checks the highest partition, and creates the stream for the positions if there is none.
    #[inline(never)]
    fn prepare(&self, highest: Option<u32>) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            self.check_log().await?;
            let is_missing =
                |count: Option<u32>| count.zip(highest).filter(|(count, index)| index >= count);
            if is_missing(self.client.partitions(&self.stream).await?).is_some() {
                // The stream may have grown.
                let count = self.client.owners(&self.stream).await?.partitions;
                if let Some((partitions, partition)) =
                    is_missing(Some(count).filter(|count| *count > 0))
                {
                    return Err(ClientError::UnknownPartition {
                        stream: self.stream.clone(),
                        partition,
                        partitions,
                    });
                }
            }
            if !self.client.has_stream(&self.storage).await {
                let partition = highest.unwrap_or(0);
                let created = self
                    .client
                    .consume(&self.stream, partition, &ConsumerCall::CreateGroups, Duration::ZERO)
                    .await;
                // The stream may exist although the first lookup has missed it.
                if created.is_err() && self.client.known_stream_id(&self.storage).await.is_err() {
                    return created.map(drop);
                }
            }
            Ok(())
        })
    }

    /// Asks the owner of a partition of the Kafka coordinators' stream about one of its groups.
    #[doc(hidden)]
    pub async fn has_kafka_members(
        &self,
        partition: u32,
        group: &str,
    ) -> Result<bool, ClientError> {
        let call =
            ConsumerCall::HasKafkaMembers { group: group.to_owned(), stream: self.stream.clone() };
        match self.client.consume(KAFKA_GROUPS_STREAM, partition, &call, Duration::ZERO).await?.0 {
            ConsumerResponse::HasKafkaMembers(has_members) => Ok(has_members),
            _ => Err(unexpected("whether a group has members")),
        }
    }

    async fn call(&self, call: GroupCall) -> Result<ConsumerResponse, ClientError> {
        Ok(self
            .client
            .consume_from(
                self.origin,
                &self.storage,
                0,
                &ConsumerCall::Groups(call),
                Duration::ZERO,
            )
            .await?
            .0)
    }
}

impl GroupMember {
    /// Returns the next offset to read in a partition, or `None` if the group has not committed
    /// one.
    #[must_use]
    pub fn position(&self, partition: u32) -> Option<u64> {
        self.positions.get(&partition).copied().flatten()
    }

    /// Returns this consumer's generation, which is higher than that of any earlier one.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Atomically stores the next offset to read in each listed partition, and returns once that is
    /// durable on the ack quorum.
    ///
    /// # Errors
    ///
    /// - [`DataError::GroupFenced`], [`DataError::PositionBeyondEnd`]: nothing was changed.
    /// - Any other error: the offsets may have been stored. The call is safe to repeat.
    pub async fn commit(&mut self, offsets: &[(u32, u64)]) -> Result<(), ClientError> {
        let group = self.group.clone();
        let generation = self.generation;
        let sequence = self.commits.fetch_add(1, Ordering::Relaxed);
        self.groups.origin.set_order(CommitOrder::new(generation, 0, sequence));
        self.groups
            .call(GroupCall::Commit { group, generation, offsets: offsets.to_vec() })
            .await?;
        self.positions
            .extend(offsets.iter().map(|(partition, offset)| (*partition, Some(*offset))));
        Ok(())
    }

    /// Like [`commit`](Self::commit), within a transaction. The offsets may never take effect, so
    /// [`position`](Self::position) does not change.
    pub(crate) async fn commit_with_claim(
        &self,
        claim: Claim,
        offsets: &[(u32, u64)],
    ) -> Result<(), ClientError> {
        let mut member =
            GroupMember { groups: self.groups.clone().with_claim(claim), ..self.clone() };
        member.commit(offsets).await
    }
}

fn check_name(group: &str) -> Result<(), ClientError> {
    let reason = || palisade_engine::groups::GroupError::BadName.to_string();
    let checked = palisade_engine::id::StreamName::new(group);
    checked.map(drop).map_err(|_rule| DataError::Invalid { reason: reason() }.into())
}
