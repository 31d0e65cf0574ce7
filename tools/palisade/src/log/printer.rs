//! Prints stored batches for `log read` and `log kept`: the records that `consume` would print, or
//! all of them, marked.

use std::io::{self, Write};
use std::ops::ControlFlow;

use palisade_engine::StoredBatch;
use palisade_engine::id::Offset;
use palisade_engine::offline::{BatchStatus, Visibility};

use crate::kafka_batch::{Shown, for_each_record};
use crate::outcome::Outcome;

/// The records to print, and their format.
pub(super) struct Selection {
    pub(super) partition: u32,
    pub(super) from: Offset,
    pub(super) from_time_us: u64,
    pub(super) records_max: u64,
    pub(super) is_raw: bool,
    pub(super) is_json: bool,
}

pub(super) struct Printer {
    selection: Selection,
    printed: u64,
    /// The first offset that was skipped because a transaction has no end.
    first_withheld: Option<Offset>,
}

impl Printer {
    pub(super) fn new(selection: Selection) -> Printer {
        Printer { selection, printed: 0, first_withheld: None }
    }

    /// Prints the selected records of a batch. Returns `Break` once the limit is reached.
    pub(super) fn print(
        &mut self,
        out: &mut impl Write,
        batch: &StoredBatch,
        status: BatchStatus,
    ) -> io::Result<ControlFlow<()>> {
        let Selection { partition, from, from_time_us, records_max, is_raw, is_json } =
            self.selection;
        if !is_raw && status.visibility != Visibility::Readable {
            if status.visibility != Visibility::Aborted {
                self.first_withheld.get_or_insert(batch.base_offset());
            }
            return Ok(ControlFlow::Continue(()));
        }
        if batch.append_time().0 < from_time_us {
            return Ok(ControlFlow::Continue(()));
        }
        let records = batch.full_records().map_err(io::Error::other)?;
        let records = records.map(|(offset, record)| (offset.0, record));
        let show = |shown: Shown<'_>| {
            if self.printed == records_max {
                return Ok(ControlFlow::Break(()));
            }
            self.printed += 1;
            let mark = mark_of(Offset(shown.offset), status).filter(|_| is_raw);
            if is_json {
                let mut line = shown.to_json(partition, batch.append_time().0);
                line["epoch"] = batch.epoch().to_string().into();
                if is_raw {
                    line["state"] = mark.unwrap_or("readable").into();
                }
                writeln!(out, "{line}")?;
            } else {
                if let Some(mark) = mark {
                    write!(out, "[{mark}] ")?;
                }
                out.write_all(shown.record.value())?;
                out.write_all(b"\n")?;
            }
            Ok(ControlFlow::Continue(()))
        };
        let from = if is_raw { from } else { from.max(status.log_start) };
        let shape = (batch.encoding().layout, batch.records());
        let flow = for_each_record(shape, records, from.0, show)?;
        Ok(if self.printed == records_max { ControlFlow::Break(()) } else { flow })
    }

    /// The outcome is unknown if records were skipped although they may belong to the log. This
    /// then tells the user.
    pub(super) fn finish(&self) -> Outcome {
        let Some(offset) = self.first_withheld else { return Outcome::Done };
        eprintln!(
            "palisade: the transaction at offset {offset} has no end here, so some records from \
             that offset on were not printed; --raw prints them, marked"
        );
        Outcome::Unknown
    }
}

/// Returns why `consume` would not print a record.
fn mark_of(offset: Offset, status: BatchStatus) -> Option<&'static str> {
    match status.visibility {
        _ if offset < status.log_start => Some("deleted"),
        Visibility::Readable => None,
        Visibility::Aborted => Some("aborted"),
        Visibility::Undecided => Some("undecided"),
        Visibility::HeldBack => Some("held-back"),
    }
}
