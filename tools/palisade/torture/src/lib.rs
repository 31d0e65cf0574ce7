//! `palisade torture`: runs clients on a cluster of real processes, injects one fault after
//! another, and then checks all that the clients have seen. It signals only the processes that it
//! starts.
//!
//! The clients are paced and the checkers are in `palisade-workload`, so this crate is compiled
//! without optimisation. It is internal to the `palisade` command, and its API may change.

#![expect(clippy::missing_errors_doc, reason = "every error here is a message for the user")]

mod backups;
mod certificates;
mod cluster;
mod faults;
mod verdict;

use std::convert::Infallible;
use std::fs::File;
use std::io::{ErrorKind, Write, stdout};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use palisade_cli::TortureArgs;
use palisade_cluster::{PrivateNetwork, Scratch};
use palisade_process::outcome::Outcome;
use palisade_process::signals::StopSignals;
use palisade_sidecar::client::Durability;
use palisade_workload::clients::{Clients, Plan};
use palisade_workload::pace::Pace;
use palisade_workload::timeline::Timeline;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use self::backups::Backups;
use self::cluster::Cluster;
use self::faults::{Fault, Injector};
use self::verdict::Verdict;

/// The pause between two appends of one writer. The history of the whole run stays in memory.
const PACE: Duration = Duration::from_millis(5);

const SAMPLES_MAX: u32 = 4_000;
const SAMPLE_INTERVAL_MIN: Duration = Duration::from_millis(200);

/// Runs the command to its end.
pub fn run(args: &TortureArgs, json: bool) -> anyhow::Result<Outcome> {
    // This may replace the process, so it comes before anything is started.
    let network = PrivateNetwork::enter();
    palisade_process::runtime::run_detached(torture(args, network, json))
}

async fn torture(
    args: &TortureArgs,
    network: Result<PrivateNetwork, String>,
    json: bool,
) -> anyhow::Result<Outcome> {
    let interruption = watch_for_interruption()?;
    let scratch = Scratch::new("torture", args.data_dir.as_deref())?;
    args.html.as_deref().map(check_writable).transpose()?;
    let mut verdict = Verdict::new(args.seed.unwrap_or_else(|| fastrand::u32(..).into()));
    eprintln!("seed {}; working in {}", verdict.seed, scratch.path().display());
    if args.break_rule {
        eprintln!("--break-rule: owners acknowledge too early on purpose, so this run should fail");
    }
    if let Err(reason) = &network {
        verdict.skipped.push(format!("cutting off processes: {reason}"));
    }

    let starting = start(args, scratch.path(), network.ok(), verdict.seed);
    let (mut cluster, mut timeline, clients) = match starting.await {
        Ok(started) => started,
        Err(error) => {
            keep_evidence(scratch);
            return Err(error);
        }
    };
    if let Err(reason) = &cluster.volume {
        verdict.skipped.push(format!("hung and full disks: {reason}"));
    }
    let mut backups = Backups::new(&cluster, scratch.path());
    let started = Instant::now();
    let mut faults = Vec::new();
    let injecting = async {
        let mut injector = Injector::new(&mut cluster, verdict.seed);
        // The broken rule shows only if an owner loses its replicas before it fails itself.
        let mut first = args.break_rule.then_some(Fault::StrandNode);
        // A run without any fault would prove nothing.
        while faults.is_empty() || (started.elapsed() < args.runtime && !interruption.is_finished())
        {
            let fault = first.take().unwrap_or_else(|| injector.choose());
            let began = started.elapsed();
            let text = injector.inject(fault).await?;
            eprintln!("{:7.1} s  {text}", began.as_secs_f64());
            *verdict.faults_by_kind.entry(fault).or_default() += 1;
            faults.push((text.clone(), began..started.elapsed()));
            let recovered = clients.wait_for_recovery(injector.cluster()).await;
            recovered.with_context(|| format!("after \"{text}\""))?;
        }
        anyhow::Ok(())
    };

    let injected = tokio::select! {
        injected = injecting => injected,
        never = backups.take_repeatedly(&clients), if args.backup => match never {},
        never = sample(&mut timeline, &clients, started, args.runtime) => match never {},
    };
    verdict.violations.extend(injected.err().map(|error| format!("{error:#}")));
    verdict.runtime_s = started.elapsed().as_secs();
    verdict.faults = faults.len();
    if args.backup {
        let checked = backups.check(&clients).await;
        verdict.add_backups(backups.finished, checked);
    }
    verdict.add(clients.finish_and_check(&cluster).await);

    verdict.conclude();
    if verdict.passed && args.data_dir.is_none() {
        drop(cluster);
    } else if let Err(error) = cluster.end_and_keep_files() {
        eprintln!("{error:#}");
    }
    if !verdict.passed {
        keep_evidence(scratch);
    }
    if let Some(path) = &args.html {
        std::fs::write(path, timeline.page("palisade torture", &verdict.lines(), &faults))
            .with_context(|| format!("writing {}", path.display()))?;
    }
    print(&verdict, json)
}

