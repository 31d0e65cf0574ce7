//! The files that the partitions of a shard share: the table, which holds their checkpoints, and
//! the packs, which hold the records of slow partitions.
//!
//! This module knows nothing of running partitions. The engine, the change of the shard count and
//! the offline tools all use it. Source: `docs/STORAGE.md#shared-storage`.

mod error;
mod file_io;
mod layout;
mod listing;
mod pack;
mod parent_syncs;
mod reshard;
mod table;

pub(crate) use error::SharedError;
pub(crate) use file_io::{FileIo, Reclaim};
pub(crate) use layout::{Layout, SHARED, SHARED_IS_GONE, ShardDirectory};
pub(crate) use listing::Listing;
pub(crate) use pack::merge_policy::{UNMERGED_PACKS_MAX, choose_merge};
pub(crate) use pack::reader::PackReader;
pub(crate) use pack::replay::{PackedTail, replay_packs};
pub(crate) use pack::rewrite::{Rewrite, Rewritten};
pub(crate) use pack::search::PackedRead;
pub(crate) use pack::writer::{NewPack, PackWriter, describe_batches};
pub(crate) use pack::{Pacer, Pack};
pub(crate) use parent_syncs::ParentSyncs;
pub(crate) use reshard::reshard;
pub(crate) use table::load::{StoredTable, load_table};
pub(crate) use table::state::{LiveSegments, Row, TableChange, TableState};
pub(crate) use table::writer::Table;
