//! Tests the command line as scripts use it: exit codes, deadlines, operation IDs, configuration
//! and signals. Also checks the metric names that the files in `docs/` use.

mod rebalance;
mod spellings;

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::harness::Cluster;
use crate::harness::program;
use serde_json::{Value, json};

fn palisade(arguments: &[&str], environment: &[(&str, &str)]) -> Output {
    program()
        .args(arguments)
        .env_remove("PALISADE_ADMIN")
        .envs(environment.iter().copied())
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

#[test]
fn changes_apply_once_per_id_and_set_the_exit_code() {
    let cluster = Cluster::formed(1, 1);
    let run = |arguments: &[&str]| cluster.palisade(&["v1"], arguments);
    let id = "11111111-2222-4333-8444-555555555555";
    let create = ["stream", "create", "orders", "--partitions", "2", "--operation-id", id];

    let tried = run(&["stream", "create", "orders", "--dry-run"]);
    assert_eq!((tried.code, &tried.json["dry_run"]), (0, &json!(true)), "{tried:?}");
    let missing = run(&["stream", "show", "orders"]);
    assert_eq!((missing.code, &missing.json["reason"]), (3, &json!("stream_not_found")));
    assert!(missing.json["needed"].is_u64() && missing.json["missing"].is_array(), "{missing:?}");
    let tried = run(&["voter", "maintenance", "v1", "--end", "--dry-run"]);
    assert_eq!((tried.code, &tried.json["dry_run"]), (0, &json!(true)), "{tried:?}");
    let first = run(&create);
    assert_eq!((first.code, &first.json["outcome"]), (0, &json!("admitted")), "{first:?}");
    assert_eq!(first.json["operation_id"], id);
    let again = run(&create);
    assert_eq!((again.code, &again.json["stream"]), (0, &first.json["stream"]), "{again:?}");
    let reused = run(&["stream", "delete", "orders", "--operation-id", id]);
    assert_eq!((reused.code, &reused.json["reason"]), (3, &json!("operation_reused")));
    let shown = run(&["op", "show", id]);
    assert_eq!((shown.code, &shown.json["outcome"]), (0, &json!("admitted")), "{shown:?}");

    let stream = run(&["stream", "show", "orders"]).json;
    assert_eq!(stream["owners"].as_array().unwrap().len(), 2, "{stream}");
    let version = stream["version"].to_string();
    let keep = ["stream", "set", "orders", "--retention-bytes", "1000000", "--expected-version"];
    let set = run(&[&keep[..], &[&version]].concat());
    assert_eq!(set.code, 0, "{set:?}");
    let stale = run(&[&keep[..], &[&version]].concat());
    assert_eq!((stale.code, &stale.json["reason"]), (3, &json!("version_mismatch")), "{stale:?}");
    assert_eq!(run(&["stream", "show", "orders"]).json["retention_bytes"], 1_000_000);
    assert_eq!(run(&["stream", "grow", "orders", "--partitions", "3"]).code, 0);
    let shrunk = run(&["stream", "grow", "orders", "--partitions", "2"]);
    assert_eq!((shrunk.code, &shrunk.json["reason"]), (3, &json!("partitions_only_grow")));
    cluster.until("the new partition has an owner", || {
        let owners = run(&["stream", "show", "orders"]).json["owners"].clone();
        owners[2]["owner"] == "n1"
    });

    let unset = run(&["config", "get", "canary.interval"]).json;
    assert!(unset["value"].is_null() && unset["default"].as_str().unwrap().ends_with("ms"));
    assert_eq!(run(&["config", "set", "canary.interval", "500ms"]).code, 0);
    assert_eq!(run(&["config", "get", "canary.interval"]).json["value"], "500ms");
    let unknown = run(&["config", "set", "no.such", "1"]);
    assert_eq!((unknown.code, &unknown.json["reason"]), (3, &json!("bad_config")), "{unknown:?}");
}

#[test]
fn commands_end_by_their_deadline_when_nobody_answers() {
    // This listener accepts connections but never responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = format!("http://{}", silent.local_addr().unwrap());
    let closed = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let closed = format!("http://{closed}");
    let id = "11111111-2222-4333-8444-555555555555";
    let shows: [&[&str]; 5] = [
        &["status"],
        &["stream", "list"],
        &["stream", "show", "s"],
        &["config", "get"],
        &["op", "show", id],
    ];
    let changes: [&[&str]; 5] = [
        &["stream", "create", "s"],
        &["stream", "set", "s", "--retention-ms", "1"],
        &["stream", "grow", "s", "--partitions", "2"],
        &["stream", "delete", "s"],
        &["config", "set", "canary.interval", "1s"],
    ];
    let commands =
        shows.iter().map(|show| (show, 1)).chain(changes.iter().map(|change| (change, 4)));
    for (command, code_of_silence) in commands {
        for (admin, code) in [(&silent, code_of_silence), (&closed, 1)] {
            let started = Instant::now();
            let flags = ["--deadline", "400ms", "--json", "--admin", admin];
            let output = palisade(&[command, &flags[..]].concat(), &[]);
            let took = started.elapsed();
            assert_eq!(output.status.code(), Some(code), "{command:?} {admin}: {output:?}");
            assert!(took < Duration::from_secs(5), "{command:?} took {took:?}");
            let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
            let outcome = if code == 4 { "unknown" } else { "failed" };
            assert_eq!(answer["outcome"], outcome, "{command:?}: {answer}");
        }
    }
}

#[test]
fn invalid_arguments_exit_with_two_and_start_nothing() {
    let node = ["node", "run", "--name", "n", "--data-dir", "d", "--sidecars", "x:1"];
    let id = "11111111-2222-4333-8444-555555555555";
    let usages: [&[&str]; 15] = [
        &["status"],
        &["consume", "s", "--nodes", "127.0.0.1"],
        &["produce", "s", "--nodes", "x:1", "--producer", "me"],
        &["partition", "show", "orders", "--admin", "http://x:1"],
        // Other processes could not connect to these addresses.
        &[&node[..], &["--listen", "0.0.0.0:7410"]].concat(),
        &[&node[..], &["--admin-listen", "[::]:7411"]].concat(),
        // A replacement is two changes, which cannot share one ID.
        &["voter", "replace", "v3", "v4", "x:1", "--admin", "http://x:1", "--operation-id", id],
        &["status", "--admin", "ftp://x:1"],
        &["status", "--admin", "http://x:1", "--deadline", "soon"],
        &["stream", "create", "s", "--admin", "http://x:1", "--policy", "hope"],
        &["sidecar", "run", "--name", "v1"],
        &["sidecar", "run", "--name", "v9", "--data-dir", "d", "--peers", "v1=127.0.0.1:1"],
        &["node", "run", "--name", "n1", "--data-dir", "d"],
        &[
            "node",
            "run",
            "--name",
            "n",
            "--data-dir",
            "d",
            "--sidecars",
            "x:1",
            "--timings",
            "lease=1ms",
        ],
        &["node", "run", "--timings", "leese=1s"],
    ];
    for arguments in usages {
        let output = palisade(arguments, &[]);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {output:?}");
        assert!(!output.stderr.is_empty(), "{arguments:?} says why");
    }
    let version = palisade(&["--version"], &[]);
    let version = String::from_utf8_lossy(&version.stdout);
    let words: Vec<&str> = version.split_whitespace().take(2).collect();
    assert_eq!(words, ["palisade", env!("CARGO_PKG_VERSION")]);
}

/// Otherwise the node would register an address that belongs to another process.
#[test]
fn node_whose_port_is_taken_prints_one_error_and_exits() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();

    // Without the check, the node would look for a voter forever.
    let output = Command::new("timeout")
        .args([
            "60",
            env!("CARGO_BIN_EXE_palisade"),
            "node",
            "run",
            "--name",
            "n1",
            "--shards",
            "1",
        ])
        .args(["--listen", &address, "--admin-listen", "127.0.0.1:0", "--sidecars", "127.0.0.1:1"])
        .arg("--data-dir")
        .arg(scratch.path().join("n1"))
        .output()
        .unwrap();

    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(output.stdout.is_empty(), "it must not print the address: {output:?}");
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(printed.lines().count() == 1 && printed.contains(&address), "{printed}");
}

