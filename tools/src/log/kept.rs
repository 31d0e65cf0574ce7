//! `palisade log kept`: shows the records that replicas saved before truncating them after an
//! unclean election.

use std::convert::Infallible;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::Path;

use anyhow::anyhow;
use palisade_engine::offline::{self, KeptError, KeptFile};
use serde_json::json;

use crate::kafka_batch::{Shown, for_each_record};
use crate::outcome::{Outcome, UsageError};

/// Lists the files of a data directory, or prints the records of one file.
pub(crate) fn run(path: &Path, json: bool) -> anyhow::Result<Outcome> {
    if path.is_dir() {
        list(path, json)?;
    } else {
        let file = KeptFile::at(path).ok_or_else(|| {
            let what =
                "is neither a data directory nor a `.records` file from its `set-aside` directory";
            anyhow!(UsageError(format!("{} {what}", path.display())))
        })?;
        print_records(&file, json)?;
    }
    Ok(Outcome::Done)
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

fn print_records(file: &KeptFile, json: bool) -> anyhow::Result<()> {
    let batches = file.batches()?;
    let mut failure: Option<KeptError> = None;
    super::print(|out| {
        for batch in batches.map_while(|batch| batch.map_err(|error| failure = Some(error)).ok()) {
            let records = batch.full_records().map_err(std::io::Error::other)?;
            let records = records.map(|(offset, record)| (offset.0, record));
            let show = |shown: Shown<'_>| {
                if json {
                    let mut line = shown.to_json(file.partition.index.0, batch.append_time().0);
                    line["epoch"] = batch.epoch().to_string().into();
                    writeln!(out, "{line}")?;
                } else {
                    out.write_all(shown.record.value())?;
                    out.write_all(b"\n")?;
                }
                Ok(ControlFlow::<Infallible>::Continue(()))
            };
            let shape = (batch.encoding().layout, batch.records());
            let ControlFlow::Continue(()) = for_each_record(shape, records, 0, show)?;
        }
        Ok(())
    })?;
    failure.map_or(Ok(()), |error| Err(error.into()))
}
