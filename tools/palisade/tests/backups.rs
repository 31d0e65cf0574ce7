//! Backups, restores and the commands that keep records from being deleted by mistake.

use std::fs;

use palisade_sidecar::client::{
    AppendOptions, DataClient, DataClientConfig, ProducerClient, RecordBatch,
};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::partitions::{owner, partition};
use crate::log_commands::{palisade, scratch};

/// Runs a command, and returns its exit code, its output and its errors.
pub(crate) fn attempt(cluster: &Cluster, command: &str, input: &str) -> (i32, String, String) {
    let admin = cluster.admin("v1");
    let mut arguments: Vec<_> = command.split(' ').collect();
    if !command.starts_with("backup prune") {
        arguments.extend(["--admin", &admin]);
    }
    if !command.contains("--deadline") {
        arguments.extend(["--deadline", "30s"]);
    }
    let output = palisade(&arguments, input.as_bytes());
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

pub(crate) fn run(cluster: &Cluster, command: &str, input: &str) -> String {
    let (code, output, errors) = attempt(cluster, command, input);
    assert_eq!(code, 0, "{command}: {output}{errors}");
    output
}

pub(crate) fn run_json(cluster: &Cluster, command: &str) -> Value {
    serde_json::from_str(&run(cluster, &format!("{command} --json"), "")).unwrap()
}

pub(crate) fn until_found(cluster: &Cluster, text: &str) {
    cluster.until(&format!("doctor finds {text}"), || {
        attempt(cluster, "doctor --json", "").1.contains(text)
    });
}

#[test]
fn half_restored_stream_refuses_clients_and_keeps_its_only_copy() {
    let cluster = Cluster::formed(1, 1);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create other", "");
    run(&cluster, "stream create s", "");
    run(&cluster, "produce s", "a\nb\n");
    let original = run(&cluster, "consume s --json", "");
    run(&cluster, &format!("backup create {archive}"), "");
    assert!(cluster.metric("v1", "backup_age_seconds").is_some());
    assert!(attempt(&cluster, "stream delete s", "").2.contains("deletes all records"));
    let object =
        fs::read_dir(scratch.path().join("batches")).unwrap().next().unwrap().unwrap().path();
    let intact = fs::read(&object).unwrap();
    let restore = format!("restore {archive} --stream s");

    fs::write(&object, vec![0; intact.len()]).unwrap();
    assert_eq!(attempt(&cluster, &restore, "").0, 1);
    fs::write(&object, intact).unwrap();

    for client in ["consume s --deadline 2s", "produce s --deadline 2s"] {
        let (code, _, errors) = attempt(&cluster, client, "c\n");
        assert!(code != 0 && errors.contains("being restored"), "{client}: {errors}");
    }
    for change in ["--retention-ms 1s", "--compact", "--policy fail-closed"] {
        let (code, _, errors) = attempt(&cluster, &format!("stream set s {change}"), "");
        assert!(code == 3 && errors.contains("being restored"), "{change}: {errors}");
    }
    let (code, output, _) = attempt(&cluster, &format!("backup create {archive}"), "");
    assert!(code == 1 && output.contains("s is not included"), "{output}");
    run(&cluster, &format!("backup prune {archive} --keep 1"), "");
    run(&cluster, &restore, "");
    let times = |text: &str| {
        let records = text.lines().map(|it| serde_json::from_str::<Value>(it).unwrap());
        Vec::from_iter(records.map(|it| json!([it["record"], it["time_us"].as_u64().unwrap()])))
    };
    assert_eq!(times(&run(&cluster, "consume s --json", "")), times(&original));
}

#[test]
fn dead_job_stays_dead_through_restores_until_it_is_redriven() {
    let cluster = Cluster::formed(1, 1);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create q --kind queue", "");
    run(&cluster, "produce q", "held\nrejected\nready\n");
    run(&cluster, "queue receive q --wait 20s", "");
    let job = run_json(&cluster, "queue receive q --wait 20s");
    run(&cluster, &format!("queue reject q {}", job["receipt"].as_str().unwrap()), "");
    let copy = |from: &str, to: &str| {
        run(&cluster, &format!("backup create {archive}"), "");
        run(&cluster, &format!("restore {archive} --stream {from} --as {to}"), "");
        let counts = run_json(&cluster, &format!("queue show {to}"));
        json!([counts["ready"], counts["dead"]])
    };

    assert_eq!([copy("q", "second"), copy("second", "third")], [json!([2, 1]), json!([2, 1])]);

    run(&cluster, "queue redrive third", "");
    assert_eq!(copy("third", "fourth"), json!([3, 0]));
}

/// The damage is in the last object of a larger stream, so the queue is usually full by then.
#[test]
fn restore_of_a_queue_continues_behind_a_crowd_of_producers() {
    const PRODUCERS: u64 = 2_100;
    let cluster = Cluster::formed(1, 1);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create q --kind queue", "");
    run(&cluster, "produce q --batch 1", "a\nb\nc\n");
    run(&cluster, "stream create s", "");
    for records in [format!("{}\n", "x".repeat(100_000)).repeat(50), "last\n".to_owned()] {
        run(&cluster, "produce s", &records);
        run(&cluster, &format!("backup create {archive}"), "");
    }
    let files = fs::read_dir(scratch.path().join("batches")).unwrap();
    let mut objects = files.map(|file| file.unwrap().path());
    let object = objects.find(|path| fs::read(path).unwrap().ends_with(b"last")).unwrap();
    let intact = fs::read(&object).unwrap();
    let other = Cluster::formed(1, 1);
    fs::write(&object, vec![0; intact.len()]).unwrap();
    assert_eq!(attempt(&other, &format!("restore {archive}"), "").0, 1);
    fs::write(&object, intact).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let client = DataClient::new(DataClientConfig::new(vec![other.address("n1")]));
        let produce = async || {
            let mut job = RecordBatch::builder();
            job.push(b"new").unwrap();
            let mut producer = ProducerClient::new(client.clone(), "q", 0);
            producer.append(job.finish(), AppendOptions::default()).await.unwrap();
        };
        for _ in 0..PRODUCERS / 50 {
            futures_util::future::join_all((0..50).map(|_| produce())).await;
        }
    });

    run(&other, &format!("restore {archive}"), "");

    assert_eq!(run_json(&other, "queue show q")["ready"], PRODUCERS + 3);
}

