//! Tests that `consume` reads to the true end or fails, and that it skips nothing after a recovery
//! or in a grown stream.

use std::fs::File;
use std::path::PathBuf;
use std::process::Child;
use std::time::Duration;

use palisade_sidecar::client::{
    ClientError, CommitOrder, DataClient, DataClientConfig, DataError, GroupClient, StoredOffset,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::harness::partitions::{NODES, create, owner, partition};
use crate::harness::{Cluster, TIMEOUT};
use crate::launch::{command, done, output_of};

fn run(cluster: &Cluster, arguments: &str, input: &str) -> String {
    done(cluster, &format!("{arguments} --deadline 60s"), input)
}

fn change(cluster: &Cluster, arguments: &str) {
    crate::harness::partitions::change(cluster, &["v1"], &Vec::from_iter(arguments.split(' ')));
}

fn lag(cluster: &Cluster, group: &str) -> Value {
    let shown = run(cluster, &format!("group show {group} --stream s --json"), "");
    serde_json::from_str::<Value>(&shown).unwrap()["lag"].clone()
}

/// A running `consume --follow`. Dropping it kills it.
struct Follower(Child, PathBuf);

impl Follower {
    fn start(cluster: &Cluster) -> Follower {
        let path = cluster.directory("n1").with_extension("followed");
        let mut command = command(cluster, "consume s --follow --deadline 60s");
        Follower(command.stdout(File::create(&path).unwrap()).spawn().unwrap(), path)
    }

    fn until_printed(&self, cluster: &Cluster, text: &str) {
        cluster.until(text, || std::fs::read_to_string(&self.1).unwrap() == text);
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

/// Once the owner reaches neither a follower nor a voter, it cannot know that it has no successor.
#[test]
fn end_of_a_log_needs_the_followers_or_the_voters_unless_the_read_is_stale() {
    let mut cluster = Cluster::formed(1, 3);
    create(&cluster, "s", 1, "serve-settled");
    run(&cluster, "produce s", "a\nb\n");
    let alone = owner(&cluster, "v1", "s");
    let address = cluster.address(&alone);
    let consume = format!("consume s --partition 0 --nodes {address}");

    NODES.into_iter().filter(|node| *node != alone).for_each(|node| cluster.kill(node));
    assert_eq!(run(&cluster, &consume, ""), "a\nb\n");

    cluster.kill("v1");
    for from in ["start", "end"] {
        let unsure = command(&cluster, &format!("{consume} --from {from} --deadline 2s"));
        assert_eq!(output_of(unsure, "").status.code(), Some(3));
    }
    let config = DataClientConfig::new(vec![address]);
    let client = DataClient::new(DataClientConfig { deadline: Duration::from_secs(2), ..config });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    assert!(runtime.block_on(client.read("s", 0, 0, 1 << 20, Duration::ZERO)).is_err());
    assert_eq!(run(&cluster, &format!("{consume} --stale"), ""), "a\nb\n");
}

#[test]
fn first_read_after_a_crash_of_all_nodes_is_complete() {
    let mut cluster = Cluster::formed(1, 3);
    create(&cluster, "s", 12, "serve-settled");
    run(&cluster, "produce s --batch 5", &"record\n".repeat(600));

    cluster.names().iter().for_each(|name| cluster.kill(name));
    cluster.start_all();

    assert_eq!(run(&cluster, "consume s", "").lines().count(), 600);
}

#[test]
fn group_counts_and_reads_new_partitions_from_their_start() {
    let cluster = Cluster::formed(1, 1);
    change(&cluster, "stream create s --partitions 2");
    run(&cluster, "produce s --partition 1", "old\n");
    run(&cluster, "consume s --group g --from end --partition 0", "");

    change(&cluster, "stream grow s --partitions 3");
    run(&cluster, "produce s --partition 2", "new\n");

    assert_eq!(lag(&cluster, "g"), 1);
    cluster.until("the status has the lag", || cluster.status("v1")["groups"][0]["lag"] == 1);
    assert_eq!(run(&cluster, "consume s --group g --from end", ""), "new\n");
    assert_eq!(run(&cluster, "consume s --group later --from end", ""), "");
}

#[test]
fn group_that_has_missed_trimmed_records_exits_with_4_once() {
    let cluster = Cluster::formed(1, 1);
    change(&cluster, "stream create s");
    run(&cluster, "produce s", "a\nb\nc\n");
    run(&cluster, "consume s --group g --max 1", "");
    run(&cluster, "stream trim s --all", "");

    let missed = output_of(command(&cluster, "consume s --group g --deadline 60s"), "");

    assert_eq!(missed.status.code(), Some(4), "{missed:?}");
    assert!(String::from_utf8_lossy(&missed.stderr).contains("trimmed"), "{missed:?}");
    assert_eq!(run(&cluster, "consume s --group g", ""), "");
    assert_eq!(run(&cluster, "consume s --group new", ""), "");
}

#[test]
fn group_notices_a_trim_in_a_partition_from_which_it_has_read_nothing() {
    let cluster = Cluster::formed(1, 1);
    change(&cluster, "stream create s --partitions 3");
    run(&cluster, "consume s --group early", "");
    for partition in 0..3 {
        run(&cluster, &format!("produce s --partition {partition}"), "a\n");
    }
    run(&cluster, "consume s --group brief --max 1", "");
    run(&cluster, "stream trim s --all", "");

    for (group, partitions) in [("early", 3), ("brief", 2)] {
        let arguments = format!("consume s --group {group} --deadline 60s");
        let missed = output_of(command(&cluster, &arguments), "");

        let warnings = String::from_utf8_lossy(&missed.stderr).matches("trimmed").count();
        assert_eq!((missed.status.code(), warnings), (Some(4), partitions), "{missed:?}");
    }
}

#[test]
fn late_commit_does_not_move_a_group_back() {
    let cluster = Cluster::formed(1, 1);
    change(&cluster, "stream create s");
    let config = DataClientConfig::new(vec![cluster.address("n1")]);
    let groups =
        GroupClient::new(DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config }), "s");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

    for number in [15, 12] {
        let ordered = groups.clone().in_order(CommitOrder::new(1, 1, number));
        let offsets = vec![(0, Some(StoredOffset::new(number, Vec::new())))];
        runtime.block_on(ordered.store("g", offsets)).unwrap();
    }

    assert_eq!(runtime.block_on(groups.load("g")).unwrap()[&0].offset, 15);
}

/// The only replica loses its disk twice. Each time, the new log outgrows the consumers' offsets
/// before they look at it.
#[test]
fn consumers_go_back_to_the_point_of_each_loss() {
    let mut cluster = Cluster::formed(1, 2);
    change(&cluster, "stream create s --replicas 1");
    run(&cluster, "produce s", "a\n");
    run(&cluster, "consume s --group idle", "");
    run(&cluster, "consume s --group g", "");
    let lost = owner(&cluster, "v1", "s");
    let safe = if lost == "n1" { "n2" } else { "n1" };
    change(&cluster, &format!("partition replicas s.__groups/0 --nodes {safe}"));
    cluster.until("the positions have moved", || {
        crate::harness::partitions::owned(&cluster, safe, "s.__groups").is_string()
            && partition(&cluster, "v1", "s.__groups")["replicas"] == serde_json::json!([safe])
    });
    let config = DataClientConfig::new(vec![cluster.address(safe)]);
    let client = DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let session = |id| GroupClient::new(client.clone(), "s").in_session(id);
    let store = |id, offset| {
        let offsets = vec![(0, Some(StoredOffset::new(offset, Vec::new())))];
        runtime.block_on(session(id).store("brokered", offsets))
    };
    store(1, 1).unwrap();
    let follower = Follower::start(&cluster);
    let mut printed = "a\n".to_owned();
    follower.until_printed(&cluster, &printed);

    for (losses, records) in [(1, "b\nc\n"), (2, "d\ne\nf\n")] {
        follower.signal(Signal::STOP);
        cluster.kill(&lost);
        std::fs::remove_dir_all(cluster.directory(&lost)).unwrap();
        cluster.start(&lost);
        cluster.until("the node is back", || {
            cluster.get(&lost, "/v1/node").json["lease"]["is_usable"] == true
        });
        cluster.until("the loss is accepted", || {
            let shown = partition(&cluster, "v1", "s");
            let epoch = shown["epoch"].as_str().unwrap();
            let recover =
                ["partition", "recover", "s/0", "--from", &lost, "--expected-epoch", epoch];
            shown["loss_generation"] == losses || cluster.palisade(&["v1"], &recover).code == 0
        });
        run(&cluster, "produce s", records);
        follower.signal(Signal::CONT);

        assert_eq!(lag(&cluster, "g"), records.lines().count());
        assert_eq!(run(&cluster, "consume s --group g", ""), records);
        printed += records;
        follower.until_printed(&cluster, &printed);
    }

    assert_eq!(run(&cluster, "consume s --group idle", ""), "d\ne\nf\n");
    assert_eq!(runtime.block_on(session(2).load("brokered")).unwrap()[&0].offset, 0);
    let unaware = store(1, 3);
    assert!(
        matches!(unaware, Err(ClientError::Data(DataError::GroupFenced { .. }))),
        "{unaware:?}"
    );
    store(2, 1).unwrap();
}
