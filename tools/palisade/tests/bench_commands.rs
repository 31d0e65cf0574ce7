//! Tests `palisade bench` as scripts use it: JSON keys, exit codes and cleanup. No timing is
//! asserted.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

fn bench(directory: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_palisade"))
        .arg("bench")
        .args(arguments)
        .args(["--runtime", "300ms", "--ramp", "20ms", "--quiet", "--json", "--data-dir"])
        .arg(directory)
        .output()
        .unwrap()
}

/// Runs a benchmark that must succeed, and returns its single line of JSON.
fn results(directory: &Path, arguments: &[&str]) -> Value {
    let output = bench(directory, arguments);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(text.lines().count(), 1, "{text}");
    let value: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(value["outcome"], "done");
    assert!((0.0..=100.0).contains(&number(&value, "steal_percent")), "{value}");
    value
}

fn number(value: &Value, key: &str) -> f64 {
    value[key].as_f64().unwrap_or_else(|| panic!("no number {key} in {value}"))
}

fn assert_rates(value: &Value) {
    for key in ["records_per_s", "mb_per_s"] {
        assert!(number(value, key) > 0.0, "{key} in {value}");
    }
    let at = |quantile| number(&value["ack_us"], quantile);
    assert!(at("p50") > 0.0 && at("p50") <= at("p99"), "{value}");
    assert!(at("p99") <= at("p999") && at("p999") <= at("max"), "{value}");
}

fn assert_empty(directory: &Path) {
    assert_eq!(std::fs::read_dir(directory).unwrap().count(), 0, "something was left behind");
}

#[test]
fn append_has_the_keys_that_scripts_rely_on() {
    let scratch = scratch();

    let value =
        results(scratch.path(), &["append", "--size", "2k", "--batch", "4", "--io", "auto"]);

    assert_rates(&value);
    assert!(number(&value, "cpu_s_per_gb") > 0.0);
    assert_eq!(value["size"], 2_048);
    assert!(number(&value, "disk_bytes") >= f64::from(1 << 20), "the first segment: {value}");
    // The device's count includes other tests. A memory file system has no device.
    let record_bytes = number(&value, "records") * 2_048.0;
    let is_in_memory = value["file_system"].as_str().unwrap().starts_with("tmpfs");
    assert!(is_in_memory || number(&value, "device_bytes") >= record_bytes / 2.0, "{value}");
    let bytes = number(&value, "records_per_s") * 2_048.0 / 1e6;
    assert!((bytes - number(&value, "mb_per_s")).abs() < 1e-6 * bytes);
    assert!(value.get("raw").is_none() && value.get("ratio_to_one").is_none());
    assert!(value["kernel"].as_str().unwrap().starts_with("Linux"));
    assert!(value["device"].is_string() && value["file_system"].is_string());
    assert_empty(scratch.path());
}

#[test]
fn every_durability_and_several_partitions_shards_and_threads_work() {
    let scratch = scratch();

    for durability in ["accepted", "local", "committed"] {
        let more =
            ["--durability", durability, "--partitions", "6", "--shards", "2", "--threads", "2"];
        let value =
            results(scratch.path(), &[&["append", "--size", "100"], more.as_slice()].concat());
        assert_rates(&value);
    }
}

#[test]
fn writers_on_the_shards_work_with_either_kind_of_io() {
    let scratch = scratch();

    for io in ["auto", "blocking"] {
        let flags = ["append", "--on-shard", "--shards", "2", "--partitions", "5", "--io", io];
        assert_rates(&results(scratch.path(), &flags));
    }
    assert_empty(scratch.path());
}

#[test]
fn on_shard_refuses_an_idle_shard_and_the_flags_of_client_threads() {
    let scratch = scratch();

    for (flag, value) in [("--shards", "2"), ("--threads", "2"), ("--rate", "100")] {
        let output = bench(scratch.path(), &["append", "--on-shard", flag, value]);

        assert_eq!(output.status.code(), Some(2), "{output:?}");
        let text = [output.stdout, output.stderr].concat();
        assert!(String::from_utf8(text).unwrap().contains(flag));
    }
    assert_empty(scratch.path());
}

#[test]
fn open_loop_does_not_exceed_its_rate() {
    let scratch = scratch();
    let began = std::time::Instant::now();

    let value = results(scratch.path(), &["append", "--rate", "1k", "--depth", "64"]);

    // A busy machine ends the run late, so only the life of the process bounds its length.
    assert!(number(&value, "records") <= 1_000.0 * began.elapsed().as_secs_f64() + 1.0, "{value}");
    assert_rates(&value);
}