#[test]
fn settings_come_from_the_file_then_the_environment_then_the_flags() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let file = scratch.path().join("voter.toml");
    // Each run fails with an error that contains the name in effect.
    let text = "name = \"from-file\"\npeers = [\"v1=127.0.0.1:1\"]\nprofile = \"fast\"\n\
                data-dir = \"/dev/null/no-directory\"\n[timings]\nlease = \"5s\"\n";
    std::fs::write(&file, text).unwrap();
    let file = file.to_str().unwrap();
    let words = |output: Output| String::from_utf8_lossy(&output.stderr).into_owned();
    let run = ["sidecar", "run", "--config", file];

    let of_file = words(palisade(&run, &[]));
    assert!(of_file.contains("from-file"), "{of_file}");
    let of_environment = words(palisade(&run, &[("PALISADE_NAME", "from-environment")]));
    assert!(of_environment.contains("from-environment"), "{of_environment}");
    let flags = [&run[..], &["--name", "from-flag"]].concat();
    let of_flag = words(palisade(&flags, &[("PALISADE_NAME", "from-environment")]));
    assert!(of_flag.contains("from-flag"), "{of_flag}");

    std::fs::write(file, "nmae = \"v1\"\n").unwrap();
    let misspelt = palisade(&run, &[]);
    assert_eq!(misspelt.status.code(), Some(2));
    assert!(words(misspelt).contains("nmae"), "the unknown key is named");
}

