//! The positions of consumer groups in one stream, stored as [keyed state](crate::keyed).
//!
//! ```
//! use palisade_engine::groups::GroupError;
//! # use palisade_engine::*;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let engine = Engine::open(directory.path())?;
//! let groups = engine.groups("orders").await?;
//! let first = groups.join("billing", vec![0]).await?;
//! groups.commit("billing", first.generation, vec![(0, Offset(7))]).await?;
//!
//! // A new consumer resumes at the committed offset, and fences the previous one.
//! let second = groups.join("billing", vec![0]).await?;
//! assert_eq!(second.offsets, [Some(Offset(7))]);
//! let late = groups.commit("billing", first.generation, vec![(0, Offset(8))]).await;
//! assert!(matches!(late, Err(GroupError::Fenced { .. })));
//! # engine.close().await?;
//! # Ok(())
//! # }
//! ```

mod commit_order;
mod pending;
mod stored_group;
mod stream_view;
mod ticket;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_format::id::{Epoch, Offset, PartitionIndex, PartitionName, StreamName};
use palisade_engine_format::transaction::{Decision, TransactionId};
use palisade_engine_format::usage::Usage;

use self::pending::Pending;
use self::stored_group::{
    Change, POSITION, StoredGroup, checked_name, decode, encode, position_key, prefix, split_key,
};
use crate::handles::{Engine, Partition};
use crate::keyed::StateError;
use crate::keyed::entry::Purpose;
use crate::keyed::table::Table;
use crate::keyed::table_task::{TableHandle, TableTask};
use crate::partition::Freshness;

pub use self::commit_order::CommitOrder;
pub use self::stream_view::StreamView;
pub use self::ticket::GroupTicket;

/// The most bytes of metadata in one position. Source: Kafka's `offset.metadata.max.bytes`.
pub const METADATA_BYTES_MAX: usize = 4096;

/// The key of the last generation, a little-endian `u64`.
const GENERATION_KEY: &[u8] = b"n";
/// The most keys that one step of a longer change adds or deletes.
const STEP_KEYS_MAX: u16 = 256;
/// The most keys that such a step looks at. Each step costs a round trip to the replicas.
const STEP_SCANNED_MAX: usize = 8_192;

/// The consumer groups of one stream. A handle is cheap to clone.
///
/// A position is the next offset that a group reads in a partition. The positions live in a
/// partition of their own, which follows the rules of a [`KeyedState`](crate::keyed::KeyedState).
/// This type does not know the stream, so it accepts any partition number and any offset.
/// [`against`](Self::against) lets it follow a stream that loses records or grows.
#[derive(Clone, Debug)]
pub struct Groups {
    state: TableHandle,
    view: Arc<StreamView>,
    order: Option<CommitOrder>,
    /// The epoch to store with the position in each partition.
    epochs: BTreeMap<u32, Epoch>,
    /// The transaction that changes wait for, and its ticket.
    transaction: Option<(TransactionId, u32)>,
}

/// The result of [`Groups::join`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Joined {
    /// The generation to commit with. It is higher than that of any earlier consumer.
    pub generation: u64,
    /// The position in each requested partition, or `None` if the group has not committed one.
    pub offsets: Vec<Option<Offset>>,
}

/// A group's position in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Position {
    /// The group's name.
    pub group: String,
    /// The partition's index.
    pub partition: u32,
    /// The next offset to read, or `None` if the group has not committed one.
    pub offset: Option<Offset>,
    /// The only generation that may commit.
    pub generation: u64,
    /// The bytes that [`Groups::store`] kept with the offset. A join, commit or reset clears them.
    pub metadata: Bytes,
    /// The epoch that was [stored](Groups::with_epochs) with the offset, if the log in the view has
    /// its term and ballot, and does not end that epoch below the offset.
    pub epoch: Option<Epoch>,
    /// Whether the log has lost records since the position was stored. `offset` is then at most the
    /// point of the loss.
    pub predates_loss: bool,
}

