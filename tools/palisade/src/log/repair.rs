//! `palisade log repair`: opens the directory, which runs crash recovery, and closes it cleanly.

use std::io::{self, Write};

use palisade_cli::{Io, LogRepairArgs};
use palisade_engine::cluster::Coordinator;
use palisade_engine::status::{
    JournalFault, LostRecords, OpenReport, PartitionOpened, Recovery, SetAside,
};
use palisade_engine::{IoChoice, offline};
use palisade_engine_format::DirectoryMode;
use serde_json::{Value, json};

use super::{builder_of, close_engine, offline_error, open_engine, open_standalone};
use crate::outcome::Outcome;

pub(crate) async fn run(args: &LogRepairArgs, json: bool) -> anyhow::Result<Outcome> {
    let directory = &args.directory;
    let identity = offline::inspect(directory).map_err(offline_error)?.identity;
    let engine = match identity.mode {
        DirectoryMode::Standalone => open_standalone(directory, Io::Auto, args.disk)?,
        DirectoryMode::Cluster { cluster } => {
            let coordinator = Coordinator { node: identity.node, cluster };
            let builder = builder_of(directory, args.disk).io(IoChoice::Auto);
            open_engine(directory, builder.coordinator(coordinator))?
        }
    };
    let report = engine.report().clone();
    close_engine(engine).await?;
    if json {
        let line = to_json(&report);
        super::print(|out| writeln!(out, "{line}"))?;
    } else {
        super::print(|out| print(out, &report))?;
    }
    Ok(Outcome::Done)
}

fn print(out: &mut impl Write, report: &OpenReport) -> io::Result<()> {
    for PartitionOpened { name, log_end, recovery, .. } in &report.partitions {
        let Some(recovery) = recovery else {
            writeln!(out, "{name}: ends at offset {log_end}; it was closed cleanly")?;
            continue;
        };
        let Recovery { walked_bytes, torn_bytes, journal_bytes, mended_headers, lost, .. } =
            recovery;
        writeln!(
            out,
            "{name}: ends at offset {log_end}; {walked_bytes} bytes scanned, {journal_bytes} \
             replayed from the journal, {torn_bytes} truncated from a torn tail"
        )?;
        if *mended_headers > 0 {
            writeln!(out, "  {mended_headers} damaged segment headers rebuilt")?;
        }
        if recovery.is_end_damaged {
            writeln!(
                out,
                "  LOST: the last write is damaged although there was no power cut: records from \
                 offset {log_end} on may be lost"
            )?;
        }
        for LostRecords { path, positions, start, end } in lost {
            let what = match end {
                Some(end) => format!("offsets {start} to {end} are lost"),
                None => format!("records from offset {start} on may be lost"),
            };
            let path = path.display();
            writeln!(out, "  LOST: {path} bytes {} to {}: {what}", positions.start, positions.end)?;
        }
    }
    for JournalFault { path, positions, kind, .. } in &report.journal_faults {
        writeln!(out, "{} bytes {} to {}: {kind}", path.display(), positions.start, positions.end)?;
    }
    for SetAside { path, reason, .. } in &report.set_aside {
        writeln!(out, "set aside: {}: {reason}", path.display())?;
    }
    Ok(())
}

fn to_json(report: &OpenReport) -> Value {
    let partitions: Vec<Value> = report.partitions.iter().map(partition_to_json).collect();
    let journals = report.journal_faults.iter().map(|fault| {
        json!({
            "path": fault.path.display().to_string(), "damage": fault.kind.is_damage(),
            "position": fault.positions.start.0, "position_end": fault.positions.end.0,
            "text": fault.kind.to_string(),
        })
    });
    let set_aside = report.set_aside.iter().map(|SetAside { path, partition, reason }| {
        json!({
            "path": path.display().to_string(), "reason": reason.to_string(),
            "partition": partition.as_ref().map(ToString::to_string),
        })
    });
    json!({
        "partitions": partitions,
        "journal_faults": journals.collect::<Vec<_>>(),
        "set_aside": set_aside.collect::<Vec<_>>(),
    })
}

fn partition_to_json(opened: &PartitionOpened) -> Value {
    let recovery = opened.recovery.as_ref().map(|recovery| {
        let lost = recovery.lost.iter().map(|lost| {
            json!({
                "path": lost.path.display().to_string(),
                "position": lost.positions.start.0, "position_end": lost.positions.end.0,
                "offset": lost.start.0, "offset_end": lost.end.map(|end| end.0),
            })
        });
        json!({
            "walked_bytes": recovery.walked_bytes, "torn_bytes": recovery.torn_bytes,
            "journal_bytes": recovery.journal_bytes, "mended_headers": recovery.mended_headers,
            "lost": lost.collect::<Vec<_>>(), "end_damaged": recovery.is_end_damaged,
        })
    });
    json!({
        "partition": opened.name.to_string(), "log_end": opened.log_end.0, "recovery": recovery,
    })
}
