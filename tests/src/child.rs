//! A child process: the same test binary, running one test that plays the child's role.
//!
//! The parent waits for the child's messages with a timeout, and kills the child by its pid.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use crate::real::TIMEOUT;

/// The environment variable that passes the data directory. It is set only in a child.
const DIRECTORY: &str = "PALISADE_CHILD_DIRECTORY";

/// The prefix that tells the child's messages apart from the test runner's output.
const MARK: char = '@';

/// A running child.
#[derive(Debug)]
pub struct Child {
    process: std::process::Child,
    messages: Receiver<String>,
}

impl Child {
    /// Starts this binary again to run `test` on a data directory.
    #[must_use]
    pub fn start(test: &str, directory: impl AsRef<OsStr>) -> Child {
        Child::start_under(&[], test, directory)
    }

    /// Like [`Child::start`], through a wrapper command that restricts the process and then execs
    /// it.
    #[must_use]
    pub fn start_under(wrapper: &[&str], test: &str, directory: impl AsRef<OsStr>) -> Child {
        let binary = std::env::current_exe().expect("this binary has a path");
        let mut words = wrapper.iter().map(OsStr::new).chain([binary.as_os_str()]);
        let mut process = Command::new(words.next().expect("the command includes the binary"))
            .args(words)
            .args([test, "--exact", "--nocapture", "--test-threads=1"])
            .env(DIRECTORY, directory)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the child process starts");
        let output = process.stdout.take().expect("stdout is piped");
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if let Some((_, word)) = line.split_once(MARK)
                    && sender.send(word.to_owned()).is_err()
                {
                    return;
                }
            }
        });
        Child { process, messages }
    }

    /// Waits for the child's next message.
    #[must_use]
    pub fn next(&self) -> String {
        self.messages.recv_timeout(TIMEOUT).expect("the child sends a message before the timeout")
    }

    /// Sends SIGKILL and waits for the child to exit. Returns its unread messages.
    #[must_use]
    pub fn kill(mut self) -> Vec<String> {
        self.process.kill().expect("the process is our child");
        self.process.wait().expect("the process is our child");
        self.messages.iter().collect()
    }

    /// The data directory, in the child; `None` in an ordinary run of the test.
    #[must_use]
    pub fn directory() -> Option<std::path::PathBuf> {
        std::env::var_os(DIRECTORY).map(Into::into)
    }

    /// Sends a message from the child to the parent.
    pub fn report(word: &str) {
        println!("\n{MARK}{word}");
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // After `kill` the child has already exited. A failed test must not leave it running.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
