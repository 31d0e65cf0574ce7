//! The status page, `palisade status` and the metrics give one verdict, and operators can see and
//! trim their logs.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::backups::{attempt, run, run_json, until_found};
use crate::harness::Cluster;
use crate::harness::partitions::owner;
use crate::log_commands::scratch;

/// Returns the page's HTML after its script has run, or `None` if there is no browser.
fn render(url: &str) -> Option<String> {
    let profile = scratch();
    let mut browser = Command::new("chromium");
    browser.args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run"]);
    browser.args([
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
    ]);
    // Chromium does not start as root with its sandbox.
    browser.args(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
    browser.args(["--no-proxy-server", "--virtual-time-budget=500", "--dump-dom"]);
    browser.arg(format!("--user-data-dir={}", profile.path().display())).arg(url);
    match browser.output() {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        output => Some(String::from_utf8(output.unwrap().stdout).unwrap()),
    }
}

#[test]
fn page_status_and_gauge_are_not_green_with_a_dead_node() {
    let mut cluster = Cluster::formed(3, 3);
    run(&cluster, "stream create s --replicas 3", "");
    let shows = |cluster: &Cluster, process: &str, class: &str| {
        let address = cluster.admin(process);
        let url = format!("http://{}/", address.trim_start_matches("http://"));
        let Some(page) = render(&url) else {
            palisade_test_host::skipped("the status page in a browser: no `chromium`");
            return true;
        };
        page.contains(&format!(r#"<section id="verdict" aria-live="polite" class="{class}">"#))
    };
    // The harness has the members listen off loopback without TLS, which is advice.
    cluster.until("the status is green", || run(&cluster, "status", "").starts_with("OK"));
    cluster.until("the page is green", || shows(&cluster, "v1", "held"));

    cluster.kill("n3");

    until_found(&cluster, "node_gone");
    assert!(cluster.status("v1")["majority"]["held"] == true);
    for process in ["v1", "n1"] {
        cluster.until("the page warns", || shows(&cluster, process, "thin"));
    }
    let status = run(&cluster, "status", "");
    assert!(status.starts_with("WARNING: node n3 is gone"), "{status}");
    assert!(status.contains("rebuild is due in") && status.contains("majority HELD"), "{status}");
    assert_eq!(cluster.metric("v1", r#"findings{code="node_gone",severity="warning"}"#), Some(1));
}

#[test]
fn status_names_a_killed_node_before_its_lease_has_ended() {
    let mut cluster = Cluster::new(1, 3);
    cluster.change_timings("lease=400s,node-silent=150s");
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    // A stream's health is known only from the reports of its nodes.
    run(&cluster, "stream create s --replicas 3", "");
    cluster.until("n3 has reported", || attempt(&cluster, "can-stop n1", "").0 == 0);

    cluster.kill("n3");

    let status = || attempt(&cluster, "status", "").1;
    cluster.until("the status warns", || status().contains("node n3 is silent"));
}

#[test]
fn stream_shows_its_offsets_and_is_trimmed() {
    let cluster = Cluster::formed(1, 3);
    run(&cluster, "stream create s --replicas 3 --partitions 2", "");
    run(&cluster, "produce s --partition 1", "a\nb\nc\n");
    let offsets = || {
        let log = run_json(&cluster, "stream show s")["logs"][1].take();
        assert!(log["bytes"].as_u64() > Some(0), "{log}");
        json!([log["log_start"], log["committed"]])
    };

    for refused in ["--before 1", "--partition 1 --before 4", "--partition 2 --all"] {
        assert_eq!(attempt(&cluster, &format!("stream trim s {refused}"), "").0, 3, "{refused}");
    }
    assert_eq!(attempt(&cluster, "stream trim s", "").0, 2);
    run(&cluster, "stream trim s --all --dry-run", "");
    assert_eq!(offsets(), json!([0, 3]));
    let (_, _, warning) = attempt(&cluster, "stream trim s --partition 1 --before 2", "");
    assert!(warning.contains("deletes the oldest 2 records"), "{warning}");
    assert_eq!(offsets(), json!([2, 3]));
    run(&cluster, "stream trim s --all", "");
    assert_eq!(run(&cluster, "consume s", ""), "");
}

#[test]
fn pair_that_may_continue_on_one_disk_is_a_finding() {
    let cluster = Cluster::formed(1, 2);
    let is_found = || attempt(&cluster, "doctor --json", "").1.contains("continues_on_one_disk");

    run(&cluster, "stream create s --replicas 2 --min-replicas 1", "");
    cluster.until("doctor names the stream", is_found);

    run(&cluster, "stream set s --min-replicas 0", "");
    cluster.until("the finding has ended", || !is_found());
}

#[test]
fn record_without_a_key_is_named_and_blank_lines_at_the_end_are_no_records() {
    let cluster = Cluster::formed(1, 1);
    run(&cluster, "stream create c --compact", "");

    run(&cluster, "produce c --key-separator :", "a:1\r\n\r\n\n");
    let (code, _, errors) = attempt(&cluster, "produce c --key-separator :", "a:2\nno key\nb:3\n");

    assert!(code != 0 && errors.contains("record 2 of standard input"), "{errors}");
    assert!(run(&cluster, "stream show c", "").contains("below 0"));
}

#[test]
fn lost_journal_of_a_single_replica_is_a_finding_until_it_is_accepted() {
    let mut cluster = Cluster::formed(1, 1);
    run(&cluster, "stream create s --partitions 8", "");
    run(&cluster, "produce s --batch 20", &"record\n".repeat(800));
    cluster.kill("n1");
    fs::remove_dir_all(cluster.directory("n1").join("journals")).unwrap();
    cluster.start("n1");
    cluster.until_serving();
    if run(&cluster, "consume s", "").lines().count() == 800 {
        return palisade_test_host::skipped("a lost journal: the records had left it");
    }

    until_found(&cluster, "records_lost");
    cluster.terminate("n1");
    cluster.start("n1");
    cluster.until("the node reports the loss again", || {
        cluster.get("n1", "/v1/node").json["health"]["findings"]
            .to_string()
            .contains("records_lost")
    });

    fs::remove_file(cluster.directory("n1").join("records-lost")).unwrap();
    cluster
        .until("the finding ends", || !attempt(&cluster, "doctor", "").1.contains("records_lost"));
}

#[test]
fn all_stranded_partitions_of_a_stream_are_recovered_at_once() {
    let mut cluster = Cluster::formed(1, 3);
    run(&cluster, "stream create s --replicas 3 --partitions 3", "");
    run(&cluster, "produce s --partition 0", "a\n");
    let survivor = owner(&cluster, "v1", "s");
    let recover = format!("partition recover s --from {survivor}");
    assert_eq!(attempt(&cluster, &recover, "").0, 3);
    for node in ["n1", "n2", "n3"].into_iter().filter(|it| *it != survivor) {
        cluster.kill(node);
    }
    cluster.until("both are gone", || cluster.metric("v1", "nodes_gone") == Some(2));

    let epoch = run_json(&cluster, "partition show s/0")["epoch"].take();
    let epochs = format!("--expected-epoch {},9.0.9", epoch.as_str().unwrap());
    let partly = format!("partition recover s/0 s/1 --from {survivor} {epochs}");
    assert_eq!(attempt(&cluster, &partly, "").0, 1, "3 would say that nothing has changed");
    cluster.until("s/0 is served", || attempt(&cluster, "consume s --partition 0", "").0 == 0);
    let answers = run(&cluster, &format!("{recover} --json"), "");

    let name = |line| serde_json::from_str::<Value>(line).unwrap()["partition"].take();
    assert_eq!(Vec::from_iter(answers.lines().map(name)), ["s/1", "s/2"]);
    run(&cluster, "produce s --partition 2", "b\n");
    assert_eq!(run(&cluster, "consume s --partition 0", ""), "a\n");
}

#[test]
fn only_replica_whose_directory_is_gone_starts_again_empty() {
    let mut cluster = Cluster::formed(1, 1);
    run(&cluster, "stream create s", "");
    run(&cluster, "produce s", "a\n");
    cluster.terminate("n1");
    fs::remove_dir_all(cluster.directory("n1").join("streams")).unwrap();
    cluster.start("n1");
    until_found(&cluster, "copy_failed");

    run(&cluster, "partition recover s --from n1", "");

    run(&cluster, "produce s", "b\n");
    assert_eq!(run(&cluster, "consume s", ""), "b\n");
}

#[test]
fn trim_without_a_quorum_is_refused_or_unknown_as_it_says() {
    let mut cluster = Cluster::formed(1, 3);
    run(&cluster, "stream create s --replicas 3", "");
    run(&cluster, "produce s", "a\n");
    let survivor = owner(&cluster, "v1", "s");
    ["n1", "n2", "n3"].into_iter().filter(|it| *it != survivor).for_each(|it| cluster.kill(it));

    cluster.until("the trim is refused", || {
        let (code, _, errors) = attempt(&cluster, "stream trim s --all", "");
        assert!(code != 3 || !errors.contains("may still take effect"), "{errors}");
        code == 3
    });
}

#[test]
fn cluster_without_a_node_is_not_ok() {
    let mut cluster = crate::launch::voter_with_hosts(1);

    let (_, status, _) = attempt(&cluster, "status", "");

    assert!(!status.starts_with("OK") && status.contains("has no node"), "{status}");
    cluster.start("n1");
    cluster.until("the finding ends", || !attempt(&cluster, "doctor", "").1.contains("no_nodes"));
}
