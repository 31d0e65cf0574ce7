//! Tests the offline log commands as scripts use them: input and output bytes, exit codes and
//! refusals.

mod hidden;
mod kept;
mod unflushed;

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::harness::TIMEOUT;
use crate::harness::program;

pub(crate) fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

pub(crate) fn palisade(arguments: &[&str], input: &[u8]) -> Output {
    let mut child = program()
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_vec();
    // A command that refuses at once does not read its input, so a broken pipe is expected.
    let feeding = std::thread::spawn(move || drop(stdin.write_all(&input)));
    let output = child.wait_with_output().unwrap();
    feeding.join().unwrap();
    output
}

fn append(directory: &Path, input: &[u8]) -> Output {
    palisade(&["log", "append", directory.to_str().unwrap(), "s/0"], input)
}

fn read(directory: &Path, more: &[&str]) -> Output {
    let directory = directory.to_str().unwrap();
    palisade(&[&["log", "read", directory, "s/0"], more].concat(), b"")
}

#[test]
fn lines_round_trip_byte_for_byte() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    let input = b"one\n\n\xff\xfe not text\n\ttwo \r\n".as_slice();

    let first = append(&directory, input);
    let second = append(&directory, b"three\n");

    assert_eq!(first.status.code(), Some(0), "{first:?}");
    assert_eq!(second.status.code(), Some(0), "{second:?}");
    let output = read(&directory, &[]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(output.stdout, [input, b"three\n"].concat());
    assert_eq!(read(&directory, &["--from", "4"]).stdout, b"three\n");
    assert_eq!(read(&directory, &["--from", "1", "--limit", "1"]).stdout, b"\n");
    assert_eq!(read(&directory, &["--from", "5"]).stdout, b"");
    let binary = read(&directory, &["--from", "2", "--limit", "1", "--json"]).stdout;
    let binary: serde_json::Value = serde_json::from_slice(&binary).unwrap();
    assert_eq!(binary["record_bytes"][0], 0xff, "{binary}");
}

/// A user who types or pipes a live feed into a log ends the command with a signal.
#[test]
fn interrupted_append_keeps_and_reports_the_lines_it_read() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    let mut appending = program()
        .args(["log", "append", directory.to_str().unwrap(), "s/0"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = appending.stdin.take().unwrap();
    stdin.write_all(b"one\nand two\n").unwrap();
    let started = Instant::now();
    while !holds(&directory, b"and two") {
        assert!(started.elapsed() < TIMEOUT, "an unfinished batch waits for more input");
        std::thread::sleep(Duration::from_millis(20));
    }

    kill_process(Pid::from_child(&appending), Signal::INT).unwrap();
    let output = appending.wait_with_output().unwrap();

    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(text.contains("2 records, offsets 0 to 2"), "{text}");
    assert_eq!(read(&directory, &[]).stdout, b"one\nand two\n");
    drop(stdin);
}

/// Returns whether `wanted` occurs near the start of any segment.
fn holds(directory: &Path, wanted: &[u8]) -> bool {
    segments(directory).iter().any(|path| {
        let mut start = Vec::new();
        let read = File::open(path).and_then(|file| file.take(64 << 10).read_to_end(&mut start));
        read.is_ok() && start.windows(wanted.len()).any(|found| found == wanted)
    })
}

/// The longest record gets a batch of its own. A longer line ends the command, after all earlier
/// lines are appended.
#[test]
fn line_that_is_too_long_is_named_and_those_before_it_are_kept() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    let long = "x".repeat(4_000_000);
    let short = "a line\n".repeat(30_000);

    let fits = append(&directory, format!("{short}{long}\n{short}").as_bytes());
    let refused = append(&directory, format!("{short}{long}{long}\n{short}").as_bytes());

    assert_eq!(fits.status.code(), Some(0), "{fits:?}");
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    let text = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(text.contains("the line for offset 90001,"), "{text}");
    assert_eq!(read(&directory, &["--from", "90000"]).stdout, b"a line\n");
    assert_eq!(read(&directory, &["--from", "90001"]).stdout, b"");
}