async fn sample(
    timeline: &mut Timeline,
    clients: &Clients,
    started: Instant,
    runtime: Duration,
) -> Infallible {
    loop {
        let samples = clients.logs().iter().flat_map(|log| log.samples());
        timeline.sample(started.elapsed(), samples.collect());
        sleep((runtime / SAMPLES_MAX).max(SAMPLE_INTERVAL_MIN)).await;
    }
}

fn print(verdict: &Verdict, json: bool) -> anyhow::Result<Outcome> {
    if json {
        writeln!(stdout(), "{}", serde_json::to_string(verdict)?)?
    } else {
        writeln!(stdout(), "{}", verdict.lines().join("\n"))?
    }
    Ok(if verdict.passed { Outcome::Done } else { Outcome::Failed })
}

/// Returns a task that ends at the first signal.
fn watch_for_interruption() -> anyhow::Result<JoinHandle<()>> {
    let signalled = StopSignals::listen()?.first();
    Ok(tokio::spawn(async move {
        if signalled.await.is_ok() {
            eprintln!(
                "interrupted: finishing one fault and the checks; a second signal exits at once, \
                 and leaves the directory behind"
            );
        }
    }))
}

/// Finds a wrong path before the run, and leaves an existing file as it is.
fn check_writable(path: &Path) -> anyhow::Result<()> {
    let checked = match File::create_new(path) {
        Ok(_) => std::fs::remove_file(path),
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        Err(_) => File::options().append(true).open(path).map(drop),
    };
    checked.with_context(|| format!("creating {}", path.display()))
}

/// Returns once the cluster has formed and serves the clients.
async fn start(
    args: &TortureArgs,
    directory: &Path,
    network: Option<PrivateNetwork>,
    seed: u64,
) -> anyhow::Result<(Cluster, Timeline, Clients)> {
    let mut cluster = Cluster::start(directory, args, network)?;
    let timeline = Timeline::new(cluster.node_names().await?);
    cluster.create_user().await?;
    let durability = if args.break_rule { Durability::Local } else { Durability::Committed };
    let plan = Plan { durability, ..Plan::new(Pace::new(PACE), seed) };
    let clients = Clients::start(&mut cluster, &plan).await?;
    Ok((cluster, timeline, clients))
}

fn keep_evidence(scratch: Scratch) {
    eprintln!("the data and the logs stay in {}", scratch.keep().display());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checking_the_timeline_path_changes_no_file() {
        let directory = tempfile::tempdir().unwrap();
        let [old, new, wrong] = ["old", "new", "no/new"].map(|it| directory.path().join(it));
        std::fs::write(&old, "kept").unwrap();

        let results = [&old, &new, &wrong].map(|path| check_writable(path).is_ok());

        assert_eq!(results, [true, true, false]);
        assert_eq!((std::fs::read(old).unwrap(), new.exists()), (b"kept".to_vec(), false));
    }
}
