//! Starts processes with custom flags, and clients with input, alongside a [`Cluster`].

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use palisade_cluster::Process;

use crate::harness::{Cluster, with_deadline};

const BINARY: &str = env!("CARGO_BIN_EXE_palisade");

/// A process on one of the cluster's hosts. Dropping it kills it.
pub(crate) struct Launched {
    process: Process,
    log: PathBuf,
}

impl Launched {
    /// Runs `palisade` with the host's name and directory, and at most `open_files` descriptors.
    pub(crate) fn start(
        cluster: &Cluster,
        name: &str,
        arguments: &str,
        open_files: u32,
    ) -> Launched {
        let log = cluster.directory(name).with_extension("log");
        let file = File::options().create(true).append(true).open(&log).unwrap();
        let mut command = cluster.network.command_at(name, "prlimit");
        command.args([&format!("--nofile={open_files}"), BINARY]).args(arguments.split(' '));
        command
            .args(["--allow-anonymous", "--name", name, "--data-dir"])
            .arg(cluster.directory(name));
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
        Launched { process: Process::spawn(name, &mut command).unwrap(), log }
    }

    /// Runs a node that uses the voter `v1`.
    pub(crate) fn node(cluster: &Cluster, name: &str, flags: &str, open_files: u32) -> Launched {
        let voter = cluster.address("v1");
        let arguments = format!("node run --shards 1 --unpinned --sidecars {voter} {flags}");
        Launched::start(cluster, name, &arguments, open_files)
    }

    pub(crate) fn open_files(&self) -> usize {
        self.process.open_files().unwrap()
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }
}

/// Returns the `--listen` and `--admin-listen` flags that the cluster would use for this process.
pub(crate) fn listen_flags(cluster: &Cluster, name: &str) -> String {
    format!("--listen {} --admin-listen {}", cluster.address(name), admin_address(cluster, name))
}

pub(crate) fn admin_address(cluster: &Cluster, name: &str) -> String {
    cluster.admin(name).trim_start_matches("http://").to_owned()
}

/// Builds a command that uses `v1`'s admin API, with all three standard streams piped.
pub(crate) fn command(cluster: &Cluster, arguments: &str) -> Command {
    let mut command = Command::new(BINARY);
    command.args(arguments.split(' ')).env("PALISADE_ADMIN", cluster.admin("v1"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs a command to its end. `input` must fit into a pipe.
pub(crate) fn output_of(mut command: Command, input: &str) -> Output {
    let mut child = command.spawn().unwrap();
    // A command that refuses at once does not read its input.
    drop(child.stdin.take().unwrap().write_all(input.as_bytes()));
    child.wait_with_output().unwrap()
}

/// Runs a command that must succeed, and returns its standard output.
pub(crate) fn done(cluster: &Cluster, arguments: &str, input: &str) -> String {
    let output = output_of(command(cluster, &with_deadline(arguments.split(' ')).join(" ")), input);
    assert_eq!(output.status.code(), Some(0), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Waits until a node that the cluster did not start itself serves records.
pub(crate) fn until_ready(cluster: &Cluster, name: &str) {
    cluster.until(&format!("{name} serves"), || cluster.get(name, "/ready/data").status == 200);
}

/// Starts one voter that admits every node, and reserves hosts for `nodes` nodes.
pub(crate) fn voter_with_hosts(nodes: usize) -> Cluster {
    let mut cluster = Cluster::new(1, nodes);
    cluster.start("v1");
    cluster.until_held();
    cluster.until_serving();
    cluster
}