#[test]
fn reading_outside_the_log_says_where_it_ends() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    append(&directory, b"one\n");

    let beyond = read(&directory, &["--from", "2"]);
    let unknown = palisade(&["log", "read", directory.to_str().unwrap(), "other/0"], b"");

    assert_eq!(beyond.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&beyond.stderr).contains("ends at offset 1"), "{beyond:?}");
    assert_eq!(unknown.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&unknown.stderr).contains("other/0"), "{unknown:?}");
}

#[test]
fn flipped_byte_is_named_with_its_file_and_the_rest_stays_readable() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    let lines: String = (0..20_000).map(|number| format!("record {number}\n")).collect();
    append(&directory, lines.as_bytes());
    let segment = largest_segment(&directory);
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[9000] ^= 0x40;
    std::fs::write(&segment, bytes).unwrap();

    let verified = palisade(&["log", "verify", directory.to_str().unwrap()], b"");

    assert_eq!(verified.status.code(), Some(1), "{verified:?}");
    let report = String::from_utf8_lossy(&verified.stdout).into_owned();
    let name = segment.file_name().unwrap().to_str().unwrap();
    assert!(report.contains(name) && report.contains("DAMAGE"), "{report}");
    let verified = json_of(&["log", "verify", "--json", directory.to_str().unwrap()], 1);
    let fault = &verified["partitions"][0]["faults"][0];
    assert_eq!(fault["path"], segment.to_str().unwrap());
    let place = |key: &str| fault[key].as_u64().unwrap();
    assert!(place("position") <= 9000 && 9000 < place("position_end"), "{fault}");
    let whole = read(&directory, &[]);
    assert_eq!(whole.status.code(), Some(1), "{:?}", whole.stderr);
    assert!(String::from_utf8_lossy(&whole.stderr).contains(name));
    let tail = read(&directory, &["--from", "19999"]);
    assert_eq!(tail.stdout, b"record 19999\n", "{:?}", String::from_utf8_lossy(&tail.stderr));
}

#[test]
fn path_that_is_not_a_data_directory_is_refused() {
    let scratch = scratch();
    let file = scratch.path().join("file");
    std::fs::write(&file, b"x").unwrap();

    let of_file = append(&file, b"one\n");
    let of_nothing = palisade(&["log", "verify", scratch.path().to_str().unwrap()], b"");
    let bad_name =
        palisade(&["log", "append", scratch.path().join("d").to_str().unwrap(), "../s"], b"");

    assert_eq!(of_file.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&of_file.stderr).contains("not a directory"), "{of_file:?}");
    assert_eq!(of_nothing.status.code(), Some(1));
    let text = String::from_utf8_lossy(&of_nothing.stderr).into_owned();
    assert!(text.contains("not a data directory"), "{text}");
    assert_eq!(bad_name.status.code(), Some(2));
    assert!(!scratch.path().join("d").exists());
}

#[test]
fn directory_in_use_is_refused_with_its_own_exit_code() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    append(&directory, b"one\n");
    let engine = palisade_engine::Engine::builder(&directory)
        .shards(1)
        .io(palisade_engine::IoChoice::Auto)
        .open()
        .unwrap();

    let path = directory.to_str().unwrap();
    let commands: [&[&str]; 5] = [
        &["append", path, "s/0"],
        &["read", path, "s/0"],
        &["show", path],
        &["verify", path],
        &["repair", path],
    ];
    for command in commands {
        let refused = palisade(&[&["log"], command].concat(), b"two\n");
        assert_eq!(refused.status.code(), Some(3), "{command:?}: {refused:?}");
        assert!(String::from_utf8_lossy(&refused.stderr).contains("in use"), "{refused:?}");
    }
    drop(engine);
}

#[test]
fn partition_that_lost_its_files_keeps_its_name_until_it_is_deleted() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    let kept = scratch.path().join("kept");
    append(&directory, b"one\n");
    let partition = largest_segment(&directory).parent().unwrap().to_owned();
    let log = |more: &[&str]| {
        let arguments = [&["log", more[0], directory.to_str().unwrap()], &more[1..]].concat();
        palisade(&arguments, b"").status.code()
    };
    std::fs::rename(&partition, &kept).unwrap();

    let refused = append(&directory, b"two\n");

    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    let text = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(text.contains(partition.to_str().unwrap()), "{text}");
    assert_eq!(log(&["verify"]), Some(1));
    std::fs::rename(&kept, &partition).unwrap();
    assert_eq!(read(&directory, &[]).stdout, b"one\n");

    std::fs::write(partition.join("checkpoint"), "foreign").unwrap();
    assert_eq!(log(&["delete", "s/0"]), Some(3), "the files of an offline partition are kept");
    std::fs::rename(&partition, &kept).unwrap();
    assert_eq!(log(&["delete", "s/1"]), Some(1));
    assert_eq!(log(&["delete", "s/0"]), Some(0));
    assert_eq!(log(&["verify"]), Some(0));
    append(&directory, b"three\n");
    assert_eq!(read(&directory, &[]).stdout, b"three\n");
}

