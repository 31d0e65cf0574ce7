//! Parses sizes, counts, durations and points in time, and formats counts.
//!
//! An ambiguous value is refused with a message that names both meanings.

use std::fmt::Display;
use std::time::Duration;

use chrono::{DateTime, FixedOffset, NaiveDate};
use parse_size::{ByteSuffix, Config};

/// As seconds since 1970 this is in the year 5138; as milliseconds it is in 1973.
const UNIX_SECONDS_END: u64 = 100_000_000_000;

/// Parses bytes. As in coreutils, `1G` and `1GiB` are powers of 1024, and `1GB` is a power of 1000.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let is_decimal = text.trim_end().ends_with(['b', 'B']);
    let config = if is_decimal { Config::new() } else { Config::new().with_binary() };
    parse_number(text, &config, "write a size such as 4096, 64k, 1.5G, 1 GiB or 1 GB")
}

/// Parses a count: `1000`, `10k`, `4m`, in powers of 1000.
pub fn parse_count(text: &str) -> Result<u64, String> {
    let config = Config::new().with_byte_suffix(ByteSuffix::Deny);
    parse_number(text, &config, "write a count such as 500, 10k or 4m")
}

fn parse_number(text: &str, config: &Config, advice: &str) -> Result<u64, String> {
    let text = text.trim();
    if let Ok(number) = text.parse() {
        return Ok(number);
    }
    // `1.000` is one to some people and a thousand to others.
    if text.contains('.') && !text.trim_end_matches(['b', 'B']).ends_with(char::is_alphabetic) {
        return Err(format!("{text:?} has a fraction but no unit; {advice}"));
    }
    match config.parse_size(text) {
        // 0 often means "no limit", so nothing may be rounded to it.
        Ok(0) if text.contains(|digit| ('1'..='9').contains(&digit)) => {
            Err(format!("{text:?} is less than 1; {advice}"))
        }
        Ok(number) => Ok(number),
        Err(error) => Err(format!("{text:?}: {error}; {advice}")),
    }
}

/// Parses a duration with units: `250ms`, `1.5s`, `1h30m`, `7 days`. The result is a whole number
/// of milliseconds that fits a `u64`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let advice = "write a number and ms, s, m, h, d or w, for example 2s or 1h30m";
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return Err(format!("{text:?}: M may be minutes or months; write min or months"));
    }
    // humantime would read `1 30m` as 130 minutes.
    let words: Vec<&str> = text.split_whitespace().collect();
    let is_digit = |c: char| c.is_ascii_digit();
    if words.windows(2).any(|pair| pair[0].ends_with(is_digit) && pair[1].starts_with(is_digit)) {
        return Err(format!("{text:?} has a number without a unit; {advice}"));
    }
    match humantime::parse_duration(&text.trim().to_lowercase()) {
        Ok(duration) if u64::try_from(duration.as_millis()).is_err() => {
            Err(format!("{text:?} is too long"))
        }
        Ok(duration) if !duration.subsec_nanos().is_multiple_of(1_000_000) => {
            Err(format!("{text:?} is not a whole number of milliseconds"))
        }
        Ok(duration) => Ok(duration),
        Err(humantime::DurationError::NumberOverflow) => {
            Err(format!("{text:?} is too long, or its fraction is too fine for its unit"))
        }
        Err(_malformed) => Err(format!("{text:?}: {advice}")),
    }
}

/// Parses a duration with units into milliseconds.
pub fn parse_duration_ms(text: &str) -> Result<u64, String> {
    let millis = parse_duration(text)?.as_millis();
    u64::try_from(millis).map_err(|error| format!("{text:?}: {error}"))
}

/// Parses a duration into milliseconds, for a flag whose name says that a bare number has that unit.
pub fn parse_millis(text: &str) -> Result<u64, String> {
    text.trim().parse().or_else(|_has_a_unit| parse_duration_ms(text))
}

/// Parses a duration for a flag whose bare number is seconds, as in fio.
pub fn parse_seconds(text: &str) -> Result<Duration, String> {
    match text.trim().parse() {
        Ok(seconds) => Ok(Duration::from_secs(seconds)),
        Err(_has_a_unit) => parse_duration(text),
    }
}

/// Parses a point in time into microseconds since 1970. Accepts RFC 3339, or `@` followed by Unix
/// seconds. Returns `None` if the text looks like neither.
pub fn parse_time_us(text: &str) -> Option<Result<u64, String>> {
    let text = text.trim();
    if let Some(seconds) = text.strip_prefix('@') {
        return Some(parse_unix_time_us(seconds));
    }
    let (date, _rest) = NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok()?;
    Some(match text.parse::<DateTime<FixedOffset>>() {
        // No record is older than 1970.
        Ok(time) => Ok(u64::try_from(time.timestamp_micros()).unwrap_or(0)),
        Err(error) => Err(format!(
            "{text:?}: {error}; a time needs seconds and a time zone, as in {date}T10:00:00Z or \
             {date}T10:00:00+01:00"
        )),
    })
}

