//! Checks that this build opens the directories that each release wrote, and serves its
//! `produce` and `consume`.
//!
//! `.ci/freeze/directories` created the fixtures in the folder of each release with that release's
//! binary. They never change.

mod backups;
mod client;
mod directories;
mod embedded;

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::harness::Cluster;
use crate::log_commands::palisade;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

fn unpack(name: &str, into: &Path) {
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--gzip", "--no-same-owner", "--file"]).arg(fixture(name));
    let output = tar.arg("--directory").arg(into).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// The output of `seq`.
fn lines(numbers: RangeInclusive<u32>) -> String {
    numbers.map(|number| format!("{number}\n")).collect()
}

/// Starts today's binary on the directories of three voters and three nodes that were killed.
fn upgraded_cluster(release: &str) -> Cluster {
    upgraded_cluster_from(&format!("{release}/cluster.tar.gz"))
}

fn upgraded_cluster_from(archive: &str) -> Cluster {
    let mut cluster = Cluster::new(3, 3);
    unpack(archive, cluster.directory("v1").parent().unwrap());
    cluster.start_all();
    cluster.until_held();
    cluster
}

/// Runs one of today's client commands.
fn client(cluster: &Cluster, arguments: &[&str], input: &str) -> Output {
    let admin = cluster.admin("v1");
    let (own, program) =
        arguments.split_at(arguments.iter().position(|it| *it == "--").unwrap_or(arguments.len()));
    palisade(&[own, &["--admin", &admin, "--deadline", "30s"], program].concat(), input.as_bytes())
}

/// Waits until a partition is served with exactly these records.
fn until_read(cluster: &Cluster, stream: &str, index: &str, expected: &str) {
    cluster.until(&format!("{stream}/{index} is served with all records"), || {
        let output = client(cluster, &["consume", stream, "--partition", index], "");
        output.status.success() && output.stdout == expected.as_bytes()
    });
}
