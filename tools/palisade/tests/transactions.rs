//! `produce --transaction`, and what an operator sees and does while a transaction is open.

use std::io::Write;
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use crate::backups::{attempt, run, run_json};
use crate::harness::partitions::{owner, partition};
use crate::harness::{Cluster, program};
use crate::log_commands::scratch;

/// A running `palisade produce` whose transaction holds back a partition of `s`.
struct OpenProducer(Child);

impl OpenProducer {
    fn start(cluster: &Cluster, flags: &str, input: &str) -> OpenProducer {
        let mut command = program();
        command.args([
            "produce",
            "s",
            "--json",
            "--deadline",
            "60s",
            "--admin",
            &cluster.admin("v1"),
        ]);
        command.args(flags.split(' ')).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.as_mut().unwrap().write_all(input.as_bytes()).unwrap();
        cluster.until("the transaction holds readers back", || {
            let (code, _, errors) = attempt(cluster, "consume s --deadline 1s", "");
            code == 4 && errors.contains("an open transaction holds back")
        });
        OpenProducer(child)
    }

    /// Ends the input, and returns the exit code and the result.
    fn finish(self) -> (i32, Value) {
        let output = self.0.wait_with_output().unwrap();
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap())
    }
}

/// Starts a new producer with the id `job`. By then, the coordinator has durably recorded that the
/// last transaction has ended everywhere.
fn until_id_is_free(cluster: &Cluster) {
    cluster.until("the id is free", || attempt(cluster, "produce s --transaction job", "").0 == 0);
}

fn sorted_lines(cluster: &Cluster, stream: &str) -> Vec<String> {
    let mut lines =
        Vec::from_iter(run(cluster, &format!("consume {stream}"), "").lines().map(String::from));
    lines.sort();
    lines
}

#[test]
fn input_is_appended_whole_or_not_at_all() {
    let cluster = Cluster::formed(1, 1);
    run(&cluster, "stream create s --partitions 2", "");
    run(&cluster, "stream create jobs --kind queue", "");
    assert_eq!(run_json(&cluster, "transaction list"), json!([]));
    run(&cluster, "produce s --transaction job --batch 1", "a\nb\n");
    assert_eq!(sorted_lines(&cluster, "s"), ["a", "b"]);

    let zombie = OpenProducer::start(&cluster, "--transaction job --transaction-timeout 1h", "x\n");
    let listed = run_json(&cluster, "transaction list");
    assert_eq!(
        [&listed[0]["id"], &listed[0]["state"], &listed[0]["streams"][0]],
        ["job", "open", "s"]
    );
    cluster.until("the metric rises", || cluster.metric("n1", "held_back_seconds") > Some(0));
    assert_eq!(cluster.metric("n1", "partitions_held_back"), Some(1));
    let aborts = ["s/0", "s/1"].map(|it| attempt(&cluster, &format!("partition abort {it}"), "").0);
    assert!(
        aborts == [0, 3] || aborts == [3, 0],
        "a running transaction is left alone: {aborts:?}"
    );
    run(&cluster, "group reset late --stream s --to end", "");
    run(&cluster, "produce s --transaction job", "");
    assert_eq!(
        run_json(&cluster, "group show late")["lag"],
        2,
        "it starts at the held-back record"
    );
    let (code, result) = zombie.finish();
    assert_eq!((code, &result["reason"]), (3, &json!("producer_fenced")));

    let truncated_frame = "\u{1}\0\0\0y\u{9}\0\0\0z";
    let (code, _, errors) =
        attempt(&cluster, "produce s --transaction job --framed", truncated_frame);
    assert!(code == 1 && errors.contains("the transaction was aborted"), "{errors}");
    for refused in
        ["produce jobs --transaction job", "produce s --transaction job --transaction-timeout 2h"]
    {
        assert_eq!(attempt(&cluster, refused, "y\n").0, 3, "{refused}");
    }
    assert_eq!(sorted_lines(&cluster, "s"), ["a", "b"]);
    cluster.until("none is listed", || run_json(&cluster, "transaction list") == json!([]));
}

