//! Tests that `produce --producer` takes input for repeated only if the stream has its content.

use std::fmt::Write;
use std::ops::RangeInclusive;

use serde_json::Value;

use crate::harness::Cluster;
use crate::launch::{command, done, output_of};

fn numbers(range: RangeInclusive<u32>) -> String {
    range.fold(String::new(), |mut text, number| {
        writeln!(text, "{number}:{number}").unwrap();
        text
    })
}

/// Returns the new and the repeated records, or `None` if the input was refused.
fn produce(cluster: &Cluster, flags: &str, input: &str) -> Option<[u64; 2]> {
    let arguments = format!("produce {flags} --json --deadline 60s");
    let output = output_of(command(cluster, &arguments), input);
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
    if output.status.code() == Some(3) {
        assert_eq!(answer["reason"], "producer_reused", "{answer}");
        assert!(answer["message"].as_str().unwrap().contains("raise the epoch"), "{answer}");
        return None;
    }
    assert!(output.status.success(), "{output:?}");
    Some(["records", "repeated"].map(|key| answer[key].as_u64().unwrap()))
}

fn count(cluster: &Cluster, stream: &str) -> usize {
    done(cluster, &format!("consume {stream}"), "").lines().count()
}

#[test]
fn other_input_of_any_length_is_refused_and_changes_nothing() {
    let cluster = Cluster::formed(1, 1);
    let shapes = [
        ("one", "", "--batch 1000"),
        ("many", " --partitions 3", "--batch 1"),
        ("keyed", " --partitions 64", "--batch 2 --key-separator : --compression lz4"),
    ];
    for (stream, shape, flags) in shapes {
        done(&cluster, &format!("stream create {stream}{shape}"), "");
        let named = format!("{stream} {flags} --producer 7");
        let first = numbers(1..=30);
        assert_eq!(produce(&cluster, &named, &first), Some([30, 0]));

        let changed_start = first.replacen("1:1", "1:0", 1);
        for other in [changed_start, numbers(31..=60), numbers(31..=99), numbers(31..=31)] {
            assert_eq!(produce(&cluster, &named, &other), None, "{stream}: {other}");
        }

        assert_eq!(produce(&cluster, &named, &first), Some([0, 30]));
        assert_eq!(produce(&cluster, &named, ""), Some([0, 0]));
        assert_eq!(count(&cluster, stream), 30);
        assert_eq!(produce(&cluster, &format!("{named}:1"), &numbers(31..=60)), Some([30, 0]));
    }
}

#[test]
fn resend_finds_its_batches_between_those_of_others_and_appends_the_rest() {
    let cluster = Cluster::formed(1, 1);
    for (stream, kind) in [("s", "log"), ("q", "queue")] {
        done(&cluster, &format!("stream create {stream} --kind {kind} --partitions 2"), "");
        let named = format!("{stream} --batch 1 --producer 7");

        for round in 0..3 {
            let input = numbers(1..=15 * (round + 1));
            assert_eq!(produce(&cluster, &named, &input), Some([15, 15 * u64::from(round)]));
            produce(&cluster, &format!("{stream} --batch 1"), &numbers(1..=50));
        }
    }

    assert_eq!(count(&cluster, "s"), 3 * (15 + 50));
}

#[test]
fn input_that_can_no_longer_be_compared_is_refused() {
    let cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s", "");
    produce(&cluster, "s --producer 7", "monday\n");

    done(&cluster, "stream trim s --all", "");

    assert_eq!(produce(&cluster, "s --producer 7", "friday\n"), None);
}

#[test]
fn resend_with_a_key_is_not_stored_again_after_the_stream_has_grown() {
    let cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s --deadline 20s", "");
    let resend = |key: u32| produce(&cluster, &format!("s --key {key} --producer {key}"), "once\n");
    (1..=4).for_each(|key| assert_eq!(resend(key), Some([1, 0])));
    done(&cluster, "stream grow s --partitions 16 --deadline 20s", "");

    let answers: Vec<_> = (1..=4).map(resend).collect();

    assert!(answers.contains(&None), "some key has moved: {answers:?}");
    assert_eq!(count(&cluster, "s"), 4);
}
