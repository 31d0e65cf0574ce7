//! `palisade queue`, `palisade group` and `consume --group` against real processes.

mod full_disk;
mod workers;

use std::io::Write;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::harness::partitions::{NODES, VOTERS, change, owner, partition};
use crate::harness::program;
use crate::harness::{Cluster, with_deadline};

/// Runs a command with `--json`, and returns its exit code and its lines of output.
fn run(cluster: &Cluster, arguments: &str, input: &str) -> (i32, Vec<Value>) {
    let nodes = cluster.names().into_iter().filter(|name| name.starts_with('n'));
    let mut child = program()
        .arg("--json")
        .args(with_deadline(arguments.split(' ')))
        .env("PALISADE_ADMIN", cluster.admin("v1"))
        .env(
            "PALISADE_NODES",
            nodes.map(|name| cluster.address(&name)).collect::<Vec<_>>().join(","),
        )
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    // A command that is refused does not read its input.
    drop(child.stdin.take().unwrap().write_all(input.as_bytes()));
    let output = child.wait_with_output().unwrap();
    let lines = String::from_utf8_lossy(&output.stdout)
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    (output.status.code().unwrap(), lines)
}

fn ok(cluster: &Cluster, arguments: &str, input: &str) -> Vec<Value> {
    let (code, lines) = run(cluster, arguments, input);
    assert_eq!(code, 0, "{arguments}: {lines:?}");
    lines
}

fn assert_refused(cluster: &Cluster, arguments: &str, reason: &str) {
    let (code, lines) = run(cluster, arguments, "input\n");
    assert_eq!((code, lines[0]["reason"].as_str()), (3, Some(reason)), "{arguments}: {lines:?}");
}

fn create(cluster: &Cluster, arguments: &str) {
    change(cluster, &["v1"], &format!("stream create {arguments}").split(' ').collect::<Vec<_>>());
}

fn texts(lines: &[Value], key: &str) -> Vec<String> {
    let mut texts: Vec<_> =
        lines.iter().map(|line| line[key].as_str().unwrap().to_owned()).collect();
    texts.sort();
    texts
}

fn counts(cluster: &Cluster, queue: &str) -> Value {
    let shown = ok(cluster, &format!("queue show {queue}"), "").remove(0);
    json!([shown["ready"], shown["in_flight"], shown["delayed"], shown["dead"]])
}

#[test]
fn dead_letters_are_forwarded_and_redriven_once() {
    let cluster = Cluster::formed(1, 2);
    for kind in ["log", "queue"] {
        let [jobs, other, dead] = ["jobs", "other", "dead"].map(|name| format!("{name}-{kind}"));
        create(&cluster, &format!("{dead} --kind {kind}"));
        for queue in [&jobs, &other] {
            create(
                &cluster,
                &format!(
                    "{queue} --kind queue --partitions 3 --max-deliveries 1 --dead-letter {dead}"
                ),
            );
            ok(&cluster, &format!("produce {queue} --batch 1"), "a\nb\nc\nd\n");
            let received = ok(&cluster, &format!("queue receive {queue} --max 10"), "");
            assert_eq!(texts(&received, "record"), ["a", "b", "c", "d"]);
            ok(
                &cluster,
                &format!("queue release {queue} {}", texts(&received, "receipt").join(" ")),
                "",
            );
        }
        cluster.until("the dead letters arrive", || match kind {
            "log" => ok(&cluster, &format!("consume {dead}"), "").len() == 8,
            _ => counts(&cluster, &dead)[0] == 8,
        });
        assert_eq!(counts(&cluster, &jobs), json!([0, 0, 0, 4]));

        let redrive = || ok(&cluster, &format!("queue redrive {jobs}"), "")[0]["redriven"].clone();

        assert_eq!([redrive(), redrive()], [4, 0]);
        assert_eq!(counts(&cluster, &jobs), json!([4, 0, 0, 0]));
        let again = ok(&cluster, &format!("queue receive {jobs} --max 10"), "");
        assert_eq!(texts(&again, "record"), ["a", "b", "c", "d"]);
        assert!(again.iter().all(|line| line["deliveries"] == 1 && line["headers"] == json!([])));
        assert_eq!(ok(&cluster, &format!("queue redrive {other}"), "")[0]["redriven"], 4);
    }
}

#[test]
fn redrive_reports_trimmed_letters_once() {
    let cluster = Cluster::formed(1, 1);
    create(&cluster, "dead");
    create(&cluster, "jobs --kind queue --max-deliveries 1 --dead-letter dead");
    ok(&cluster, "produce jobs", "a\nb\nc\n");
    let received = ok(&cluster, "queue receive jobs --max 10", "");
    ok(&cluster, &format!("queue release jobs {}", texts(&received, "receipt").join(" ")), "");
    cluster.until("the dead letters arrive", || ok(&cluster, "consume dead", "").len() == 3);
    ok(&cluster, "stream trim dead --all", "");
    ok(&cluster, "produce jobs", "d\n");
    let received = ok(&cluster, "queue receive jobs", "");
    ok(&cluster, &format!("queue release jobs {}", texts(&received, "receipt")[0]), "");
    cluster.until("the dead letter arrives", || ok(&cluster, "consume dead", "").len() == 1);

    let redriven = run(&cluster, "queue redrive jobs", "");

    assert_eq!(redriven, (4, vec![json!({ "redriven": 1 })]));
    assert_eq!(counts(&cluster, "jobs"), json!([1, 0, 0, 0]));
    assert_eq!(ok(&cluster, "queue redrive jobs", "")[0]["redriven"], 0);
}