#[test]
fn wrong_usage_exits_with_two() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    append(&directory, b"one\n");
    let path = directory.to_str().unwrap();
    let wrong: [&[&str]; 6] = [
        &["append"],
        &["append", path, "no name"],
        &["read", path, "s"],
        &["show", path, "s/x"],
        &["verify", path, "/0"],
        // Recovery always covers a whole directory.
        &["repair", path, "s/0"],
    ];
    for command in wrong {
        let output = palisade(&[&["log"], command].concat(), b"");
        assert_eq!(output.status.code(), Some(2), "{command:?}: {output:?}");
    }
}

/// Creates a crash image by copying the files of a running engine.
fn killed(directory: &Path, copy: &Path, records: u32) {
    let engine = palisade_engine::Engine::builder(directory)
        .shards(1)
        .io(palisade_engine::IoChoice::Auto)
        .open()
        .unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let partition = engine.open_partition(&"s/0".parse().unwrap()).await.unwrap();
        for number in 0..records {
            let mut batch = palisade_engine::RecordBatch::builder();
            batch.push(format!("record {number}").as_bytes()).unwrap();
            partition
                .append(batch.finish(), palisade_engine::AppendOptions::default())
                .await
                .unwrap();
        }
    });
    let copied = Command::new("cp").arg("-r").args([directory, copy]).status().unwrap();
    assert!(copied.success());
}

#[test]
fn repair_does_what_recovery_does_and_says_what_is_lost() {
    let scratch = scratch();
    let whole = scratch.path().join("whole");
    let damaged = scratch.path().join("damaged");
    killed(&scratch.path().join("d"), &whole, 5);
    assert!(Command::new("cp").arg("-r").args([&whole, &damaged]).status().unwrap().success());
    let segment = largest_segment(&damaged);
    let mut bytes = std::fs::read(&segment).unwrap();
    // This is inside the record of the third of five groups. Each group is one block.
    let position = 4096 * 3 + 180;
    bytes[position] ^= 1;
    std::fs::write(&segment, bytes).unwrap();

    let of_whole = json_of(&["log", "repair", "--json", whole.to_str().unwrap()], 0);
    let of_damaged = json_of(&["log", "repair", "--json", damaged.to_str().unwrap()], 0);

    let partition = &of_whole["partitions"][0];
    assert_eq!((&partition["partition"], &partition["log_end"]), (&"s/0".into(), &5.into()));
    assert!(partition["recovery"]["walked_bytes"].as_u64().unwrap() > 0, "{of_whole}");
    assert_eq!(partition["recovery"]["lost"], serde_json::json!([]));
    let lost = &of_damaged["partitions"][0]["recovery"]["lost"][0];
    assert_eq!(lost["path"], segment.to_str().unwrap(), "{of_damaged}");
    let place = |key: &str| usize::try_from(lost[key].as_u64().unwrap()).unwrap();
    assert!(place("position") <= position && position < place("position_end"), "{lost}");
    assert_eq!(place("offset_end"), place("offset") + 1);
    // The intact records are still there, and a second repair has nothing to do.
    assert_eq!(read(&whole, &["--from", "4"]).stdout, b"record 4\n");
    assert_eq!(read(&damaged, &["--from", "4"]).stdout, b"record 4\n");
    let again = json_of(&["log", "repair", "--json", damaged.to_str().unwrap()], 0);
    assert_eq!(again["partitions"][0]["recovery"], serde_json::Value::Null);
    let words = palisade(&["log", "repair", whole.to_str().unwrap()], b"");
    assert!(String::from_utf8_lossy(&words.stdout).contains("s/0: ends at offset 5"), "{words:?}");
}

