//! Tests that commands accept the usual notations for sizes, times and paths, and reject overlong
//! lines.

use std::io::Write;
use std::process::{Command, Stdio};

use crate::harness::Cluster;
use crate::launch::{command, done, listen_flags, output_of};

const BINARY: &str = env!("CARGO_BIN_EXE_palisade");

/// Feeds a command one line of 64 MiB. Returns whether it failed before reading all of it, and its
/// standard error.
fn is_refused_early(mut command: Command) -> (bool, String) {
    let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let written = child.stdin.take().unwrap().write_all(&vec![b'x'; 64 << 20]);
    let output = child.wait_with_output().unwrap();
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    (written.is_err() && !output.status.success(), printed)
}

#[test]
fn cluster_commands_take_sizes_and_times_with_units() {
    let cluster = Cluster::formed(1, 1);
    let sizes = "--retention-bytes 1GiB --segment-bytes 64m --retention-ms 7d";
    done(&cluster, &format!("stream create s {sizes} --deadline 1m30s"), "");
    done(&cluster, "config set owners.return 1h30m --deadline 20s", "");
    done(&cluster, "produce s --deadline 1min", "line\n");

    let stream = cluster.palisade(&["v1"], &["stream", "show", "s"]).json;
    assert_eq!(stream["retention_bytes"], 1 << 30);
    assert_eq!(stream["segment_bytes"], 64 << 20);
    assert_eq!(stream["retention_ms"], 604_800_000);
    assert_eq!(done(&cluster, "config get owners.return", ""), "5400s\n");
    for from in ["1h30m", "2020-01-01T10:00:00+01:00", "0"] {
        assert_eq!(done(&cluster, &format!("consume s --from {from}"), ""), "line\n");
    }
    assert_eq!(done(&cluster, "consume s --from 1", ""), "", "the end itself is no mistake");
    for (from, code, cause) in [
        ("1798224153", 3, "beyond the end"),
        ("@1798224153000", 2, "milliseconds"),
        ("2999-01-01T00:00:00Z", 0, "ahead"),
    ] {
        let output = output_of(command(&cluster, &format!("consume s --from {from}")), "");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(cause), "{output:?}");
    }
    let (is_early, printed) = is_refused_early(command(&cluster, "produce s"));
    assert!(is_early && printed.contains("line ends"), "{printed}");
}

#[test]
fn duration_without_a_unit_is_a_usage_error() {
    let cluster = Cluster::new(1, 1);
    for arguments in [
        "stream create s --compact --tombstone-delay 7",
        "stream create s --compact --compact-lag-min 7",
        "stream set s --compact --compact-lag-max 7",
        "stream create q --kind queue --retry-backoff 7",
        "produce q --delay 7",
        "produce s --linger 7",
        "queue receive q --wait 7",
        "queue work q --wait 7 -- true",
    ] {
        let output = output_of(command(&cluster, arguments), "");

        assert_eq!(output.status.code(), Some(2), "{arguments}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("ms, s, m"), "{output:?}");
    }
}

#[test]
fn endless_line_is_refused_before_it_is_buffered() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    for arguments in ["log append data s/0", "quickstart --input -", "node run --config /dev/stdin"]
    {
        let mut command = Command::new(BINARY);
        command.args(arguments.split(' ')).current_dir(scratch.path());

        let (is_early, printed) = is_refused_early(command);

        assert!(is_early, "{arguments}: {printed}");
    }
}

#[test]
fn log_append_refuses_utf16() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut append = Command::new(BINARY);
    append.args(["log", "append", "data", "s/0"]).current_dir(scratch.path());
    append.stdin(Stdio::piped()).stderr(Stdio::piped());

    let output = output_of(append, "t\0e\0a\0\n\0");

    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("UTF-16"), "{output:?}");
}

#[test]
fn log_commands_expand_the_home_directory_and_read_from_a_time() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let run = |arguments: &str, input| {
        let mut command = Command::new(BINARY);
        command.args(arguments.split(' ')).current_dir(scratch.path());
        command.env("HOME", scratch.path().join("home"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let output = output_of(command, input);
        assert!(output.status.success(), "{output:?}");
        output.stdout
    };

    run("log append ~/data s/0", "line\n");

    assert_eq!(run("log read home/data s/0 --from 1h", ""), b"line\n");
    assert_eq!(run("log read ~/data s/0 --from 2999-01-01T00:00:00Z", ""), b"");
    run("log append ./~/data s/0", "literal\n");
    assert_eq!(run("log read ~/data s/0", ""), b"literal\n", "existing data is not left behind");
}

#[test]
fn configuration_file_takes_the_home_directory_and_sizes_with_units() {
    let cluster = Cluster::new(1, 1);
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let text = "name = 'n1'\ndata-dir = '~/data'\n\
                scrub-bytes-per-second = '4 MiB'\nstop-within = '1m 30s'\n";
    std::fs::write(scratch.path().join("node.toml"), text).unwrap();
    let flags = format!("--sidecars {} {}", cluster.address("v1"), listen_flags(&cluster, "n1"));
    let mut command = cluster.network.command_at("n1", BINARY);
    command
        .args(["node", "run", "--allow-anonymous", "--config", "node.toml"])
        .args(flags.split(' '));
    command.current_dir(scratch.path()).env("HOME", scratch.path().join("home"));

    let mut node = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    cluster.until("the node answers", || cluster.get("n1", "/v1/node").status == 200);
    node.kill().unwrap();
    node.wait().unwrap();

    assert!(scratch.path().join("home/data").is_dir());
    assert!(!scratch.path().join("~").exists());
}