fn parse_unix_time_us(seconds: &str) -> Result<u64, String> {
    let digits = seconds.strip_prefix('+').unwrap_or(seconds);
    let is_number = digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let since = humantime::parse_duration(&format!("{digits}s")).ok().filter(|_| is_number);
    let since = since.ok_or_else(|| format!("@{seconds} is not a number of seconds since 1970"))?;
    if since.as_secs() >= UNIX_SECONDS_END {
        return Err(format!(
            "@{seconds} is thousands of years ahead: @ takes seconds since 1970, not milliseconds \
             or microseconds"
        ));
    }
    Ok(since.as_secs() * 1_000_000 + u64::from(since.subsec_micros()))
}

/// Formats a count with its noun: `1 stream`, `2 streams`.
pub fn counted<N: Display + PartialEq + From<u8>>(count: N, one: &str) -> String {
    let ending = if count == N::from(1) { "" } else { "s" };
    format!("{count} {one}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        let said = [0_u64, 1, 2].map(|count| counted(count, "stream"));

        assert_eq!(said, ["0 streams", "1 stream", "2 streams"]);
    }

    #[test]
    fn sizes_grow_by_1024_unless_the_unit_is_decimal() {
        for text in ["1073741824", "1g", "1G", "1Gi", "1GiB", "1 GiB", " 1 gib ", "1024m"] {
            assert_eq!(parse_bytes(text), Ok(1 << 30), "{text:?}");
        }
        assert_eq!(parse_bytes("1k"), Ok(1024));
        assert_eq!(parse_bytes("1.5k"), Ok(1536));
        assert_eq!(parse_bytes("1 GB"), Ok(1_000_000_000));
        assert_eq!(parse_bytes("100B"), Ok(100));
        assert_eq!(parse_bytes("+5"), Ok(5));
        assert_eq!(parse_bytes("0G"), Ok(0));
    }

    #[test]
    fn counts_grow_by_1000() {
        assert_eq!(parse_count("10k"), Ok(10_000));
        assert_eq!(parse_count("4M"), Ok(4_000_000));
        assert!(parse_count("4MB").is_err());
    }

    #[test]
    fn malformed_and_ambiguous_sizes_are_refused() {
        let huge = ["99999999999999999999", "99999999999999g"];
        for text in ["", "k", "-1", "1.000", "1,5G", "0.0001k", "7d"].into_iter().chain(huge) {
            assert!(parse_bytes(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn durations_take_one_unit_or_several() {
        for (text, millis) in [
            ("250ms", 250),
            ("1.5s", 1_500),
            ("1m", 60_000),
            ("1h30m", 5_400_000),
            ("1h 30min", 5_400_000),
            ("7d", 604_800_000),
            ("7D", 604_800_000),
            ("7 days", 604_800_000),
            ("1w", 604_800_000),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(millis)), "{text:?}");
        }
    }

    #[test]
    fn malformed_and_ambiguous_durations_are_refused() {
        for text in ["", "2", "s", "-1s", "1M", "1 30m", "1h30", "500us", "99999999999999999999m"] {
            assert!(parse_duration(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn bare_number_has_the_unit_of_its_flag() {
        assert_eq!(parse_millis("5"), Ok(5));
        assert_eq!(parse_millis("5s"), Ok(5_000));
        assert_eq!(parse_duration_ms("0"), Ok(0));
        assert!(parse_duration_ms("5").is_err());
        assert_eq!(parse_seconds("5"), Ok(Duration::from_secs(5)));
        assert_eq!(parse_seconds("250ms"), Ok(Duration::from_millis(250)));
    }

    #[test]
    fn every_spelling_of_one_time_gives_the_same_instant() {
        for text in [
            "@1577872800",
            "2020-01-01T10:00:00Z",
            "2020-01-01T11:00:00+01:00",
            "2020-01-01T11:00:00+0100",
            "2020-01-01 10:00:00+00:00",
            "2020-01-01t10:00:00.000z",
        ] {
            assert_eq!(parse_time_us(text), Some(Ok(1_577_872_800_000_000)), "{text:?}");
        }
        assert_eq!(parse_time_us("@1.25"), Some(Ok(1_250_000)));
        assert_eq!(parse_time_us("7d"), None);
    }

    #[test]
    fn time_without_a_zone_or_in_milliseconds_is_refused_with_the_cause() {
        for (text, cause) in [
            ("2020-01-01", "time zone"),
            ("2020-01-01T10:00:00", "time zone"),
            ("@1577872800000", "milliseconds"),
            ("@5m", "seconds since 1970"),
        ] {
            let error = parse_time_us(text).unwrap().unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
