//! Tests that the memory and the writes of `produce` and `consume` follow the records, and not the
//! partitions or what a small input expands to.

use std::fs::File;
use std::io::{Seek, Write};
use std::process::{Command, Stdio};

use crate::harness::Cluster;
use crate::launch::done;

/// Runs a command that must succeed with 400 MB of memory, and returns the size of its output.
fn within_limit(cluster: &Cluster, arguments: &str, input: impl Fn(&mut File)) -> u64 {
    let mut file = tempfile::tempfile_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    input(&mut file);
    file.rewind().unwrap();
    let mut child = Command::new("prlimit")
        .args(["--data=400000000", "--core=0", env!("CARGO_BIN_EXE_palisade")])
        .args(arguments.split(' '))
        .args(["--deadline", "60s", "--admin", &cluster.admin("v1")])
        .stdin(file)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let bytes = std::io::copy(&mut child.stdout.take().unwrap(), &mut std::io::sink()).unwrap();
    assert!(child.wait().unwrap().success(), "{arguments}");
    bytes
}

#[test]
fn blank_lines_take_no_memory() {
    let cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s", "");
    let input = |file: &mut File| file.write_all(&[&b"k:v"[..], &vec![b'\n'; 20 << 20]].concat());

    within_limit(&cluster, "produce s --key-separator :", |file| input(file).unwrap());

    assert_eq!(done(&cluster, "consume s", ""), "v\n");
}

#[test]
fn small_batches_that_expand_are_read_in_bounded_memory() {
    const RECORDS: u64 = 150;
    let cluster = Cluster::formed(1, 1);
    let record = [&vec![b'x'; 4_000_000][..], b"\n"].concat();
    for (stream, partitions) in [("one", 1), ("several", 15)] {
        done(&cluster, &format!("stream create {stream} --partitions {partitions}"), "");
        within_limit(&cluster, &format!("produce {stream} --compression zstd"), |file| {
            (0..RECORDS).for_each(|_| file.write_all(&record).unwrap());
        });

        let printed = within_limit(&cluster, &format!("consume {stream}"), |_file| {});

        assert_eq!(printed, RECORDS * record.len() as u64);
    }
}

/// There are more partitions than `produce` runs writers, and than a group stores in one write.
#[test]
fn group_commits_many_partitions_together() {
    const PARTITIONS: usize = 2500;
    let cluster = Cluster::formed(1, 1);
    done(&cluster, &format!("stream create s --partitions {PARTITIONS} --deadline 60s"), "");
    done(&cluster, "produce s --batch 1 --deadline 60s", &"x\n".repeat(2 * PARTITIONS));
    let writes = || cluster.metric("n1", "append_batches_total").unwrap();
    let before = writes();

    let runs = [(); 2].map(|()| done(&cluster, "consume s --group g --deadline 60s", ""));

    assert_eq!(runs.map(|printed| printed.lines().count()), [2 * PARTITIONS, 0]);
    assert!(writes() - before < PARTITIONS as u64 / 4, "{before}, and then {}", writes());
}