/// Why a call on [`Groups`] failed. Only [`State`](Self::State) may have changed anything.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GroupError {
    /// The name does not follow the rules of a stream's name.
    #[error("a group's name has 1 to 200 of the characters a-z A-Z 0-9 . _ - and no leading dot")]
    BadName,
    /// Another consumer has joined, the group was reset or deleted, or the partition has lost
    /// records. Stop reading, or join again.
    #[error(
        "another consumer has taken over partition {partition}, or the group was reset or deleted, \
         or the partition has lost records"
    )]
    Fenced {
        /// The first partition that this generation no longer holds.
        partition: u32,
    },
    /// The group does not exist.
    #[error("the stream has no such group")]
    NotFound,
    /// The transaction has ended, or its [ticket](GroupTicket) is too old to tell.
    #[error("the transaction has ended, or its ticket for these groups is no longer valid")]
    TransactionEnded,
    /// The keyed state has failed, or is at a limit.
    #[error(transparent)]
    State(#[from] StateError),
}

impl Engine {
    /// Returns the consumer groups of a stream. They live in partition 0 of the stream
    /// `{stream}-groups`, unless partition 0 of `stream` itself holds groups.
    ///
    /// # Errors
    ///
    /// As for [`state`](Self::state).
    pub async fn groups(&self, stream: &str) -> Result<Groups, StateError> {
        let first_of = |stream: &str| {
            StreamName::new(stream).map(|stream| PartitionName { stream, index: PartitionIndex(0) })
        };
        let mut name = first_of(stream)?;
        if self.find(&name).is_none_or(|log| log.usage() != Usage::State(Purpose::Groups)) {
            name = first_of(&format!("{stream}-groups"))?;
        }
        Groups::open(self.open_partition(&name).await?).await
    }
}

impl Groups {
    /// Loads the positions from the partition that stores them.
    ///
    /// # Errors
    ///
    /// As for [`KeyedState::open`](crate::keyed::KeyedState::open).
    pub async fn open(partition: Partition) -> Result<Groups, StateError> {
        let state = TableHandle::open(&partition, Purpose::Groups).await?;
        let view = Arc::default();
        let epochs = BTreeMap::new();
        let groups = Groups { state, view, order: None, epochs, transaction: None };
        groups.drop_foreign_pending().await?;
        Ok(groups)
    }

    /// Returns a handle whose calls compare the positions with the stream.
    ///
    /// It stores each position with the epoch of the record before it. Once a later view shows that
    /// the log has lost records, the position reads as the point of the loss if that is lower, and
    /// its consumer is fenced.
    #[must_use]
    pub fn against(&self, view: StreamView) -> Groups {
        Groups { view: Arc::new(view), ..self.clone() }
    }

    /// Returns a handle for a commit that may arrive after later ones, such as one that has timed
    /// out on a network.
    ///
    /// The commit skips each position that a later one of its epoch has set. It fails with
    /// [`GroupError::Fenced`] if a later epoch has set one.
    #[must_use]
    pub fn in_order(self, order: CommitOrder) -> Groups {
        Groups { order: Some(order), ..self }
    }

    /// Returns a handle whose changes keep an epoch with the offset in each of these partitions,
    /// such as the leader epoch that a Kafka consumer commits.
    #[must_use]
    pub fn with_epochs(self, epochs: BTreeMap<u32, Epoch>) -> Groups {
        Groups { epochs, ..self }
    }

