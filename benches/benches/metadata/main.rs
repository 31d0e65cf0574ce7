//! Question: does the metadata role meet its goals at scale?
//!
//! Workload: three voters on loopback with their logs on the device, up to 1,000 simulated nodes,
//! and 100,000 partitions.
//!
//! Goals: one for each row below, and no lease lost in any run.

mod cluster;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use cluster::{Cluster, Nodes, TIMEOUT, admitted, create, millis_since, threads, wait_until};
use criterion::{BatchSize, Criterion, Throughput};
use palisade_benches::figure::{Goal, Relation, Spread};
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_tracking, is_wanted, rounds, scaled, scaled_time,
};
use palisade_benches::scratch::Scratch;
use palisade_engine::id::StorageId;
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::LeaseAccount;
use palisade_sidecar::Timings;
use palisade_sidecar::types::OperationId;
use palisade_sidecar_metadata::state::{Command, Done, Proposal, RegisterNode, View};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_voter::member::MetadataRole;

const NODES: u64 = 1_000;
const STREAMS: u64 = 100;
const PARTITIONS_PER_STREAM: u32 = 1_000;
/// The number of nodes that track their leases during leader fail-overs.
const WATCHING_NODES: u64 = 100;
/// The number of fail-overs per sample. The sample is the slowest of them.
const FAIL_OVERS: u64 = 10;
const CLIENTS: u64 = 64;
/// The number of changes that a client sends at once.
const CHANGES_AT_ONCE: u64 = 100;
/// How long one sample of changes or renewals takes.
const SAMPLE: Duration = Duration::from_secs(4);

fn goal(work: impl Into<String>, unit: &'static str, goal: Goal) -> Comparison {
    let relation = Relation::Ratio;
    Comparison { work: work.into(), unit, beside: "", relation, goal: Some(goal) }
}

/// Returns the p99 latency of lease renewals, in milliseconds.
fn p99(accounts: &[LeaseAccount]) -> f64 {
    let mut all: Vec<_> = accounts.iter().flat_map(|account| &account.renewals).collect();
    all.sort_unstable();
    all.get(all.len() * 99 / 100).map_or(f64::NAN, |renewal| renewal.as_secs_f64() * 1e3)
}

fn lost(accounts: &[LeaseAccount]) -> u64 {
    accounts.iter().map(|account| account.lapses + account.declared_gone).sum()
}

/// Measures the time from a leader's crash to the first change that its successor admits, and
/// counts lost leases.
fn fail_over(table: &mut RatioTable, scratch: &Path, name: &str, timings: Timings, limit_ms: f64) {
    let work = format!("slowest of {FAIL_OVERS} leader fail-overs, {name} timings");
    if !is_wanted(&work) {
        return;
    }
    let mut cluster = Cluster::start(&scratch.join(name), timings);
    let nodes = Nodes::start(&cluster, scaled(WATCHING_NODES), 1);
    let mut all = Vec::new();
    table.alone(goal(work, "ms", Goal::AtMost(limit_ms)), || {
        let mut slowest = 0f64;
        for _ in 0..scaled(FAIL_OVERS) {
            let leader = cluster.leader();
            let role = cluster.role(cluster.other_than(leader));
            let died = SystemClock.now();
            let asking = std::thread::spawn(move || {
                let runtime = threads(1);
                loop {
                    // A second leader change can leave the outcome unknown, so retry until a change
                    // is admitted.
                    let answer = runtime.block_on(role.propose(Command::Noop, TIMEOUT));
                    let took = millis_since(died);
                    if matches!(answer, Answer::Admitted { .. }) {
                        break took;
                    }
                    assert!(took < TIMEOUT.as_secs_f64() * 1e3, "{answer:?}");
                }
            });
            cluster.crash(leader);
            let took = asking.join().expect("a change is admitted");
            all.push(took);
            slowest = slowest.max(took);
            cluster.start_voter(leader);
            nodes.wait_for_sessions(&cluster);
        }
        slowest
    });
    let accounts = nodes.stop();
    let count = all.len();
    let spread = Spread::of(&all).expect("there were some");
    let lost = lost(&accounts);
    table.note(format!("{name} timings: {count} fail-overs in {spread} ms; {lost} leases lost"));
    cluster.stop_all();
}

/// Measures the slowest response to a change on the only remaining voter.
fn without_majority(table: &mut RatioTable, scratch: &Path) {
    let work = "slowest of 20 refusals without a majority";
    if !is_wanted(work) {
        return;
    }
    let mut cluster = Cluster::start(&scratch.join("majority"), Timings::default());
    let last = cluster.leader();
    for index in 0..3 {
        if index != last {
            cluster.crash(index);
        }
    }
    let deadline = Duration::from_secs(2);
    table.alone(goal(work, "ms", Goal::AtMost(2000.0)), || {
        let mut slowest = 0f64;
        for number in 0..scaled(20) {
            let asked = SystemClock.now();
            let change = create(format!("s{number}"), 1);
            let answer = cluster.run(last, cluster.role(last).propose(change, deadline));
            assert!(!matches!(answer, Answer::Admitted { .. }), "{answer:?}");
            slowest = slowest.max(millis_since(asked));
        }
        slowest
    });
    cluster.stop_all();
}