/// The exit code is the same as for `palisade log`: nothing changed, and a retry may succeed.
#[test]
fn directory_in_use_is_refused_with_the_exit_code_of_a_refusal() {
    let cluster = Cluster::formed(1, 1);
    let runs =
        [("n1", vec!["node", "run", "--sidecars", "127.0.0.1:1"]), ("v1", vec!["sidecar", "run"])];
    for (name, command) in runs {
        let directory = cluster.directory(name);
        let peers = ["--peers", "v1=127.0.0.1:1"];
        let output = program()
            .args(&command)
            .args(["--name", name, "--data-dir", directory.to_str().unwrap()])
            .args(["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"])
            .args(if name == "v1" { &peers[..] } else { &[] })
            .output()
            .unwrap();

        assert_eq!(output.status.code(), Some(3), "{output:?}");
        assert!(output.stdout.is_empty(), "it must not start: {output:?}");
    }
}

#[test]
fn processes_print_their_addresses_and_stop_gracefully_on_sigterm() {
    let mut cluster = Cluster::formed(1, 1);

    let node = cluster.terminate("n1");
    let voter = cluster.terminate("v1");

    assert_eq!((node.code(), voter.code()), (Some(0), Some(0)));
    for name in ["v1", "n1"] {
        let printed =
            std::fs::read_to_string(cluster.directory(name).with_extension("log")).unwrap();
        assert!(
            printed.contains(&cluster.address(name)) && printed.contains(&cluster.admin(name)),
            "{printed}"
        );
    }
}

#[test]
fn closed_output_pipe_is_not_a_failure() {
    let cluster = Cluster::formed(1, 1);
    // The listing must be larger than a pipe's buffer.
    let created = cluster.palisade(&["v1"], &["stream", "create", "many", "--partitions", "2000"]);
    assert_eq!(created.code, 0, "{created:?}");

    let mut listing = program()
        .args(["partition", "list", "--deadline", "20s", "--admin", &cluster.admin("v1")])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(listing.stdout.take());
    let ended = listing.wait_with_output().unwrap();

    assert_eq!(ended.status.code(), Some(0), "{ended:?}");
    assert!(ended.stderr.is_empty(), "{ended:?}");
}

/// Returns every `palisade_...` name in a text.
fn metric_names(text: &str) -> BTreeSet<String> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let words = text.split(|c| !is_part(c)).filter(|word| word.starts_with("palisade_"));
    words.map(str::to_owned).collect()
}

#[test]
fn alerts_and_dashboard_use_only_metrics_that_exist() {
    let cluster = Cluster::formed(1, 1);
    let created = cluster.palisade(&["v1"], &["stream", "create", "s"]);
    assert_eq!(created.code, 0, "{created:?}");
    let printed = || cluster.get("v1", "/metrics").text + &cluster.get("n1", "/metrics").text;
    cluster.until("the node has heard of the stream", || {
        cluster.get("n1", "/metrics").text.contains("palisade_partitions_without_owner{")
    });
    let printed = printed();
    let mut known = metric_names(&printed);
    // Only a process with TLS prints these, which `security/certificates.rs` checks.
    known.extend(metric_names(
        "palisade_certificate_valid_seconds palisade_certificate_files_usable \
         palisade_certificate_renewal_overdue",
    ));
    // This appears with the first backup, which `backups.rs` checks.
    known.insert("palisade_backup_age_seconds".to_owned());
    let docs = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/");

    for file in ["alerts.yml", "grafana.json"] {
        let used = metric_names(&std::fs::read_to_string(format!("{docs}{file}")).unwrap());
        assert!(used.len() > 10, "{file} uses metrics");
        let missing: Vec<_> = used.difference(&known).collect();
        assert!(missing.is_empty(), "{file} uses what /metrics does not print: {missing:?}");
    }
    let dashboard = std::fs::read_to_string(format!("{docs}grafana.json")).unwrap();
    assert!(serde_json::from_str::<Value>(&dashboard).unwrap()["panels"].is_array());
    for line in printed.lines().filter(|line| line.starts_with("# TYPE")) {
        let is_counter = line.ends_with(" counter");
        let name = line.split(' ').nth(2).unwrap();
        assert_eq!(is_counter, name.ends_with("_total"), "{line}");
    }
}