/// After a failed write, the user has to read the log to learn what it holds. The failure is
/// injected with a file size limit that is large enough for the table, but not for the record.
/// With several batches, a background write could fail first, and leave no outcome unknown.
#[test]
fn append_with_an_unknown_outcome_exits_with_four() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    append(&directory, b"one\n");
    let script = format!(
        "trap '' XFSZ; ulimit -f 600; exec {} log append {} s/0",
        env!("CARGO_BIN_EXE_palisade"),
        directory.display()
    );
    let input = scratch.path().join("input");
    std::fs::write(&input, "x".repeat(700_000)).unwrap();

    let unknown = Command::new("sh")
        .args(["-c", &script])
        .stdin(std::fs::File::open(&input).unwrap())
        .output()
        .unwrap();

    assert_eq!(unknown.status.code(), Some(4), "{unknown:?}");
    let text = String::from_utf8_lossy(&unknown.stderr).into_owned();
    assert!(text.contains("read the log from offset 1 "), "{text}");
    assert_eq!(read(&directory, &[]).stdout, b"one\n");
}

/// A short log produces no output until the final flush.
#[test]
fn read_that_cannot_write_its_output_fails() {
    let scratch = scratch();
    let directory = scratch.path().join("d");
    append(&directory, b"one\n");
    let full = || std::fs::File::options().write(true).open("/dev/full").unwrap();

    for command in [["log", "read"], ["log", "verify"]] {
        let mut palisade = program();
        palisade.args(command).arg(&directory).arg("s/0");
        let output = palisade.stdout(full()).stderr(Stdio::piped()).output().unwrap();

        assert_eq!(output.status.code(), Some(1), "{command:?}: {output:?}");
    }
}

/// A file system of a few megabytes, unmounted when dropped.
struct Small<'a>(&'a Path);

impl<'a> Small<'a> {
    fn mount(at: &'a Path) -> Option<Small<'a>> {
        std::fs::create_dir(at).unwrap();
        let options = ["-t", "tmpfs", "-o", "size=6m", "small"];
        let mounted = Command::new("mount").args(options).arg(at).output();
        let mounted = mounted.is_ok_and(|output| output.status.success());
        if !mounted {
            palisade_test_host::skipped("a mount needs root");
        }
        mounted.then_some(Small(at))
    }
}

impl Drop for Small<'_> {
    fn drop(&mut self) {
        drop(Command::new("umount").arg(self.0).output());
    }
}

#[test]
fn append_to_a_full_disk_is_refused_with_path_and_what_to_do() {
    let scratch = scratch();
    let at = scratch.path().join("small");
    let Some(_small) = Small::mount(&at) else { return };
    let directory = at.join("d");
    let line = format!("{}\n", "x".repeat(1_000));

    let refused = append(&directory, line.repeat(8_000).as_bytes());

    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    let text = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(text.contains("is full") && text.contains(directory.to_str().unwrap()), "{text}");
    // All records before the offset in the message are there.
    let kept = read(&directory, &[]).stdout.len() / line.len();
    assert!(kept > 0 && text.contains(&format!("appending at offset {kept},")), "{kept}: {text}");

    let remount = ["-o", "remount,ro"];
    assert!(Command::new("mount").args(remount).arg(&at).status().unwrap().success());
    let refused = append(&directory, b"one\n");

    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    let text = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(text.contains("writable"), "{text}");
}

fn json_of(arguments: &[&str], code: i32) -> serde_json::Value {
    let output = palisade(arguments, b"");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn largest_segment(directory: &Path) -> PathBuf {
    // A preallocated segment is all zeros, so pick the one with the most other bytes.
    segments(directory)
        .into_iter()
        .max_by_key(|path| std::fs::read(path).unwrap().iter().filter(|byte| **byte != 0).count())
        .unwrap()
}

/// Lists all segments below a directory, which may be in use.
pub(crate) fn segments(directory: &Path) -> Vec<PathBuf> {
    let mut waiting = vec![directory.to_owned()];
    let mut segments = Vec::new();
    while let Some(directory) = waiting.pop() {
        let Ok(entries) = std::fs::read_dir(directory) else { continue };
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.is_dir() {
                waiting.push(path);
            } else if path.extension().is_some_and(|extension| extension == "segment") {
                segments.push(path);
            }
        }
    }
    segments
}