    /// Makes the caller the group's consumer of `partitions`, and fences their previous consumers.
    /// The group is created if it does not exist.
    ///
    /// If a [transaction](crate::transactions) has stored one of the positions, the call waits for
    /// that transaction's end.
    ///
    /// # Errors
    ///
    /// [`GroupError::BadName`] or [`GroupError::State`].
    pub async fn join(&self, group: &str, partitions: Vec<u32>) -> Result<Joined, GroupError> {
        let storage = self.partition().id().stream;
        loop {
            let settled = self.state.ends.settled.notified();
            let partitions = partitions.clone();
            // Even a join that must wait fences, so that no further transaction comes in between.
            let join = self.write(group, Overwrites::No, move |stored, generation| {
                let offset = |at: &u32| stored.position(*at).and_then(|it| it.offset);
                let offsets: Vec<_> = partitions.iter().map(offset).collect();
                let positions = partitions.iter().zip(&offsets).map(|(at, it)| bare(*at, *it));
                let positions = positions.collect();
                let pending = Pending { table: stored.table, storage }.partitions(stored.name);
                let is_settled = !partitions.iter().any(|at| pending.contains(at));
                Ok((generation, positions, is_settled.then_some(Joined { generation, offsets })))
            });
            if let Some(joined) = join.await? {
                return Ok(joined);
            }
            tokio::select! {
                biased;
                () = settled => {}
                error = self.closed() => return Err(error.into()),
            }
        }
    }

    /// Durably and atomically stores the next offset to read in each partition.
    ///
    /// # Errors
    ///
    /// [`GroupError::Fenced`] if `generation` has lost any of the partitions, and those of
    /// [`join`](Self::join).
    pub async fn commit(
        &self,
        group: &str,
        generation: u64,
        offsets: Vec<(u32, Offset)>,
    ) -> Result<(), GroupError> {
        self.change(group, move |stored, _unused| {
            let position = |(partition, offset)| match stored.position(partition) {
                Some(held) if held.generation == generation && !held.predates_loss => {
                    Ok(bare(partition, Some(offset)))
                }
                _ => Err(GroupError::Fenced { partition }),
            };
            Ok((generation, offsets.into_iter().map(position).collect::<Result<_, _>>()?, ()))
        })
        .await
    }

    /// Sets positions, and fences the consumers of those partitions. The group is created if it
    /// does not exist.
    ///
    /// # Errors
    ///
    /// As for [`join`](Self::join).
    pub async fn reset(&self, group: &str, offsets: Vec<(u32, Offset)>) -> Result<(), GroupError> {
        let positions = offsets.into_iter().map(|(at, offset)| bare(at, Some(offset))).collect();
        self.change(group, move |_stored, generation| Ok((generation, positions, ()))).await
    }

    /// Like [`reset`](Self::reset), for a broker that assigns the partitions itself. It keeps some
    /// metadata with each offset, and `None` deletes the position.
    ///
    /// # Errors
    ///
    /// [`StateError::TooLarge`] beyond [`METADATA_BYTES_MAX`], and those of [`join`](Self::join).
    pub async fn store(
        &self,
        group: &str,
        positions: Vec<(u32, Option<(Offset, Bytes)>)>,
    ) -> Result<(), GroupError> {
        self.store_unless_lost(group, positions, BTreeSet::new()).await
    }

    /// Like [`store`](Self::store), for a consumer that knows of no loss in the partitions
    /// `checked`.
    ///
    /// # Errors
    ///
    /// [`GroupError::Fenced`] if the position in one of them [predates a
    /// loss](Position::predates_loss), and those of [`store`](Self::store).
    pub async fn store_unless_lost(
        &self,
        group: &str,
        positions: Vec<(u32, Option<(Offset, Bytes)>)>,
        checked: BTreeSet<u32>,
    ) -> Result<(), GroupError> {
        let bytes_max = METADATA_BYTES_MAX;
        let sizes = positions.iter().filter_map(|(_, position)| Some(position.as_ref()?.1.len()));
        if let Some(bytes) = sizes.max().filter(|bytes| *bytes > bytes_max) {
            return Err(StateError::TooLarge { what: "metadata", bytes, bytes_max }.into());
        }
        let deletes = positions.iter().any(|(_, position)| position.is_none());
        self.change(group, move |stored, generation| {
            let is_lost = |at: &u32| stored.position(*at).is_some_and(|it| it.predates_loss);
            if let Some(partition) = checked.into_iter().find(is_lost) {
                return Err(GroupError::Fenced { partition });
            }
            let value = |(offset, metadata)| (Some(offset), metadata);
            Ok((
                generation,
                positions.into_iter().map(|(at, it)| (at, it.map(value))).collect(),
                (),
            ))
        })
        .await?;
        if deletes { self.sweep(group).await } else { Ok(()) }
    }

