//! Small keyed state on a partition's log, as durable, replicated and fenced as its records.
//!
//! A [`KeyedState`] is an ordered map in memory. It appends each change to its partition, writes a
//! snapshot when the changes outgrow the map, and then trims the log. The same mechanism stores
//! [consumer groups](crate::groups) and the state of a [queue](crate::queue).
//!
//! ```
//! use palisade_engine::keyed::StateBatch;
//! # use palisade_engine::*;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir_in(".")?;
//! # let engine = Engine::open(directory.path())?;
//! let state = engine.state("settings").await?;
//! state.put("topic/orders", "3").await?;
//!
//! // Rename a key atomically, unless its value has changed.
//! let rename = StateBatch::new().expect("topic/orders", Some(b"3"));
//! state.write(rename.delete("topic/orders").put("topic/sales", "3")).await?;
//!
//! assert_eq!(state.scan("topic/").await?, [("topic/sales".into(), "3".into())]);
//! # engine.close().await?;
//! # Ok(())
//! # }
//! ```

pub(crate) mod ends;
pub(crate) mod entry;
mod error;
pub(crate) mod log;
mod open_tables;
pub(crate) mod ownership;
mod pending;
pub(crate) mod replay;
mod state;
mod state_batch;
pub(crate) mod table;
pub(crate) mod table_task;
pub(crate) mod task;

pub use error::StateError;
pub use state::KeyedState;
pub use state_batch::StateBatch;
pub use table_task::{BATCH_BYTES_MAX, KEY_BYTES_MAX, STATE_BYTES_MAX, VALUE_BYTES_MAX};
