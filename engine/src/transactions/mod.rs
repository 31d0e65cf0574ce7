//! Appends to several partitions, and changes keyed state and consumer positions, all or nothing.
//!
//! ```
//! # use palisade_engine::*;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let engine = Engine::open(directory.path())?;
//! # let orders = engine.open_partition(&"orders/0".parse()?).await?;
//! # let invoices = engine.open_partition(&"invoices/0".parse()?).await?;
//! # let audit = engine.open_partition(&"audit/0".parse()?).await?;
//! # orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
//! let groups = engine.groups("orders").await?;
//! let mut producer = engine.producer("billing").await?; // fences its predecessor
//!
//! let joined = groups.join("billing", vec![0]).await?;
//! let read = orders.read(Read::from(joined.offsets[0].unwrap_or(Offset::ZERO))).await?;
//! let mut transaction = producer.begin();
//! transaction.append(&invoices, RecordBatch::single(b"2.50 for tea")?).await?;
//! transaction.append(&audit, RecordBatch::single(b"billed")?).await?;
//! transaction.store(&groups, "billing", joined.generation, [(0, read.next_offset)]).await?;
//! assert!(invoices.read(Read::from(Offset(0))).await?.batches.is_empty());
//!
//! transaction.commit().await?; // returns once readers see it
//! assert_eq!(invoices.records(Offset(0)).next().await.ok_or("closed")??.value(), "2.50 for tea");
//! # engine.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! Reads end at a partition's [stable offset](crate::Partition::stable_offset), so an open
//! transaction also holds back the records that others append after it. Aborted records, and the
//! one offset that ends a transaction in each partition, are read as
//! [gaps](crate::RecordLayout::Gap). [`blocking::Engine::producer`](crate::blocking::Engine::producer)
//! has the same calls for a program without an executor.

pub(crate) mod commit_hold;
#[doc(hidden)]
pub mod coordinator;
mod endings;
mod error;
mod finisher;
mod ledger;
mod own_coordinators;
mod participants;
mod producer;
mod record;
mod standalone;

use std::time::Duration;

pub use error::TransactionError;
pub(crate) use own_coordinators::{depend_on, end_last_run, hold_commits, is_own_log};
#[doc(inline)]
pub use palisade_engine_format::transaction::{Decision, TransactionId};
pub use producer::{Transaction, TransactionalProducer};
pub use record::{Phase, Session};
pub use standalone::Transactions;

pub use self::ledger::TransactionStatus;
pub use self::participants::Participant;
#[doc(inline)]
pub use crate::handles::Ticket;
#[doc(inline)]
pub use crate::partition::OpenTransaction;

/// The most bytes in a transactional id, which names a producer across its restarts.
pub const ID_BYTES_MAX: usize = 1000;
/// How long a transaction may stay open, unless its producer has chosen another time.
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);
/// The longest timeout. Source: the default of Flink's Kafka sink.
pub const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
/// The most streams in one transaction. A stream counts once for each range of 4,096 partitions
/// that the transaction uses.
pub const STREAMS_MAX: usize = 2048;
