//! Validates the arguments before a benchmark, and the results after it.

use anyhow::{anyhow, bail};
use palisade_cli::bench::CommonArgs;

use super::meter::Measured;
use crate::outcome::UsageError;

const RUNTIME_MAX_S: u64 = 3_600;
const PARTITIONS_MAX: u64 = 100_000;
const ARENA_BYTES_MIN: u64 = 8 << 20;

pub(crate) fn common(common: &CommonArgs) -> anyhow::Result<()> {
    let runtime_s = common.runtime.as_secs_f64();
    if runtime_s <= 0.0 || common.runtime.as_secs() > RUNTIME_MAX_S {
        bail!(UsageError(format!("--runtime must be above 0 and at most {RUNTIME_MAX_S} s")));
    }
    if common.ramp.as_secs() > RUNTIME_MAX_S {
        bail!(UsageError(format!("--ramp must be at most {RUNTIME_MAX_S} s")));
    }
    if u32::from(common.threads) > common.depth {
        bail!(UsageError(format!(
            "--threads {} must not exceed --depth {}",
            common.threads, common.depth
        )));
    }
    if common.size == 0 {
        bail!(UsageError("--size must be above 0".into()));
    }
    if common.arena < ARENA_BYTES_MIN {
        bail!(UsageError(format!("--arena must be at least {} MiB", ARENA_BYTES_MIN >> 20)));
    }
    Ok(())
}

pub(crate) fn partitions(count: u64) -> anyhow::Result<()> {
    if !(1..=PARTITIONS_MAX).contains(&count) {
        bail!(UsageError(format!("--partitions must be from 1 to {PARTITIONS_MAX}")));
    }
    Ok(())
}

/// Refuses an `--on-shard` run that would leave a shard idle, and so understate what shards do.
pub(crate) fn writers_for_every_shard(common: &CommonArgs, partitions: u64) -> anyhow::Result<()> {
    let shards = common.shards;
    if u64::from(shards) > partitions.min(common.depth.into()) {
        bail!(UsageError(format!(
            "with --on-shard, --depth and --partitions must be at least --shards {shards}"
        )));
    }
    Ok(())
}

pub(crate) fn rate(rate: Option<u64>) -> anyhow::Result<()> {
    if rate == Some(0) {
        bail!(UsageError("--rate must be above 0".into()));
    }
    Ok(())
}

/// Accepts a round only if every call succeeded, so that no reported rate includes failed calls.
pub(crate) fn measured(measured: Measured) -> anyhow::Result<Measured> {
    let sample = &measured.sample;
    if sample.errors > 0 {
        let first = sample.first_error.clone().unwrap_or_default();
        return Err(anyhow!("{} calls failed; the first error was: {first}", sample.errors));
    }
    if sample.records == 0 {
        bail!("no call completed in time; use a longer --runtime");
    }
    Ok(measured)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::bench::recorder::Sample;
    use crate::bench::usage::Usage;

    fn round(records: u64, errors: u64) -> Measured {
        let mut sample = Sample::new();
        sample.record(Duration::from_micros(5), records, records * 100);
        sample.errors = errors;
        sample.first_error = (errors > 0).then(|| "the device failed".to_owned());
        Measured {
            sample,
            elapsed: Duration::from_secs(1),
            usage: Usage::default(),
            device_bytes: None,
            written_bytes: None,
        }
    }

    #[test]
    fn round_with_failed_calls_is_rejected() {
        let failed = measured(round(1_000, 2)).map(|_| ()).unwrap_err().to_string();

        assert!(failed.contains("2 calls") && failed.contains("the device failed"), "{failed}");
        assert!(measured(round(0, 0)).is_err());
        assert!(measured(round(1_000, 0)).is_ok());
    }
}