#[test]
fn backup_saves_what_it_can_and_fits_one_host() {
    let mut cluster = Cluster::formed(1, 3);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create orders --replicas 3 --policy self-elect", "");
    run(&cluster, "stream create scratch --replicas 1", "");
    run(&cluster, "produce orders", "a\n");
    cluster.kill(&owner(&cluster, "v1", "scratch"));
    run(&cluster, "produce orders", "b\n");

    let (code, output, _) =
        attempt(&cluster, &format!("backup create {archive} --deadline 5s --json"), "");

    let saved: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(
        (code, &saved["streams"], &saved["omitted"]),
        (1, &json!(["orders"]), &json!(["scratch"]))
    );
    assert_eq!(cluster.metric("v1", "backup_age_seconds"), None);
    let mut small = Cluster::new(1, 3);
    ["n1", "n2", "n3"].iter().for_each(|node| small.add_flag(node, "--host", "spare"));
    small.start_all();
    small.until_held();
    small.until_serving();
    assert_eq!(attempt(&small, &format!("restore {archive} --replicas 3"), "").0, 3);
    assert!(run(&small, &format!("restore {archive} --dry-run"), "").contains("--replicas 1"));
    assert_eq!(run_json(&small, "stream list"), json!([]));
    run(&small, &format!("restore {archive}"), "");
    assert_eq!(run(&small, "consume orders", ""), "a\nb\n");
}

