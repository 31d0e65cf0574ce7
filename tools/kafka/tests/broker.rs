//! A single broker as a process, on free loopback ports and in a directory of its own.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use palisade_cluster::{Process, private_host};
use palisade_sidecar::client::{DataClient, DataClientConfig};
use tempfile::TempDir;

use crate::client::Client;

pub(crate) struct Broker {
    process: Process,
    command: Command,
    pub(crate) address: String,
    pub(crate) admin: String,
    data_address: String,
    directory: TempDir,
}

impl Broker {
    pub(crate) fn start(flags: &[&str]) -> Broker {
        Broker::start_in(tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap(), flags)
    }

    /// Starts on the data directory `data` in `directory`.
    pub(crate) fn start_in(directory: TempDir, flags: &[&str]) -> Broker {
        Broker::launch(Command::new(env!("CARGO_BIN_EXE_palisade-kafka")), directory, flags)
    }

    pub(crate) fn start_with_open_files(open_files: u32) -> Broker {
        let mut command = Command::new("prlimit");
        command.args([&format!("--nofile={open_files}"), env!("CARGO_BIN_EXE_palisade-kafka")]);
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        Broker::launch(command, directory, &["--shards", "1"])
    }

    fn launch(mut command: Command, directory: TempDir, flags: &[&str]) -> Broker {
        // These ports must be free again after a restart, so they get an address of their own.
        let host = private_host();
        let [voter, data_address, admin] = [7101, 7102, 7103].map(|port| format!("{host}:{port}"));
        command.env_clear().args(["--json", "--unpinned", "--ends-with-parent"]).args(flags);
        command.arg("--data-dir").arg(directory.path().join("data")).args([
            "--voter-listen",
            &voter,
            "--listen",
            &data_address,
            "--admin-listen",
            &admin,
        ]);
        for flag in ["--voter-admin-listen", "--kafka-listen"] {
            command.args([flag, "127.0.0.1:0"]);
        }
        command.stdout(Stdio::piped()).stderr(File::create(directory.path().join("log")).unwrap());
        let (process, address) = spawn(&mut command);
        Broker { process, command, address, admin, data_address, directory }
    }

    pub(crate) fn connect(&self) -> Client {
        Client::connect(&self.address)
    }

    pub(crate) fn data_client(&self) -> DataClient {
        DataClient::new(DataClientConfig::new(vec![self.data_address.clone()]))
    }

    pub(crate) fn kill_and_restart(&mut self) {
        self.process.kill().unwrap();
        (self.process, self.address) = spawn(&mut self.command);
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    /// Returns the most memory that the process has had resident.
    pub(crate) fn peak_mebibytes(&self) -> u64 {
        self.process.memory_bytes("VmHWM").unwrap() >> 20
    }
}

fn spawn(command: &mut Command) -> (Process, String) {
    let mut process = Process::spawn("the broker", command).unwrap();
    let lines = BufReader::new(process.take_stdout().unwrap()).lines().map(Result::unwrap);
    let mut events = lines.map(|line| serde_json::from_str::<serde_json::Value>(&line).unwrap());
    let serving = events.find(|event| event["event"] != "started").unwrap();
    let address = serving["kafka_listen"].as_str().unwrap_or_else(|| panic!("{serving}"));
    (process, address.to_owned())
}

/// A panic in one of the broker's tasks would only close a connection, so this looks for one.
impl Drop for Broker {
    fn drop(&mut self) {
        if self.process.is_started() {
            self.process.kill().unwrap();
        }
        let log = self.log();
        eprint!("{log}");
        assert!(std::thread::panicking() || !log.contains("panicked"));
    }
}