#[test]
fn trim_is_refused_until_the_open_transaction_has_ended() {
    let cluster = Cluster::formed(1, 1);
    run(&cluster, "stream create s", "");
    let open = OpenProducer::start(&cluster, "--transaction job", "debit\n");

    for trim in ["stream trim s --all --dry-run", "stream trim s --all --yes"] {
        let (code, _, errors) = attempt(&cluster, trim, "");

        assert!(code == 3 && errors.contains("an open transaction hides"), "{code}: {errors}");
    }
    assert_eq!(open.finish().0, 0);
    assert_eq!(sorted_lines(&cluster, "s"), ["debit"]);
    run(&cluster, "stream trim s --all --yes", "");
}

#[test]
fn backup_leaves_out_an_open_transaction_and_has_the_records_behind_it() {
    let cluster = Cluster::formed(1, 1);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create s", "");
    run(&cluster, "produce s --transaction job", "a\n");
    let open = OpenProducer::start(&cluster, "--transaction job --transaction-timeout 1h", "x\n");
    run(&cluster, "produce s", "b\n");
    run(&cluster, "produce s --transaction other", "c\n");

    run(&cluster, &format!("backup create {archive}"), "");
    assert_eq!(open.finish().0, 0);
    run(&cluster, &format!("backup create {archive}"), "");

    let other = Cluster::formed(1, 1);
    run(&other, &format!("restore {archive} --backup 1 --as earlier"), "");
    run(&other, &format!("restore {archive}"), "");
    assert_eq!(sorted_lines(&other, "earlier"), ["a", "b", "c"]);
    assert_eq!(sorted_lines(&other, "s"), ["a", "b", "c", "x"]);
    assert!(!run(&other, "stream list", "").contains("__transactions"));
}

#[test]
fn transaction_whose_end_was_lost_is_aborted_by_the_operator() {
    let mut cluster = Cluster::formed(1, 3);
    run(&cluster, "stream create s --replicas 2 --min-replicas 1", "");
    run(&cluster, "produce s", "a\n");
    let producer =
        OpenProducer::start(&cluster, "--transaction job --transaction-timeout 1h", "x\n");
    let first = owner(&cluster, "v1", "s");
    let shown = partition(&cluster, "v1", "s");
    let mut replicas = shown["replicas"].as_array().unwrap().iter().filter_map(Value::as_str);
    let second = replicas.find(|name| *name != first).unwrap().to_owned();
    cluster.until("the follower has the transaction's record", || {
        let status = cluster.get(&second, "/v1/node").json;
        let mut partitions = status["partitions"].as_array().into_iter().flatten();
        partitions.any(|it| it["name"] == "s/0" && it["watermarks"]["durable"] == 2)
    });
    cluster.kill(&second);
    assert_eq!(producer.finish().0, 0);
    // A coordinator that has not recorded the delivery of the end would send it again.
    until_id_is_free(&cluster);
    cluster.kill(&first);
    cluster.start(&second);
    cluster.until("the loss is accepted", || {
        attempt(&cluster, &format!("partition recover s --from {second} --yes"), "").0 == 0
    });
    run(&cluster, "produce s --deadline 60s", "b\n");
    cluster.until("readers are held back after the first record", || {
        let (code, output, _) = attempt(&cluster, "consume s --deadline 2s", "");
        assert_ne!(code, 0, "the transaction has ended: {output}");
        (code, &*output) == (4, "a\n")
    });

    let aborted = run_json(&cluster, "partition abort s/0");

    assert_eq!(aborted[0]["first_offset"], 1);
    assert_eq!(sorted_lines(&cluster, "s"), ["a", "b"]);
}

#[test]
fn id_of_an_unfinished_transaction_is_refused_with_the_partition_that_is_down() {
    let mut cluster = Cluster::formed(1, 3);
    run(&cluster, "stream create s --replicas 1", "");
    run(&cluster, "stream create other --replicas 3", "");
    let producer =
        OpenProducer::start(&cluster, "--transaction job --transaction-timeout 1h", "x\n");
    let began = run_json(&cluster, "transaction list")[0]["began_us"].clone();
    let down = owner(&cluster, "v1", "s");
    cluster.kill(&down);

    cluster.until("the refusal names the partition", || {
        let (code, _, errors) =
            attempt(&cluster, "produce other --transaction job --deadline 8s", "");
        code == 3 && errors.contains("has not reached s/0")
    });

    let listed = &run_json(&cluster, "transaction list")[0];
    assert_eq!((&listed["state"], &listed["began_us"]), (&json!("aborting"), &began));
    cluster.start(&down);
    assert_eq!(producer.finish().0, 3);
    until_id_is_free(&cluster);
}
