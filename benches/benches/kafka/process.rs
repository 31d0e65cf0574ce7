//! Starts the `palisade-kafka` binary as a single broker.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use palisade_benches::built_program;
use palisade_benches::stopwatch::Stopwatch;
use palisade_cluster::{Process, free_address};

/// How long the broker idles before its memory is read.
const IDLE: Duration = Duration::from_secs(2);

/// Returns the time until a broker on an empty directory serves, and then its resident bytes.
#[expect(clippy::disallowed_methods, reason = "the benchmark lets the broker idle")]
pub(crate) fn start_and_idle(directory: &Path) -> (Duration, u64) {
    let mut command = built_program("palisade-kafka");
    let voter = free_address().expect("a port");
    command.arg("--data-dir").arg(directory).arg(format!("--voter-listen={voter}"));
    for flag in ["--listen", "--admin-listen", "--voter-admin-listen", "--kafka-listen"] {
        command.args([flag, "127.0.0.1:0"]);
    }
    let clock = Stopwatch::start();
    let broker = Process::spawn("the broker", command.stdout(Stdio::piped()));
    let mut broker = broker.expect("`benches/goals` builds it");
    let lines = BufReader::new(broker.take_stdout().expect("it is piped")).lines();
    assert!(lines.map_while(Result::ok).any(|line| line.starts_with("Kafka broker")));
    let ready = clock.elapsed();

    std::thread::sleep(IDLE);
    (ready, broker.memory_bytes("VmRSS").expect("it runs"))
}
