//! `palisade log verify`: reads all data and reports each fault with its file and position. It
//! never writes.

use std::io::{self, Write};

use palisade_cli::LogDirectoryArgs;
use palisade_engine::offline::{self, Fault, PartitionReport, VerifyReport};
use palisade_process::quantities::counted;
use serde_json::{Value, json};

use crate::outcome::Outcome;
use crate::quickstart::report::grouped;

pub(crate) fn run(args: &LogDirectoryArgs, json: bool) -> anyhow::Result<Outcome> {
    let only = args.partition.as_deref().map(super::parse_name).transpose()?;
    let report = offline::verify(&args.directory, only.as_ref()).map_err(super::offline_error)?;
    let outcome = if report.has_damage() { Outcome::Failed } else { Outcome::Done };
    if json {
        let partitions: Vec<Value> = report.partitions.iter().map(to_json).collect();
        let journals: Vec<Value> = report.journal_faults.iter().map(fault_to_json).collect();
        let damaged = report.has_damage();
        let line =
            json!({ "damaged": damaged, "partitions": partitions, "journal_faults": journals });
        super::print(|out| writeln!(out, "{line}"))?;
    } else {
        super::print(|out| print(out, &report))?;
    }
    Ok(outcome)
}

fn print(out: &mut impl Write, report: &VerifyReport) -> io::Result<()> {
    for partition in &report.partitions {
        match &partition.name {
            Some(name) => writeln!(
                out,
                "{name}: {} records in {} bytes of {}",
                grouped(partition.records),
                grouped(partition.bytes),
                counted(partition.segments, "segment")
            )?,
            None => writeln!(out, "{}:", partition.path.display())?,
        }
        print_faults(out, &partition.faults)?;
    }
    if !report.journal_faults.is_empty() {
        writeln!(out, "journals of these partitions:")?;
        print_faults(out, &report.journal_faults)?;
    }
    writeln!(out, "{}", if report.has_damage() { "Damage was found." } else { "No damage." })
}

fn print_faults(out: &mut impl Write, faults: &[Fault]) -> io::Result<()> {
    for fault in faults {
        let word = if fault.kind.is_damage() { "DAMAGE" } else { "note" };
        writeln!(out, "  {word}: {fault}")?;
    }
    Ok(())
}

fn to_json(partition: &PartitionReport) -> Value {
    let faults: Vec<Value> = partition.faults.iter().map(fault_to_json).collect();
    json!({
        "partition": partition.name.as_ref().map(ToString::to_string),
        "path": partition.path.display().to_string(),
        "segments": partition.segments, "bytes": partition.bytes, "records": partition.records,
        "faults": faults,
    })
}

fn fault_to_json(fault: &Fault) -> Value {
    json!({
        "kind": fault.kind.word(), "damage": fault.kind.is_damage(),
        "path": fault.path.display().to_string(),
        "position": fault.positions.as_ref().map(|positions| positions.start.0),
        "position_end": fault.positions.as_ref().map(|positions| positions.end.0),
        "text": fault.to_string(),
    })
}
