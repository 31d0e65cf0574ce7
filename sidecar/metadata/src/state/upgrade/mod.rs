//! The stored forms of the metadata. No other module knows what an earlier release has written.
//!
//! A *layout* is a version of those forms. Each layout has added commands, and most have added a
//! table to the view. `docs/FORMAT.md` lists them.

mod codec;
mod log_item;
mod rules;
mod snapshot;

pub use codec::{DecodeError, decode, encode};
pub(super) use log_item::recorded_bytes;
pub use log_item::{Configuration, Creation, Forwarded, SafeguardCommand, UserCommand};

/// The layout of release 0.1.0, which is also the version byte of every log entry.
const FIRST_LAYOUT: u8 = 2;
const DIRECTORIES_LAYOUT: u8 = 3;
const LABELS_LAYOUT: u8 = 4;
const QUEUES_LAYOUT: u8 = 5;
const USERS_LAYOUT: u8 = 6;
/// Changes a stream together with its labels.
const CONFIGURATION_LAYOUT: u8 = 7;
/// Streams declare their replication, and nodes their hosts.
const REPLICATION_LAYOUT: u8 = 8;
/// Refuses changes that lose records, and takes back forgotten replicas.
const SAFEGUARDS_LAYOUT: u8 = 9;
const TRANSACTIONS_LAYOUT: u8 = 10;
/// Has settings for new streams, and fits their replicas and policy to the hosts.
const DEFAULTS_LAYOUT: u8 = 11;

/// The layout of release 0.4.0. Every voter reads it, because an older one is refused.
pub const OLDEST_PEER_LAYOUT: u8 = TRANSACTIONS_LAYOUT;
/// The newest layout that this program reads.
pub const NEWEST_LAYOUT: u8 = DEFAULTS_LAYOUT;