/// Creates and deletes streams until `is_over` is set. Returns the number of admitted changes.
async fn churn_streams(role: MetadataRole, client: String, is_over: Arc<AtomicBool>) -> u64 {
    let mut count = 0;
    while !is_over.load(Ordering::Relaxed) {
        let creates = (0..CHANGES_AT_ONCE).map(|number| create(format!("{client}-{number}"), 1));
        let created = role.propose_many(creates.collect(), TIMEOUT).await;
        let deletes = created.iter().filter_map(|answer| match answer {
            Answer::Admitted { response: Done::StreamCreated { stream }, .. } => {
                Some(Command::DeleteStream { stream: *stream, expected_version: None })
            }
            _ => None,
        });
        let deleted = role.propose_many(deletes.collect(), TIMEOUT).await;
        count += admitted(&created) + admitted(&deleted);
    }
    count
}

/// Measures changes per second through the leader, and how stale any voter's status gets under that
/// load.
fn changes(table: &mut RatioTable, scratch: &Path) {
    let work =
        format!("creates and deletes admitted, {CLIENTS} clients, {CHANGES_AT_ONCE} at once");
    if !is_wanted(&work) {
        return;
    }
    let mut cluster = Cluster::start(&scratch.join("changes"), Timings::default());
    let nodes = Nodes::start(&cluster, 3, 1);
    let leader = cluster.leader();
    let oldest = AtomicU64::new(0);
    table.alone(goal(work, "changes/s", Goal::AtLeast(20_000.0)), || {
        let is_over = Arc::new(AtomicBool::new(false));
        let started = SystemClock.now();
        let clients = threads(1);
        let mut running = tokio::task::JoinSet::new();
        for client in 0..CLIENTS {
            let work = churn_streams(cluster.role(leader), format!("c{client}"), is_over.clone());
            running.spawn_on(work, clients.handle());
        }
        wait_until("the end of a sample", || {
            for index in cluster.live() {
                oldest.fetch_max(cluster.role(index).quorum_status().age_ms, Ordering::Relaxed);
            }
            SystemClock.now().elapsed_for_holder(started) > scaled_time(SAMPLE)
        });
        is_over.store(true, Ordering::Relaxed);
        let counts = clients.block_on(running.join_all());
        #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
        let rate = counts.iter().sum::<u64>() as f64 / (millis_since(started) / 1e3);
        rate
    });
    let oldest = oldest.into_inner();
    table.note(format!("oldest status of any voter under that load: {oldest} ms (goal: < 1000)"));
    table.note(format!("leases lost under that load: {}", lost(&nodes.stop())));
    cluster.stop_all();
}

/// Returns the resident memory of this process. Source: proc_pid_statm(5).
fn resident_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = text.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.unwrap_or_default() * rustix::param::page_size() as u64
}

/// Measures creation time, memory, renewals under load and restart time, all at full scale.
fn full_size(table: &mut RatioTable, scratch: &Path) {
    let partitions = scaled(STREAMS) * u64::from(PARTITIONS_PER_STREAM);
    let nodes_count = scaled(NODES);
    let work = format!("{nodes_count} nodes, {partitions} partitions");
    if !is_wanted(&work) {
        return;
    }
    let before = BusyTime::now();
    let mut cluster = Cluster::start(&scratch.join("full"), Timings::default());
    let nodes = Nodes::start(&cluster, nodes_count, 1);
    let resident = resident_bytes();
    let started = SystemClock.now();
    let creates = (0..scaled(STREAMS)).map(|n| create(format!("s{n}"), PARTITIONS_PER_STREAM));
    let leader = cluster.leader();
    let created =
        cluster.run(leader, cluster.role(leader).propose_many(creates.collect(), TIMEOUT));
    assert_eq!(admitted(&created), scaled(STREAMS));
    wait_until("all voters have applied it", || {
        cluster.live().all(|index| cluster.role(index).view().partition_count() == partitions)
    });
    let created_s = millis_since(started) / 1e3;
    let creating = goal(format!("{work}: creating all of them"), "s", Goal::AtMost(10.0));
    table.gathered(creating, vec![created_s], before);
    // This process holds three voters, plus the pushes that one of them sends.
    #[expect(clippy::cast_precision_loss, reason = "the size is only displayed")]
    let bytes = resident_bytes().saturating_sub(resident) as f64 / 3.0 / partitions as f64;
    let memory = goal(format!("{work}: memory per partition and voter"), "B", Goal::AtMost(1024.0));
    table.gathered(memory, vec![bytes], before);
    drop(nodes.stop());

    let before = BusyTime::now();
    let mut samples = Vec::new();
    let mut lost_leases = 0;
    for round in 0..rounds() as u64 {
        let accounts = renew_under_load(&mut cluster, nodes_count, round);
        lost_leases += lost(&accounts);
        samples.push(p99(&accounts));
    }
    let renewing = format!("{work}: p99 of renewals during creates, snapshots and a new leader");
    table.gathered(goal(renewing, "ms", Goal::AtMost(100.0)), samples, before);
    table.note(format!("{lost_leases} leases lost in those runs"));

    let before = BusyTime::now();
    let mut samples = Vec::new();
    for _ in 0..rounds() {
        cluster.stop_all();
        let started = SystemClock.now();
        (0..3).for_each(|index| cluster.start_voter(index));
        cluster.leader();
        wait_until("everything is back", || {
            cluster.live().all(|index| cluster.role(index).view().partition_count() >= partitions)
        });
        samples.push(millis_since(started) / 1e3);
    }
    let restarting = goal(format!("{work}: restart of all voters"), "s", Goal::AtMost(15.0));
    table.gathered(restarting, samples, before);
    cluster.stop_all();
}