    /// Deletes a group's positions, and fences its consumers.
    ///
    /// # Errors
    ///
    /// [`GroupError::NotFound`], and those of [`join`](Self::join).
    pub async fn delete(&self, group: &str) -> Result<(), GroupError> {
        let storage = self.partition().id().stream;
        self.change(group, move |stored, generation| {
            let mut all = Pending { table: stored.table, storage }.partitions(stored.name);
            all.extend(stored.partitions());
            if all.is_empty() {
                return Err(GroupError::NotFound);
            }
            Ok((generation, all.into_iter().map(|at| (at, None)).collect(), ()))
        })
        .await?;
        self.sweep(group).await
    }

    /// Brings all groups up to date with the [view](Self::against). A group gets the position 0 in
    /// each partition that was added after its creation. A position that was stored without a view
    /// of its log gets its epoch. Call this before other calls when the stream has grown.
    ///
    /// # Errors
    ///
    /// Returns a [`StateError`]. Some groups may be up to date, and the call is safe to repeat.
    pub async fn catch_up(&self) -> Result<(), StateError> {
        let mut next = Some(Bytes::new());
        while let Some(after) = next {
            let view = self.view.clone();
            next = self.state.run(move |it| catch_up_after(it, &view, after)).await??;
        }
        Ok(())
    }

    /// Returns at most `count_max` positions of one group or of all, ordered by group and
    /// partition. To get the next page, pass the last position's group and partition as `after`.
    ///
    /// # Errors
    ///
    /// As for [`join`](Self::join).
    pub async fn positions(
        &self,
        group: Option<&str>,
        after: Option<(&str, u32)>,
        count_max: usize,
    ) -> Result<Vec<Position>, GroupError> {
        let group = group.map(checked_name).transpose()?;
        let prefix = group.map_or_else(|| vec![POSITION], |name| prefix(POSITION, &name));
        let after = after.map(|(group, at)| checked_name(group).map(|it| position_key(&it, at)));
        let after = after.transpose()?;
        let view = self.view.clone();
        let list = move |table: &Table| {
            let pairs = table.scan(&prefix, after.as_deref()).take(count_max);
            let keys = pairs.filter_map(|(key, _)| split_key(key));
            keys.filter_map(|(name, at)| StoredGroup::new(name, table, &view).position(at))
                .collect()
        };
        Ok(self.state.read(Freshness::Latest, list).await?)
    }

    /// Returns the partitions in which a position of the group waits for its transaction.
    ///
    /// # Errors
    ///
    /// As for [`join`](Self::join).
    pub async fn pending(&self, group: &str) -> Result<BTreeSet<u32>, GroupError> {
        let name = checked_name(group)?;
        let storage = self.partition().id().stream;
        let list = move |table: &Table| Pending { table, storage }.partitions(&name);
        Ok(self.state.read(Freshness::Latest, list).await?)
    }

    /// Returns a ticket for one transaction. Only a broker with a coordinator of its own needs it.
    #[must_use]
    pub fn ticket(&self) -> GroupTicket {
        GroupTicket { groups: self.clone(), generation: self.state.ends.recent().generation() }
    }

