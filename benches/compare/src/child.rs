//! Runs each sample in a child process. Also has the write and read steps of the check that
//! acknowledged records survive.

use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use palisade_benches::stopwatch::{Stopwatch, pause};
use serde::{Deserialize, Serialize};

use crate::gauge::{Limits, Sample};
use crate::report::Outcome;
use crate::systems::{System, WALRUS_DIRECTORY_VARIABLE, WALRUS_QUIET_VARIABLE};
use crate::work::{Batch, Work};

const POLL: Duration = Duration::from_millis(10);
/// The number of batches that each caller appends in the check.
const CHECKED_BATCHES: u64 = 3;

/// How this program runs itself as a child process.
#[derive(Clone, Copy, Debug)]
pub struct Child<'a> {
    /// The path of this program.
    pub program: &'a Path,
    /// The timeout for one sample.
    pub give_up: Duration,
}

impl Child<'_> {
    /// Takes one sample. An error becomes the sample's outcome, so that the other systems still
    /// run.
    pub fn sample(&self, system: System, directory: &Path, work: &Work, limits: Limits) -> Outcome {
        match self.run(system, directory, work, limits) {
            Ok(sample) => Outcome::Measured(sample),
            Err(error) => Outcome::Failed(format!("{error:#}")),
        }
    }

    fn run(&self, system: System, directory: &Path, work: &Work, limits: Limits) -> Result<Sample> {
        let mut child = Command::new(self.program)
            .args(["--seconds", &limits.span.as_secs_f64().to_string()])
            .args(["--warm-up", &limits.warm_up.as_secs_f64().to_string()])
            .args(["--mib-max", &(limits.bytes_max >> 20).to_string()])
            .args(["sample", system.name()])
            .arg(directory)
            .arg(work.name)
            .env(WALRUS_DIRECTORY_VARIABLE, directory)
            .env(WALRUS_QUIET_VARIABLE, "1")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let clock = Stopwatch::start();
        let status = loop {
            if let Some(status) = child.try_wait()? {
                break status;
            }
            if clock.elapsed() > self.give_up {
                child.kill()?;
                child.wait()?;
                bail!("timed out after {:?}", self.give_up);
            }
            pause(POLL);
        };
        let mut out = String::new();
        let mut errors = String::new();
        child.stdout.take().context("a piped output")?.read_to_string(&mut out)?;
        child.stderr.take().context("a piped output")?.read_to_string(&mut errors)?;
        ensure!(status.success(), "{}", errors.trim().lines().last().unwrap_or("no message"));
        let line = out.trim().lines().last().context("no sample")?;
        Ok(serde_json::from_str(line)?)
    }
}

/// A digest of a set of records that does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The number of records.
    pub records: u64,
    /// The sum of their checksums.
    pub checksums: u64,
}

impl Content {
    fn add(&mut self, record: &[u8]) {
        self.records += 1;
        self.checksums = self.checksums.wrapping_add(u64::from(crc32fast::hash(record)));
    }
}

/// Appends different batches from every caller, and returns the digest of what was acknowledged.
/// The log is left open.
///
/// # Errors
///
/// Returns any error of the system under test.
pub fn write(system: System, directory: &Path, work: &Work) -> Result<Content> {
    let log = system.open(directory, work)?;
    let mut content = Content::default();
    for seed in 0..CHECKED_BATCHES {
        for caller in 0..work.callers {
            let batch = Batch::of(work, seed * work.callers as u64 + caller as u64);
            log.append(caller, caller % work.partitions, &batch)?;
            batch.records().iter().for_each(|record| content.add(record));
        }
    }
    std::mem::forget(log);
    Ok(content)
}

/// Reads all records back and returns their digest.
///
/// # Errors
///
/// Returns any error of the system under test.
pub fn read(system: System, directory: &Path, work: &Work) -> Result<Content> {
    let mut content = Content::default();
    system.read_back(directory, work, &mut |record| content.add(record))?;
    Ok(content)
}
