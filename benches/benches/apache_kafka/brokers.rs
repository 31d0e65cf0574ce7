//! Starts a cluster of either kind on loopback. Each broker's process also runs a voter.

use std::fs::File;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use palisade_benches::built_program;
use palisade_benches::scratch::files_below;
use palisade_cluster::{Process, free_address};
use rustix::fs::{Advice, fadvise};

use crate::java::{Java, last_line};

/// Any 16 bytes in base64.
const KAFKA_CLUSTER_ID: &str = "cGFsaXNhZGUtYmVuY2hlcw";

/// Dropping this kills the brokers.
pub(crate) struct Brokers {
    directory: PathBuf,
    addresses: Vec<SocketAddr>,
    processes: Vec<Process>,
}

fn free() -> SocketAddr {
    free_address().expect("a free port")
}

/// Chooses the voters' addresses. Also returns them as a list, each after its `label`.
fn voters(count: usize, label: fn(usize) -> String) -> (Vec<SocketAddr>, String) {
    let addresses: Vec<_> = (0..count).map(|_| free()).collect();
    let list: Vec<_> = (0..count).map(|id| format!("{}{}", label(id), addresses[id])).collect();
    (addresses, list.join(","))
}

impl Brokers {
    fn new(directory: PathBuf) -> Brokers {
        std::fs::create_dir(&directory).expect("the scratch directory is writable");
        Brokers { directory, addresses: Vec::new(), processes: Vec::new() }
    }

    fn start(&mut self, address: SocketAddr, command: &mut Command) {
        let process = Process::spawn("a broker", command.stdout(Stdio::null()));
        self.processes.push(process.expect("`benches/rivals` provides the program"));
        self.addresses.push(address);
    }

    pub(crate) fn palisade(directory: PathBuf, count: usize) -> Brokers {
        let mut brokers = Brokers::new(directory);
        let (_, voters) = voters(count, |id| format!("n{id}="));
        for id in 0..count {
            let mut command = built_program("palisade-kafka");
            let address = free();
            command.args(["run", "--ends-with-parent", "--shards=1", "--voters", &voters]);
            command.args([format!("--name=n{id}"), format!("--kafka-listen={address}")]);
            for flag in ["--listen", "--admin-listen", "--voter-admin-listen"] {
                command.arg(format!("{flag}={}", free()));
            }
            // Several brokers would all pin their shards to the same core.
            command.args((count > 1).then_some("--unpinned"));
            command.arg("--data-dir").arg(brokers.directory.join(id.to_string()));
            brokers.start(address, command.env("PALISADE_LOG", "error"));
        }
        brokers
    }

    pub(crate) fn kafka(java: &Java, directory: PathBuf, count: usize) -> Brokers {
        Brokers::kafka_with(java, directory, count, "")
    }

    /// `settings` has further lines of each broker's properties.
    pub(crate) fn kafka_with(
        java: &Java,
        directory: PathBuf,
        count: usize,
        settings: &str,
    ) -> Brokers {
        let mut brokers = Brokers::new(directory);
        let (controllers, voters) = voters(count, |id| format!("{id}@"));
        for (id, controller) in controllers.iter().enumerate() {
            let data = brokers.directory.join(id.to_string());
            let address = free();
            let properties = format!(
                "process.roles=broker,controller\n\
                 node.id={id}\n\
                 controller.quorum.voters={voters}\n\
                 controller.listener.names=CONTROLLER\n\
                 listeners=PLAINTEXT://{address},CONTROLLER://{controller}\n\
                 log.dirs={}\n\
                 min.insync.replicas={}\n\
                 offsets.topic.replication.factor={count}\n\
                 group.initial.rebalance.delay.ms=0\n\
                 {settings}",
                data.display(),
                count / 2 + 1,
            );
            let file = data.with_extension("properties");
            std::fs::write(&file, properties).expect("the scratch directory is writable");
            let format = ["format", "--cluster-id", KAFKA_CLUSTER_ID, "--config"];
            last_line(java.command("kafka.tools.StorageTool").args(format).arg(&file));
            brokers.start(address, java.command("kafka.Kafka").arg(&file));
        }
        brokers
    }

    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Drops the synced pages of the brokers' files from the page cache.
    pub(crate) fn drop_pages(&self) {
        for (path, _) in files_below(&self.directory) {
            match File::open(&path) {
                Ok(file) => fadvise(file, 0, None, Advice::DontNeed).expect("a file has pages"),
                // A running broker replaces some of its files.
                Err(error) => assert_eq!(error.kind(), ErrorKind::NotFound, "{}", path.display()),
            }
        }
    }
}
