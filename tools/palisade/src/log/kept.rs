//! `palisade log kept`: shows the records that replicas saved before truncating them after an
//! unclean election.

use std::io::Write;
use std::path::Path;

use anyhow::anyhow;
use palisade_engine::id::Offset;
use palisade_engine::offline::{self, KeptError, KeptFile};
use serde_json::json;

use super::printer::{Printer, Selection};
use crate::outcome::{Outcome, UsageError};

/// Lists the files of a data directory, or prints the records of one file.
pub(crate) fn run(path: &Path, is_raw: bool, json: bool) -> anyhow::Result<Outcome> {
    if path.is_dir() {
        list(path, json)?;
        Ok(Outcome::Done)
    } else {
        let file = KeptFile::at(path).ok_or_else(|| {
            let what =
                "is neither a data directory nor a `.records` file from its `set-aside` directory";
            anyhow!(UsageError(format!("{} {what}", path.display())))
        })?;
        print_records(&file, is_raw, json)
    }
}

fn list(directory: &Path, json: bool) -> anyhow::Result<()> {
    let files = offline::kept_files(directory)?;
    super::print(|out| {
        if json {
            let describe = |file: &KeptFile| {
                let partition = file.partition.to_string();
                let path = file.path.to_string_lossy();
                json!({"partition": partition, "start": file.start.0, "path": path})
            };
            let files: Vec<_> = files.iter().map(describe).collect();
            return writeln!(out, "{}", json!({ "kept": files }));
        }
        if files.is_empty() {
            writeln!(out, "There are no saved records.")?;
        }
        files.iter().try_for_each(|KeptFile { partition, start, path, .. }| {
            writeln!(out, "{partition} from offset {start}: {}", path.display())
        })
    })?;
    Ok(())
}

fn print_records(file: &KeptFile, is_raw: bool, is_json: bool) -> anyhow::Result<Outcome> {
    let mut batches = file.batches()?;
    let mut printer = Printer::new(Selection {
        partition: file.partition.index.0,
        from: Offset(0),
        from_time_us: 0,
        records_max: u64::MAX,
        is_raw,
        is_json,
    });
    let mut failure: Option<KeptError> = None;
    super::print(|out| {
        while let Some(next) = batches.next_raw() {
            match next {
                Ok((batch, status)) => _ = printer.print(out, &batch, status)?,
                Err(error) => failure = Some(error),
            }
        }
        Ok(())
    })?;
    failure.map_or(Ok(printer.finish()), |error| Err(error.into()))
}
