//! Fills a real voter to the limits on streams, partitions and nodes in `docs/LIMITS.md`, under a
//! cap on memory.

use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use palisade_sidecar::Timings;
use palisade_sidecar::types::Refusal;
use palisade_sidecar_metadata::state::{Command, NODES_MAX, PARTITIONS_MAX, STREAMS_MAX};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_voter::member::MetadataRole;
use palisade_test_host::sweep::Sweep;

use crate::harness::{TIMEOUT, Voters, create, register};

/// Set in the process that has the cap.
const CAPPED: &str = "PALISADE_TEST_CAPPED";
const MEMORY_KIBIBYTES_MAX: u64 = 2 << 20;
const FILL_WAIT: Duration = Duration::from_secs(600);

/// Runs the calling test again, in a process whose allocations fail at the cap.
fn under_memory_cap(test: impl AsyncFnOnce(&MetadataRole)) {
    if std::env::var_os(CAPPED).is_some() {
        return tokio::runtime::Runtime::new().unwrap().block_on(async {
            let voters = Voters::formed_with(1, Timings::default()).await;
            tokio::time::timeout(FILL_WAIT, test(voters.voter(0))).await.unwrap();
        });
    }
    let output = std::process::Command::new("sh")
        .args(["-c", &format!(r#"ulimit -d {MEMORY_KIBIBYTES_MAX} && exec "$0" --exact "$1""#)])
        .arg(std::env::current_exe().unwrap())
        .arg(std::thread::current().name().unwrap())
        .envs([(CAPPED, "1"), ("TOKIO_WORKER_THREADS", "2")])
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
}

async fn admit_all(voter: &MetadataRole, commands: impl Iterator<Item = Command>, at_once: usize) {
    let admit = async |command| {
        let answer = voter.propose(command, FILL_WAIT).await;
        assert!(matches!(answer, Answer::Admitted { .. }), "{answer:?}");
    };
    stream::iter(commands).for_each_concurrent(at_once, admit).await;
}

async fn assert_refused(voter: &MetadataRole, command: Command, limit: &str, value: u64) {
    let answer = voter.propose(command, TIMEOUT).await;
    let expected = Refusal::LimitReached { limit: limit.to_owned(), value };
    assert!(matches!(&answer, Answer::Refused { reason, .. } if *reason == expected), "{answer:?}");
}

#[test]
fn full_cluster_refuses_one_more_partition_stream_and_node() {
    under_memory_cap(async |voter| {
        // The sample reaches only the limit on partitions.
        let is_full = Sweep::chosen() == Sweep::Full;
        let (nodes, streams) = if is_full { (NODES_MAX, STREAMS_MAX) } else { (100, 100) };
        let each = u32::try_from(PARTITIONS_MAX / streams).unwrap();
        admit_all(voter, (0..nodes).map(|it| register(&format!("n{it}"), 1)), 512).await;
        admit_all(voter, (1..streams).map(|it| create(&format!("s{it}"), each)), 512).await;

        assert_refused(voter, create("last", each + 1), "partitions", PARTITIONS_MAX).await;
        admit_all(voter, [create("last", each), register("n0", 2)].into_iter(), 1).await;
        if is_full {
            assert_refused(voter, create("more", 1), "streams", STREAMS_MAX).await;
            assert_refused(voter, register("more", 1), "nodes", NODES_MAX).await;
        }

        assert_eq!(voter.view().partition_count(), PARTITIONS_MAX);
    });
}
