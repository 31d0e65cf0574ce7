//! Starts the `palisade-kafka` binary as a single broker.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use palisade_benches::stopwatch::Stopwatch;

/// How long the broker idles before its memory is read.
const IDLE: Duration = Duration::from_secs(2);

/// Returns the time until a broker on an empty directory serves, and then its resident bytes.
#[expect(clippy::disallowed_methods, reason = "the benchmark lets the broker idle")]
pub(crate) fn start_and_idle(directory: &Path) -> (Duration, u64) {
    let own = std::env::current_exe().expect("the benchmark has a path");
    let binary = own.ancestors().nth(2).expect("it is in `deps`").join("palisade-kafka");
    let voter = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port");
    let mut command = Command::new(binary);
    command.arg("--data-dir").arg(directory).arg(format!("--voter-listen={voter}"));
    for flag in ["--listen", "--admin-listen", "--voter-admin-listen", "--kafka-listen"] {
        command.args([flag, "127.0.0.1:0"]);
    }
    let clock = Stopwatch::start();
    let mut broker = command.stdout(Stdio::piped()).spawn().expect("`benches/goals` builds it");
    let lines = BufReader::new(broker.stdout.take().expect("it is piped")).lines();
    assert!(lines.map_while(Result::ok).any(|line| line.starts_with("Kafka broker")));
    let ready = clock.elapsed();

    std::thread::sleep(IDLE);
    let status = std::fs::read_to_string(format!("/proc/{}/status", broker.id())).expect("it runs");
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    let kibibytes: u64 =
        resident.expect("Linux reports it").trim().parse().expect("it is a number");
    broker.kill().and_then(|()| broker.wait()).expect("it is our child");
    (ready, kibibytes << 10)
}