    /// Applies or drops the positions of a transaction. This is the coordinator's call, and may be
    /// repeated with the same decision.
    ///
    /// # Errors
    ///
    /// Returns a [`StateError`]. Some positions may have ended.
    pub async fn end_transaction(
        &self,
        id: TransactionId,
        decision: Decision,
    ) -> Result<(), StateError> {
        let storage = self.partition().id().stream;
        self.state.ends.recent().note(id);
        let step = move |task: &mut TableTask| {
            task.write(&Pending { table: task.table(), storage }.end(id, decision))?;
            task.use_reserve();
            Ok::<_, StateError>(Pending { table: task.table(), storage }.has_any(id))
        };
        while self.state.run(step).await?? {}
        self.state.ends.settled.notify_waiters();
        Ok(())
    }

    pub(crate) fn partition(&self) -> &Partition {
        self.state.task().partition()
    }

    /// Returns whether the state has closed, after which every call fails.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.state.task().is_closed()
    }

    /// Waits until the state has closed, and returns the reason.
    pub async fn closed(&self) -> StateError {
        self.state.task().closed().await
    }

    /// Finishes the calls so far, and closes the state for all its handles.
    pub async fn close(&self) {
        self.state.task().close().await;
    }

    /// Atomically stores the positions that `decide` returns, under the generation that it returns.
    /// `decide` is offered a new generation. One counter serves all groups, so that a consumer
    /// stays fenced when its group is deleted and created again.
    async fn change<T: Send + 'static>(
        &self,
        group: &str,
        decide: impl FnOnce(&StoredGroup<'_>, u64) -> Decided<T> + Send + 'static,
    ) -> Result<T, GroupError> {
        let answer = self.write(group, Overwrites::Pending, decide).await?;
        self.state.ends.settled.notify_waiters();
        Ok(answer)
    }

    async fn write<T: Send + 'static>(
        &self,
        group: &str,
        overwrites: Overwrites,
        decide: impl FnOnce(&StoredGroup<'_>, u64) -> Decided<T> + Send + 'static,
    ) -> Result<T, GroupError> {
        let name = checked_name(group)?;
        let Groups { order, transaction, .. } = *self;
        let view = self.view.clone();
        let epochs = self.epochs.clone();
        let ends = self.state.ends.clone();
        let storage = self.partition().id().stream;
        let change = move |task: &mut TableTask| {
            let stored = StoredGroup::new(&name, task.table(), &view);
            // Generations are compared only for equality, so any stored counter has a successor.
            let last = task.table().get(GENERATION_KEY).map_or(0, |last| decode(last).0);
            let (generation, positions, answer) = decide(&stored, last.wrapping_add(1))?;
            let mut changes = Vec::new();
            let mut checks = Vec::new();
            let mut orders = Vec::new();
            let mut written = BTreeSet::new();
            checks.extend(stored.create().filter(|_| !positions.is_empty()));
            for (at, position) in positions {
                if let Some(order) = order {
                    if stored.is_overtaken(at, order)? {
                        continue;
                    }
                    orders.push(stored.put_order(at, order));
                }
                checks.extend(position.as_ref().and_then(|it| stored.set_bookmark(at, it.0)));
                let offset = position.as_ref().and_then(|(offset, _)| *offset);
                checks.extend(stored.set_epoch(at, offset.zip(epochs.get(&at).copied())));
                let value = position.map(|it| [&encode(generation, it.0)[..], &it.1].concat());
                changes.push((position_key(&name, at), value));
                written.insert(at);
            }
            let pending = Pending { table: task.table(), storage };
            if let Some((id, ticket)) = transaction {
                if !ends.admits(id, ticket) {
                    return Err(GroupError::TransactionEnded);
                }
                changes.append(&mut checks);
                changes = changes.into_iter().map(|change| pending.defer(id, change)).collect();
            } else if overwrites == Overwrites::Pending {
                changes.extend(pending.overwrite(&name, |at| written.contains(&at)));
            }
            if generation == last.wrapping_add(1) {
                changes.push((GENERATION_KEY.to_vec(), Some(encode(generation, None))));
            }
            write_checked(task, changes, checks, orders)?;
            Ok(answer)
        };
        self.state.run(change).await?
    }

    /// Deletes the pending positions that a restored backup has brought along.
    async fn drop_foreign_pending(&self) -> Result<(), StateError> {
        let storage = self.partition().id().stream;
        let find = move |table: &Table| Pending { table, storage }.foreign(STEP_KEYS_MAX.into());
        while let changes = self.state.read(Freshness::Known, find).await?
            && !changes.is_empty()
        {
            match self.state.run(move |task| task.write(&changes)).await {
                // They take only space, so the next open may delete them.
                Err(error) if error.is_disk_full() => break,
                written => written??,
            }
        }
        Ok(())
    }

    /// Deletes the keys that belonged to a group's deleted positions.
    async fn sweep(&self, group: &str) -> Result<(), GroupError> {
        loop {
            let name = group.to_owned();
            let view = self.view.clone();
            let step = move |task: &mut TableTask| {
                let stored = StoredGroup::new(&name, task.table(), &view);
                let changes = stored.sweep(STEP_KEYS_MAX.into());
                task.write(&changes).map(|()| changes.len())
            };
            if self.state.run(step).await?? < STEP_KEYS_MAX.into() {
                return Ok(());
            }
        }
    }
}