#[test]
fn raw_side_does_the_same_bytes_and_gives_a_ratio() {
    let scratch = scratch();
    let arguments = ["append", "--raw", "--rounds", "2", "--batch", "16", "--io", "uring"];

    let output = bench(scratch.path(), &arguments);

    let printed = String::from_utf8_lossy(&output.stdout);
    if output.status.code() == Some(1) && (printed.contains("io_uring") || printed.contains("ring"))
    {
        eprintln!("no io_uring here: {printed}");
        return;
    }
    let paced = results(scratch.path(), &["append", "--rate", "200", "--raw", "--rounds", "1"]);
    // The first operation starts at once, so a round of two can show twice the rate.
    assert!(number(&paced["raw"], "records_per_s") <= 400.0, "{paced}");
    let value = results(scratch.path(), &arguments);
    assert_rates(&value["raw"]);
    let ratio = number(&value, "records_per_s") / number(&value["raw"], "records_per_s");
    assert!((ratio - number(&value, "raw_ratio")).abs() < 1e-9, "{value}");
    assert_eq!(value["raw"]["operation_bytes"], 20_480);
}

#[test]
fn partitions_are_compared_with_one() {
    let scratch = scratch();

    let value = results(
        scratch.path(),
        &["partitions", "--partitions", "20", "--size", "100", "--rounds", "2"],
    );

    assert_rates(&value);
    let ratio = number(&value, "records_per_s") / number(&value, "one_partition_records_per_s");
    assert!((ratio - number(&value, "ratio_to_one")).abs() < 1e-9, "{value}");
    assert_empty(scratch.path());
}

#[test]
fn reads_come_from_the_disk_and_the_tail_from_memory() {
    let scratch = scratch();

    let cold =
        results(scratch.path(), &["read", "--data", "8m", "--read-size", "256k", "--depth", "4"]);
    let tail = results(scratch.path(), &["tail", "--read-size", "256k", "--depth", "2"]);

    assert_rates(&cold);
    assert!(number(&cold, "cold_reads") > 0.0, "{cold}");
    assert_rates(&tail);
    assert_eq!(number(&tail, "cold_reads"), 0.0, "{tail}");
    assert_empty(scratch.path());
}

#[test]
fn html_report_is_well_formed_and_self_contained() {
    let scratch = scratch();
    let page = scratch.path().join("page.html");
    let data = scratch.path().join("data");

    results(&data, &["append", "--html", page.to_str().unwrap()]);

    let page = std::fs::read_to_string(page).unwrap();
    assert!(page.starts_with("<!DOCTYPE html>") && page.trim_end().ends_with("</html>"));
    assert_eq!(page.matches("<svg").count(), 3);
    for external in ["src=", "href=", "@import", "url("] {
        assert!(!page.contains(external), "{external}");
    }
    assert_balanced(&page);
}

/// Checks that every element is closed, in order. The page is written so that this holds.
fn assert_balanced(page: &str) {
    let mut open: Vec<&str> = Vec::new();
    for tag in page.split('<').skip(1) {
        let (tag, _) = tag.split_once('>').unwrap();
        let name = tag.trim_start_matches('/').split_whitespace().next().unwrap();
        if let Some(closed) = tag.strip_prefix('/') {
            assert_eq!(open.pop(), Some(closed));
        } else if !tag.starts_with('!') && !tag.ends_with('/') {
            open.push(name);
        }
    }
    assert!(open.is_empty(), "{open:?}");
}

#[test]
fn invalid_arguments_are_usage_errors() {
    let scratch = scratch();

    for arguments in [
        ["append", "--size", "1x"].as_slice(),
        &["append", "--depth", "0"],
        &["append", "--size", "0"],
        &["append", "--size", "1m", "--batch", "8"],
        &["append", "--batch", "0"],
        &["append", "--size", "99999g"],
        &["append", "--partitions", "0"],
        &["append", "--rate", "0"],
        &["append", "--durability", "maybe"],
        &["append", "--threads", "4", "--depth", "2"],
        &["read", "--data", "1"],
        &["tail", "--raw"],
        &["bogus"],
    ] {
        let output = bench(scratch.path(), arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {output:?}");
    }
    assert_empty(scratch.path());
}

#[test]
fn bench_larger_than_the_disk_is_refused() {
    let scratch = scratch();

    let output = bench(scratch.path(), &["append", "--keep", "900000g"]);

    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("--keep"), "{output:?}");
    assert_empty(scratch.path());
}

#[test]
fn more_partitions_than_open_files_are_served() {
    let scratch = scratch();

    let output = Command::new("sh")
        .args(["-c", "ulimit -n 256 && exec \"$@\"", "sh", env!("CARGO_BIN_EXE_palisade")])
        .args(["bench", "partitions", "--partitions", "1000", "--keep", "16m"])
        .args(["--runtime", "200ms", "--rounds", "1", "--data-dir"])
        .arg(scratch.path())
        .output()
        .unwrap();

    assert!(output.status.success(), "{output:?}");
    assert_empty(scratch.path());
}

