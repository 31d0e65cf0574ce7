//! Parses the value of `--from` and resolves it to an offset.

use std::str::FromStr;
use std::time::Duration;

use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_process::quantities::{parse_duration, parse_time_us};
use palisade_sidecar::client::{ClientError, DataClient, TransactionCalls};

/// Where reading starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// At the oldest record.
    Oldest,
    /// After the newest record.
    End,
    /// At an offset.
    Offset(u64),
    /// At the first record appended at or after that time, in microseconds since 1970.
    Time(u64),
    /// At the first record appended within that time before now.
    Ago(Duration),
}

impl FromStr for Start {
    type Err = String;

    fn from_str(text: &str) -> Result<Start, String> {
        match text {
            "start" => return Ok(Start::Oldest),
            "end" => return Ok(Start::End),
            _ => {}
        }
        if let Some(time_us) = parse_time_us(text) {
            return time_us.map(Start::Time);
        }
        if let Ok(offset) = text.parse() {
            return Ok(Start::Offset(offset));
        }
        parse_duration(text).map(Start::Ago).map_err(|error| {
            format!(
                "{error}; or an offset, `start`, `end`, a time such as \
                 2026-01-31T10:00:00Z, or `@` and seconds since 1970"
            )
        })
    }
}

impl Start {
    /// Returns the start time in microseconds since 1970, or `None` if the start is not a time.
    pub fn time_us(self) -> Option<u64> {
        match self {
            Start::Time(time_us) => Some(time_us),
            Start::Ago(ago) => {
                let ago_us = u64::try_from(ago.as_micros()).unwrap_or(u64::MAX);
                Some(SystemClock.wall().0.saturating_sub(ago_us))
            }
            Start::Oldest | Start::End | Start::Offset(_) => None,
        }
    }

    /// Prints a warning if the start is a time in the future.
    pub fn warn_if_ahead(self) {
        let ahead_us = self.time_us().unwrap_or(0).saturating_sub(SystemClock.wall().0);
        if ahead_us >= 1_000_000 {
            let ahead = humantime::format_duration(Duration::from_secs(ahead_us / 1_000_000));
            eprintln!(
                "--from is {ahead} ahead of this machine's clock; no record is \
                 likely to be that new"
            );
        }
    }

    /// Resolves the start to an offset in one partition.
    pub async fn offset_in(
        self,
        client: &DataClient,
        stream: &str,
        partition: u32,
    ) -> Result<u64, ClientError> {
        match (self, self.time_us()) {
            (_, Some(time_us)) => client.offset_at(stream, partition, time_us).await,
            (Start::Offset(offset), None) => Ok(offset),
            (Start::End, None) => {
                let committed = client.watermarks(stream, partition).await?.committed;
                TransactionCalls(client.clone()).stable_end(stream, partition, committed).await
            }
            (_, None) => Ok(client.watermarks(stream, partition).await?.log_start),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_from_is_parsed() {
        assert_eq!("start".parse(), Ok(Start::Oldest));
        assert_eq!("end".parse(), Ok(Start::End));
        assert_eq!("17".parse(), Ok(Start::Offset(17)));
        assert_eq!("@17".parse(), Ok(Start::Time(17_000_000)));
        assert_eq!("10m".parse(), Ok(Start::Ago(Duration::from_secs(600))));
        assert_eq!("1h30m".parse(), Ok(Start::Ago(Duration::from_secs(5400))));
        assert_eq!("1970-01-01T01:00:17+01:00".parse(), Ok(Start::Time(17_000_000)));
        assert!("yesterday".parse::<Start>().is_err());
    }
}