#[test]
fn redrive_tells_streams_of_the_same_name_apart() {
    let cluster = Cluster::formed(1, 1);
    let settle_all = |how: &str| {
        let receipts = texts(&ok(&cluster, "queue receive jobs --max 10", ""), "receipt");
        ok(&cluster, &format!("queue {how} jobs {}", receipts.join(" ")), "");
    };
    let reject_and_redrive = |jobs: usize, letters: usize| {
        ok(&cluster, "produce jobs", &"job\n".repeat(jobs));
        settle_all("reject");
        cluster.until("the letters arrive", || ok(&cluster, "consume dead", "").len() == letters);
        assert_eq!(ok(&cluster, "queue redrive jobs", "")[0]["redriven"], jobs);
        assert_eq!(counts(&cluster, "jobs"), json!([jobs, 0, 0, 0]));
        settle_all("ack");
    };
    create(&cluster, "dead");
    create(&cluster, "jobs --kind queue --dead-letter dead");
    reject_and_redrive(3, 3);

    ok(&cluster, "stream delete dead", "");
    create(&cluster, "dead");
    reject_and_redrive(5, 5);

    ok(&cluster, "stream delete jobs", "");
    create(&cluster, "jobs --kind queue --dead-letter dead");
    reject_and_redrive(1, 6);
}

#[test]
fn receipts_outlast_every_planned_change_of_the_epoch() {
    let mut cluster = Cluster::formed(1, 3);
    create(&cluster, "jobs --kind queue --replicas 3 --visibility 1h --max-deliveries 1");
    ok(&cluster, "produce jobs", "job\n");
    let receipt = texts(&ok(&cluster, "queue receive jobs", ""), "receipt").remove(0);
    for step in ["move", "policy", "stop", "replicas", "drain"] {
        let old = owner(&cluster, "v1", "jobs");
        let other = NODES.into_iter().find(|node| *node != old).unwrap();
        let epoch = partition(&cluster, "v1", "jobs")["epoch"].clone();

        let command = match step {
            "move" => format!("partition move jobs/0 --to {other}"),
            "policy" => "stream set jobs --policy fail-closed".to_owned(),
            "replicas" => format!("partition replicas jobs/0 --nodes {old},{other}"),
            "drain" => format!("node drain {old}"),
            _ => {
                cluster.terminate(&old);
                cluster.start(&old);
                cluster.until_serving();
                "queue show jobs".to_owned()
            }
        };
        ok(&cluster, &format!("{command} --deadline 60s"), "");

        cluster.until(step, || partition(&cluster, "v1", "jobs")["epoch"] != epoch);
        let (code, lines) =
            run(&cluster, &format!("queue extend jobs {receipt} --deadline 60s"), "");
        assert_eq!(code, 0, "{step}: {lines:?}");
    }
    ok(&cluster, &format!("queue ack jobs {receipt}"), "");
    assert_eq!(counts(&cluster, "jobs"), json!([0, 0, 0, 0]));
}