#[test]
fn produce_and_consume_measure_a_cluster_that_they_start() {
    let scratch = scratch();
    let common = [
        "--replicas",
        "2",
        "--partitions",
        "3",
        "--threads",
        "2",
        "--arena",
        "16m",
        "--raw",
        "--rounds",
        "1",
    ];

    let produced = results(
        scratch.path(),
        &[&["produce", "--batch", "4", "--keep", "16m"], &common[..]].concat(),
    );
    let consumed = results(scratch.path(), &[&["consume", "--data", "2m"], &common[..]].concat());
    let paced = results(scratch.path(), &["produce", "--rate", "200", "--keep", "16m"]);

    for value in [&produced, &consumed] {
        assert_rates(value);
        assert!(number(value, "raw_ratio") > 0.0 && number(value, "disk_bytes") > 0.0, "{value}");
        assert_eq!(value["replicas"], 2);
    }
    assert_eq!(
        [&produced["bench"], &consumed["bench"], &paced["bench"]],
        ["produce", "consume", "produce"]
    );
    assert_eq!(bench(scratch.path(), &["consume", "--read-size", "2m"]).status.code(), Some(2));
    assert_empty(scratch.path());
}

/// Runs a benchmark without a warm-up, so that it counts every record. Returns the JSON and the
/// page, or `None` if it needs io_uring and this machine has none.
fn whole_run(arguments: &str) -> Option<(Value, String)> {
    let data = scratch();
    let pages = scratch();
    let page = pages.path().join("page.html");
    let output = Command::new(env!("CARGO_BIN_EXE_palisade"))
        .arg("bench")
        .args(arguments.split_whitespace())
        .args(["--ramp", "0", "--quiet", "--json", "--html"])
        .arg(&page)
        .current_dir(data.path())
        .output()
        .unwrap();
    assert_empty(data.path());
    if String::from_utf8_lossy(&output.stdout).contains("the raw ring needs io_uring") {
        palisade_test_host::skipped("no raw ring here: `bench sweep` did not run");
        return None;
    }
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    Some((serde_json::from_slice(&output.stdout).unwrap(), std::fs::read_to_string(page).unwrap()))
}

#[test]
fn sweep_reads_back_every_record_of_every_cell() {
    let Some((value, page)) = whole_run(
        "sweep --batch-sizes mix --partitions 1,9 --rounds 2 --runtime 20s --data 4m --threads 2",
    ) else {
        return;
    };

    let cells = value["cells"].as_array().unwrap();
    let name = |cell: &Value| format!("{} {}", cell["partitions"], cell["skew"].as_str().unwrap());
    assert_eq!(cells.iter().map(name).collect::<Vec<_>>(), ["1 even", "9 even", "9 zipf"]);
    for cell in cells {
        assert_eq!(number(&cell["read"], "records"), number(&cell["append"], "records"), "{cell}");
        for ratio in [&cell["append"]["raw_ratio"], &cell["read"]["raw_ratio"]] {
            let spread = ["min", "median", "max"].map(|key| number(ratio, key));
            assert!(spread[0] > 0.0 && spread.is_sorted(), "{cell}");
        }
    }
    assert_eq!(page.matches("<td style=\"background:").count(), 2 * cells.len());
}

#[test]
fn steady_delivers_every_record_beside_a_drain() {
    let (value, page) = whole_run(
        "steady --partitions 6 --skew zipf --rate 1m --keep 48m --backlog 4m --runtime 2s \
         --threads 2 --shards 2",
    )
    .unwrap();

    assert_eq!(number(&value, "delivered_records"), number(&value, "records"), "{value}");
    for key in ["mb_per_s", "drain_mb_per_s", "drain_alone_mb_per_s", "cores_used"] {
        assert!(number(&value, key) > 0.0, "{key} in {value}");
    }
    assert!(number(&value["end_to_end_us"], "p50") > 0.0, "{value}");
    assert!(page.contains("<svg") && page.contains("end to end p99"));
}

#[test]
fn mixed_loads_name_the_flag_that_is_wrong() {
    let scratch = scratch();

    for (arguments, message) in [
        (["sweep", "--batch-sizes", "4k,0"], "--batch-sizes"),
        (["sweep", "--batch-sizes", "4k,1g"], "1024 MiB"),
        (["sweep", "--partitions", "1,0"], "--partitions"),
        (["sweep", "--data", "0"], "--data"),
        (["steady", "--partitions", "0"], "--partitions"),
        (["steady", "--rate", "0"], "--rate"),
        (["steady", "--keep", "0"], "--keep"),
    ] {
        let output = bench(scratch.path(), &arguments);

        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(format!("{output:?}").contains(message), "{output:?}");
    }
    assert_empty(scratch.path());
}
