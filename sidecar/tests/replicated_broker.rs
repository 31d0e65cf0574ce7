//! Runs three processes of the example `replicated_broker`, and kills the owner under load.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use palisade_cluster::{Process, free_address};
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;

#[expect(dead_code, reason = "the test calls `run` instead of `main`")]
#[path = "../examples/replicated_broker.rs"]
mod example;

/// If this is set, the test's process is a broker with these arguments.
const ARGUMENTS_VARIABLE: &str = "PALISADE_TEST_BROKER";
const TEST: &str = "replicated_broker::acknowledged_records_survive_the_owner_being_killed";
const TIMEOUT: Duration = Duration::from_secs(120);

/// Follows redirections, and tries the brokers in turn after an error.
struct Client<'a> {
    addresses: &'a [String],
    address: String,
    socket: Option<BufReader<TcpStream>>,
}

impl Client<'_> {
    /// Returns the number after `OK`, or `None` if the outcome is unknown.
    fn ask(&mut self, request: &str) -> Option<u64> {
        let reply = self.exchange(request).unwrap_or_default();
        match reply.split_once(' ') {
            Some(("OK", number)) => return Some(number.parse().unwrap()),
            Some(("MOVED", address)) => address.clone_into(&mut self.address),
            _ => self.address.clone_from(&self.addresses[fastrand::usize(..3)]),
        }
        self.socket = None;
        pause();
        None
    }

    fn exchange(&mut self, request: &str) -> std::io::Result<String> {
        if self.socket.is_none() {
            let socket = TcpStream::connect(&self.address)?;
            socket.set_read_timeout(Some(Duration::from_secs(10)))?;
            self.socket = Some(BufReader::new(socket));
        }
        self.socket.as_mut().unwrap().get_mut().write_all(format!("{request}\n").as_bytes())?;
        self.line()
    }

    fn line(&mut self) -> std::io::Result<String> {
        let mut line = String::new();
        self.socket.as_mut().unwrap().read_line(&mut line)?;
        Ok(line.trim_end().to_owned())
    }
}

#[expect(clippy::disallowed_methods, reason = "the test polls real processes")]
fn pause() {
    std::thread::sleep(Duration::from_millis(10));
}

fn within_timeout(mut condition: impl FnMut() -> bool) -> bool {
    let until = SystemClock.now().boottime + TIMEOUT;
    while SystemClock.now().boottime < until {
        if condition() {
            return true;
        }
        pause();
    }
    false
}

#[test]
fn acknowledged_records_survive_the_owner_being_killed() {
    if let Ok(arguments) = std::env::var(ARGUMENTS_VARIABLE) {
        let arguments: Vec<_> = arguments.lines().map(str::to_owned).collect();
        return tokio::runtime::Runtime::new().unwrap().block_on(example::run(&arguments)).unwrap();
    }
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let names = ["a", "b", "c"];
    let addresses = [(); 3].map(|()| free_address().unwrap().to_string());
    let voters = names.map(|name| format!("{name}={}", free_address().unwrap())).join(",");
    let start = |(name, address): (&str, &String)| {
        let arguments =
            format!("{name}\n{}\n{address}\n{voters}", directory.path().join(name).display());
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["--exact", TEST, "--nocapture"])
            .env(ARGUMENTS_VARIABLE, arguments)
            .stdout(Stdio::null());
        (address.clone(), Process::spawn(name, &mut command).unwrap())
    };
    let mut brokers: BTreeMap<_, _> = names.into_iter().zip(&addresses).map(start).collect();
    let client = || Client { addresses: &addresses, address: addresses[0].clone(), socket: None };
    let acknowledged = Mutex::new(BTreeMap::new());
    let is_over = AtomicBool::new(false);
    let count = || acknowledged.lock().unwrap().len();
    let mut reader = client();

    let has_failed_over = std::thread::scope(|scope| {
        for writer in 0..4 {
            let mut client = client();
            let acknowledged = &acknowledged;
            let is_over = &is_over;
            scope.spawn(move || {
                for record in (0..)
                    .map(|number| format!("{writer}-{number}"))
                    .take_while(|_| !is_over.load(Ordering::Relaxed))
                {
                    if let Some(offset) = client.ask(&format!("PUT {record}")) {
                        assert_eq!(acknowledged.lock().unwrap().insert(offset, record), None);
                    }
                }
            });
        }
        let has_failed_over = within_timeout(|| count() >= 300 && reader.ask("GET 0").is_some())
            && {
                drop(brokers.remove(&reader.address));
                let before = count();
                within_timeout(|| count() >= before + 300)
            };
        is_over.store(true, Ordering::Relaxed);
        has_failed_over
    });

    assert!(has_failed_over && brokers.len() == 2, "{} records were acknowledged", count());
    let acknowledged = acknowledged.into_inner().unwrap();
    let mut reader = client();
    let mut log = Vec::new();
    assert!(within_timeout(|| {
        let records = reader.ask(&format!("GET {}", log.len()));
        log.extend((0..records.unwrap_or(0)).map(|_| reader.line().unwrap()));
        records == Some(0)
    }));
    for (offset, record) in acknowledged {
        assert_eq!(log.get(usize::try_from(offset).unwrap()), Some(&record));
    }
}