#[test]
fn restored_metadata_deletes_nothing_and_adopts_a_newer_stream() {
    let mut cluster = Cluster::formed(1, 3);
    let scratch = scratch();
    let snapshot = scratch.path().join("snapshot").display().to_string();
    run(&cluster, "stream create limited --replicas 1 --retention-ms 7d", "");
    run(&cluster, &format!("snapshot save {snapshot}"), "");
    run(&cluster, "stream grow limited --partitions 2", "");
    run(&cluster, "produce limited --partition 1", "c\n");
    run(&cluster, "stream create late --replicas 3", "");
    run(&cluster, "produce late", "a\nb\n");
    run(&cluster, "stream create narrow --replicas 1", "");
    run(&cluster, "produce narrow", "d\n");
    let archive = scratch.path().join("archive");
    run(&cluster, &format!("backup create {} --stream late", archive.display()), "");
    for object in fs::read_dir(archive.join("batches")).unwrap().map(|it| it.unwrap().path()) {
        fs::write(&object, vec![0; fs::read(&object).unwrap().len()]).unwrap();
    }
    assert_eq!(attempt(&cluster, &format!("restore {} --as half", archive.display()), "").0, 1);
    assert_eq!(attempt(&cluster, "stream grow half --partitions 2", "").0, 3);
    assert_eq!(run(&cluster, "consume late --group g --max 1", ""), "a\n");
    cluster.kill("v1");
    let directory = cluster.directory("v1");
    fs::remove_dir_all(&directory).unwrap();
    let flags = [
        "--data-dir",
        directory.to_str().unwrap(),
        "--name",
        "v1",
        "--listen",
        &cluster.address("v1"),
    ];

    let restored = palisade(&[&["snapshot", "restore", &snapshot], &flags[..]].concat(), b"");
    assert!(restored.status.success(), "{restored:?}");
    cluster.start("v1");

    until_found(&cluster, "retention_paused");
    until_found(&cluster, "does not know: half, late, limited");
    assert_eq!(run_json(&cluster, "stream show limited")["retention_ms"], 0);
    assert_eq!(run_json(&cluster, "recover retention --apply")[0]["stream"], "limited");
    assert_eq!(run_json(&cluster, "stream show limited")["retention_ms"], 604_800_000);
    assert_eq!(run_json(&cluster, "recover retention"), json!([]));
    cluster.until_serving();
    assert_eq!(attempt(&cluster, "stream adopt never", "").0, 3);
    run(&cluster, "stream adopt late", "");
    run(&cluster, "stream adopt limited", "");
    assert_eq!(run(&cluster, "consume limited --partition 1", ""), "c\n");
    assert_eq!(run(&cluster, "consume late --group g --max 1", ""), "b\n");
    run(&cluster, "stream adopt narrow", "");
    for stream in ["late", "late.__groups", "narrow"] {
        assert_eq!(
            cluster.get("v1", &format!("/v1/streams/{stream}")).json["policy"],
            "self-elect"
        );
        cluster.until("it has the default replicas", || {
            partition(&cluster, "v1", stream)["replicas"][2].is_string()
        });
    }
    assert_eq!(run(&cluster, "consume narrow", ""), "d\n");
    run(&cluster, "stream adopt half", "");
    until_found(&cluster, "restore_unfinished");
    assert_ne!(attempt(&cluster, "consume half --deadline 2s", "").0, 0);
}

#[test]
fn partition_is_recovered_from_a_node_that_has_left_it() {
    let mut cluster = Cluster::formed(1, 3);
    run(&cluster, "stream create s --replicas 2 --min-replicas 1", "");
    run(&cluster, "produce s", "a\n");
    let survivor = owner(&cluster, "v1", "s");
    let replicas = partition(&cluster, "v1", "s")["replicas"].take();
    let is_member = |node: &&str| replicas.as_array().unwrap().contains(&json!(node));
    let former =
        ["n1", "n2", "n3"].into_iter().filter(is_member).find(|it| *it != survivor).unwrap();
    let stranger = ["n1", "n2", "n3"].into_iter().find(|it| !is_member(it)).unwrap();
    cluster.kill(former);
    run(&cluster, "produce s --producer 1", "b\n");
    run(&cluster, &format!("partition replicas s/0 --nodes {survivor}"), "");
    cluster.kill(&survivor);
    cluster.start(former);
    cluster.until("only the last member is gone", || {
        let nodes = cluster.get("v1", "/v1/nodes").json;
        nodes.as_array().unwrap().iter().all(|it| it["gone"] == (it["name"] == survivor.as_str()))
    });
    let recover = |node: &str| {
        let epoch = partition(&cluster, "v1", "s")["epoch"].take();
        let epoch = epoch.as_str().unwrap();
        attempt(
            &cluster,
            &format!("partition recover s/0 --from {node} --expected-epoch {epoch}"),
            "",
        )
        .0
    };

    assert_eq!([recover(stranger), recover(former)], [3, 0]);

    assert_eq!(run(&cluster, "consume s", ""), "a\n");
}

#[test]
fn mistyped_place_is_refused() {
    for command in
        ["list nowhere/backups", "verify nowhere", "prune nowhere --keep 1", "list s3:/b"]
    {
        let arguments: Vec<_> = ["backup"].into_iter().chain(command.split(' ')).collect();
        assert_eq!(palisade(&arguments, b"").status.code(), Some(3), "{command}");
    }
}

#[test]
fn restore_waits_for_a_new_node_until_it_has_measured_its_disk() {
    let cluster = Cluster::formed(1, 1);

    cluster.until("the node has reported its room", || {
        let catalog = cluster.get("v1", "/v1/catalog").json;
        let has_room = catalog["room_bytes"]["n1"].is_u64();
        assert!(has_room || catalog["silent_nodes"] == json!(["n1"]), "{catalog}");
        has_room
    });
}