fn renew_under_load(cluster: &mut Cluster, nodes_count: u64, round: u64) -> Vec<LeaseAccount> {
    // In each round the nodes register as new incarnations, so all partitions get new terms.
    let nodes = Nodes::start(cluster, nodes_count, round + 2);
    let leader = cluster.leader();
    let is_over = Arc::new(AtomicBool::new(false));
    let clients = threads(1);
    // Send the changes to a voter that stays up. It forwards them to the current leader.
    let role = cluster.role(cluster.other_than(leader));
    let changing = clients.spawn(churn_streams(role, format!("r{round}"), is_over.clone()));
    for index in cluster.live() {
        cluster.run(index, cluster.role(index).begin_snapshot()).expect("a running voter");
    }
    let started = SystemClock.now();
    let sample = scaled_time(SAMPLE);
    wait_until("half of a sample", || SystemClock.now().elapsed_for_holder(started) > sample / 2);
    cluster.crash(leader);
    wait_until("the rest of a sample", || {
        SystemClock.now().elapsed_for_holder(started) > sample * 2
    });
    nodes.wait_for_sessions(cluster);
    is_over.store(true, Ordering::Relaxed);
    clients.block_on(changing).expect("a client exits cleanly");
    let accounts = nodes.stop();
    cluster.start_voter(leader);
    accounts
}

/// Benchmarks the state machine alone: one entry with 1,000 creates, on top of 100,000 partitions.
fn track(criterion: &mut Criterion) {
    let proposal = |command| Proposal { operation: OperationId::random(), command };
    let register = |number: u64| {
        proposal(Command::RegisterNode(RegisterNode {
            name: format!("n{number}"),
            rack: String::new(),
            incarnation: 1,
            storage: StorageId(number.into()),
            data_address: "127.0.0.1:1".into(),
            admin_address: "127.0.0.1:2".into(),
            known_as: None,
        }))
    };
    let mut view = View::default();
    view.apply(1, &(0..NODES).map(register).collect::<Vec<_>>());
    let large = (0..STREAMS).map(|n| proposal(create(format!("s{n}"), PARTITIONS_PER_STREAM)));
    view.apply(2, &large.collect::<Vec<_>>());
    let creates: Vec<Proposal> =
        (0..1000).map(|number| proposal(create(format!("x{number}"), 1))).collect();
    let mut group = criterion.benchmark_group("metadata");
    group.throughput(Throughput::Elements(1000));
    group.bench_function("apply_creates", |bencher| {
        bencher.iter_batched(
            || view.clone(),
            |mut view| view.apply(3, &creates),
            BatchSize::LargeInput,
        );
    });
    group.throughput(Throughput::Elements(STREAMS * u64::from(PARTITIONS_PER_STREAM)));
    group.bench_function("encode", |bencher| bencher.iter(|| view.encode()));
    let bytes = view.encode();
    group.bench_function("decode", |bencher| bencher.iter(|| View::decode(&bytes)));
    group.finish();
}

fn main() {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    if is_measuring() {
        let mut table = RatioTable::new("metadata", env!("CARGO_TARGET_TMPDIR"));
        without_majority(&mut table, scratch.path());
        fail_over(&mut table, scratch.path(), "default", Timings::default(), 3000.0);
        fail_over(&mut table, scratch.path(), "fast", Timings::fast(), 1000.0);
        changes(&mut table, scratch.path());
        full_size(&mut table, scratch.path());
        table.finish();
    }
    if is_tracking() {
        let mut criterion = Criterion::default()
            .sample_size(10)
            .warm_up_time(Duration::from_millis(500))
            .measurement_time(Duration::from_secs(2))
            .configure_from_args();
        track(&mut criterion);
        criterion.final_summary();
    }
}