/// Whether a write drops the pending positions in its partitions.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Overwrites {
    Pending,
    No,
}

/// A partition with its offset and metadata, or with `None` to delete its position.
type NewPosition = (u32, Option<(Option<Offset>, Bytes)>);

/// A generation, the positions to store under it, and the result of the call.
type Decided<T> = Result<(u64, Vec<NewPosition>, T), GroupError>;

fn bare(partition: u32, offset: Option<Offset>) -> NewPosition {
    (partition, Some((offset, Bytes::new())))
}

/// The limits on a batch and on the state are promised to the positions, so `checks` are left to
/// [`Groups::catch_up`] if they do not fit as well. `orders` are left out before them.
fn write_checked(
    task: &mut TableTask,
    mut changes: Vec<Change>,
    checks: Vec<Change>,
    orders: Vec<Change>,
) -> Result<(), StateError> {
    let (replaced, added): (Vec<Change>, Vec<Change>) =
        checks.into_iter().partition(|(key, _)| task.table().get(key).is_some());
    let required = changes.len();
    let without_added = changes.len() + replaced.len();
    changes.extend(replaced.into_iter().chain(added));
    let without_orders = changes.len();
    changes.extend(orders);
    for count in [changes.len(), without_orders, without_added] {
        match task.write(&changes[..count]) {
            Err(StateError::TooLarge { .. } | StateError::Full { .. }) => {}
            written => return written,
        }
    }
    task.write(&changes[..required])
}

/// Takes one step of [`Groups::catch_up`], and returns the key after which the next one starts.
fn catch_up_after(
    task: &mut TableTask,
    view: &StreamView,
    after: Bytes,
) -> Result<Option<Bytes>, StateError> {
    let table = task.table();
    let mut changes = Vec::new();
    let mut next = None;
    let mut last_name = None;
    for (key, _) in table.scan(&[POSITION], Some(&after)).take(STEP_SCANNED_MAX) {
        if let Some((name, partition)) = split_key(key) {
            let stored = StoredGroup::new(name, table, view);
            if last_name.replace(name) != Some(name) {
                changes.extend(stored.grow(STEP_KEYS_MAX.into()));
            }
            changes.extend(stored.complete_bookmark(partition));
        }
        if changes.is_empty() {
            next = Some(key.clone());
        } else if changes.len() >= STEP_KEYS_MAX.into() {
            break;
        }
    }
    task.write(&changes)?;
    // A group may have further partitions to add, so the next step starts at the first change.
    Ok(if changes.is_empty() { next } else { next.or(Some(after)) })
}