#[test]
fn work_extends_the_lock_and_settles_by_exit_code() {
    let cluster = Cluster::formed(1, 1);
    create(&cluster, "jobs --kind queue --visibility 3s --max-deliveries 2 --retry-backoff 0s");
    ok(&cluster, "produce jobs", "slow\nbad\n");
    let script = cluster.directory("n1").with_extension("sh");
    let body = r#"job=$(cat); echo "\"$job $PALISADE_DELIVERIES\""; [ "$job" = slow ] && sleep 4"#;
    std::fs::write(&script, body).unwrap();

    let missing = run(&cluster, "queue work jobs -- ./no-such-command", "").0;
    let work = format!("queue work jobs --concurrency 2 --wait 0s -- sh {}", script.display());
    let mut lines = ok(&cluster, &work, "");

    lines.sort_by_key(Value::to_string);
    assert_eq!((missing, json!(lines)), (1, json!(["bad 1", "bad 2", "slow 1"])));
    assert_eq!(counts(&cluster, "jobs"), json!([0, 0, 0, 1]));
    cluster.until("the status lists the queue", || cluster.status("v1")["queues"][0]["dead"] == 1);
    assert_eq!(cluster.metric("n1", r#"queue_dead{queue="jobs"}"#), Some(1));
}

#[test]
fn bad_input_gets_a_typed_refusal() {
    let cluster = Cluster::formed(1, 1);
    for stream in ["log", "jobs --kind queue --visibility 1h", "other --kind queue"] {
        create(&cluster, stream);
    }
    let [own, foreign] = ["jobs", "other"].map(|queue| {
        ok(&cluster, &format!("produce {queue}"), "job\n");
        texts(&ok(&cluster, &format!("queue receive {queue}"), ""), "receipt").remove(0)
    });
    ok(&cluster, "group reset g --stream log --to start", "");

    for (arguments, reason) in [
        (format!("queue ack jobs {own} nonsense"), "malformed_receipt"),
        (format!("queue ack jobs {own} {foreign}"), "foreign_receipt"),
        (format!("queue ack jobs {own}0"), "stale_receipt"),
        (format!("queue ack log {own}"), "not_a_queue"),
        (format!("queue extend jobs {own} --by 2d"), "invalid"),
    ] {
        assert_refused(&cluster, &arguments, reason);
    }
    for (arguments, reason) in [
        ("queue receive log", "not_a_queue"),
        ("produce log --delay 1s", "not_a_queue"),
        ("consume jobs", "not_a_log"),
        ("group reset g --stream jobs --to start", "not_a_log"),
        ("group reset g --stream log --to 1", "position_beyond_end"),
        ("group show nobody", "group_not_found"),
        ("consume log --group a/b", "invalid"),
        ("stream create q --kind queue --dead-letter missing", "dead_letter_missing"),
        ("stream create q --kind queue --dead-letter q", "bad_queue"),
        ("stream create q --kind queue --max-deliveries 0", "bad_queue"),
        ("stream create q --kind queue --retention-ms 1h", "bad_queue"),
        ("stream set jobs --retention-bytes 1G", "bad_queue"),
        ("stream grow log.__groups --partitions 2", "bad_queue"),
    ] {
        assert_refused(&cluster, arguments, reason);
    }
    assert_eq!(run(&cluster, "stream create q --visibility 1s", "").0, 2);
    assert_eq!(run(&cluster, "produce log.__groups", "record\n").0, 3);
    assert_eq!(counts(&cluster, "jobs"), json!([0, 1, 0, 0]));
}

#[test]
fn group_resumes_across_a_lost_majority_and_a_lost_owner() {
    let mut cluster = Cluster::formed(3, 3);
    for stream in ["s", "unused"] {
        create(&cluster, &format!("{stream} --partitions 2 --replicas 3 --policy self-elect"));
        ok(&cluster, &format!("produce {stream} --batch 3"), "1\n2\n3\n4\n5\n6\n");
    }
    let mut all = ok(&cluster, "consume s --group g --max 2", "");
    assert_eq!(ok(&cluster, "group list", "")[0][0]["lag"], 4);
    cluster.until("the status has the lag", || cluster.status("v1")["groups"][0]["lag"] == 4);
    let owner = owner(&cluster, "v1", "s.__groups");
    assert_eq!(cluster.metric(&owner, r#"group_lag{stream="s",group="g"}"#), Some(4));

    VOTERS[1..].iter().for_each(|voter| cluster.kill(voter));
    all.extend(ok(&cluster, "consume s --group g --max 1", ""));
    assert_refused(&cluster, "consume unused --group g", "no_majority");
    cluster.kill(&owner);
    all.extend(ok(&cluster, "consume s --group g --deadline 60s", ""));

    assert_eq!(texts(&all, "record"), ["1", "2", "3", "4", "5", "6"]);
    assert_eq!(ok(&cluster, "consume s --group new", "").len(), 6);
    assert_eq!(ok(&cluster, "group show g --stream s", "")[0]["lag"], 0);
}

#[test]
fn replaced_consumer_is_fenced_and_groups_end_with_their_stream() {
    let cluster = Cluster::formed(1, 1);
    create(&cluster, "s");
    ok(&cluster, "produce s", "old\n");
    assert_eq!(ok(&cluster, "consume s --group tail --from end", ""), [] as [Value; 0]);
    ok(&cluster, "produce s", "new\n");
    assert_eq!(texts(&ok(&cluster, "consume s --group tail --from end", ""), "record"), ["new"]);

    std::thread::scope(|scope| {
        let first = scope.spawn({
            let nodes = cluster.address("n1");
            move || {
                let arguments = ["consume", "s", "--group", "g", "--follow", "--nodes", &nodes];
                program().args(arguments).output().unwrap()
            }
        });
        cluster.until("it has committed", || {
            run(&cluster, "group show g", "").1[0]["partitions"][0]["position"] == 2
        });
        ok(&cluster, "group reset g --to 1", "");
        let first = first.join().unwrap();
        assert_eq!(
            (first.status.code(), &first.stdout[..]),
            (Some(3), &b"old\nnew\n"[..]),
            "{first:?}"
        );
    });

    assert_eq!(texts(&ok(&cluster, "consume s --group g", ""), "record"), ["new"]);
    ok(&cluster, "stream set s --policy fail-closed", "");
    assert_eq!(ok(&cluster, "stream show s.__groups", "")[0]["policy"], "fail-closed");
    ok(&cluster, "group delete g", "");
    assert_refused(&cluster, "group delete g --stream s", "group_not_found");
    ok(&cluster, "stream delete s", "");
    assert_eq!(ok(&cluster, "stream list", "")[0], json!([]));
}
