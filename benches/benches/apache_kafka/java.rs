//! Runs the programs in Kafka's jars.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::topic::{RECORD_BYTES, Topic};

pub(crate) struct Java {
    class_path: PathBuf,
}

/// Runs a program to its end, and returns its last line.
pub(crate) fn last_line(command: &mut Command) -> String {
    let output = command.output().expect("java is installed");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default().to_owned()
}

/// Returns the number that starts a field of a comma-separated line.
fn field(line: &str, index: usize) -> f64 {
    let word = line.split(',').nth(index).and_then(|field| field.split_whitespace().next());
    word.and_then(|word| word.parse().ok()).unwrap_or_else(|| panic!("no field {index}: {line}"))
}

impl Java {
    pub(crate) fn from_environment() -> Option<Java> {
        let directory = PathBuf::from(std::env::var_os("PALISADE_BENCH_KAFKA_JARS")?);
        Some(Java { class_path: directory.join("*") })
    }

    /// The heap and the collector are set as in Kafka's start scripts.
    pub(crate) fn command(&self, class: &str) -> Command {
        let mut command = Command::new("java");
        command.args(["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"]);
        command.args(["-Duser.language=en", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]);
        command.arg("-cp").arg(&self.class_path).arg(class).stdin(Stdio::null());
        command
    }

    fn run_tool(&self, name: &str, topic: &Topic, records: u64, flags: &str) -> String {
        let mut tool = self.command(&format!("org.apache.kafka.tools.{name}"));
        tool.args(["--bootstrap-server", &topic.brokers.addresses()[0].to_string()]);
        tool.args(["--topic", topic.name, "--num-records", &records.to_string()]);
        last_line(tool.args(flags.split_whitespace()))
    }

    /// Returns the records per second of a producer with the default settings.
    pub(crate) fn producer_performance(&self, topic: &Topic, records: u64) -> f64 {
        let flags = format!("--throughput -1 --record-size {RECORD_BYTES}");
        let line = self.run_tool("ProducerPerformance", topic, records, &flags);
        assert!(field(&line, 0) >= records as f64, "some records were not sent: {line}");
        field(&line, 1)
    }

    /// Returns the records per second of a new group, without the time that it takes to join.
    pub(crate) fn consumer_performance(&self, topic: &Topic, records: u64) -> f64 {
        let line = self.run_tool("ConsumerPerformance", topic, records, "--timeout 60000");
        assert!(field(&line, 4) >= records as f64, "some records were not read: {line}");
        field(&line, 9)
    }
}
