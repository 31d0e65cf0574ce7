//! Brokers with one mistake each, all of which the kit must catch.

mod log;
mod mistake;

use std::time::Duration;

use futures_util::future::try_join_all;
use palisade_sidecar::admin::{AdminChange, ConfigureRequest, CreateStreamRequest};
use palisade_sidecar::types::Policy;
use palisade_sidecar::{NodeAgent, NodeConfig};
use palisade_test_host::sweep::Sweep;
use palisade_testkit::{Check, Error, Failure, Fault, Simulation};

use self::log::BrokenLog;
use self::mistake::Mistake;
use crate::lines::{PipelinedClient, serve};

async fn run(config: NodeConfig, mistake: Mistake) -> Result<(), Error> {
    let host = config.listen.ip();
    let node = NodeAgent::start(config).await?;
    let serving = async {
        while node.engine().is_none() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let serve_log = async |index| {
            let log = BrokenLog::new(node.engine().unwrap(), host, index, mistake);
            serve(host, index, async |line| log.put(line).await, async |at| log.get(at).await).await
        };
        try_join_all((0..2).map(&serve_log)).await.map(drop)
    };
    tokio::select! {
        served = serving => served,
        error = node.failed() => Err(error.into()),
    }
}

fn simulation(mistake: Mistake) -> Simulation {
    let partitions = if mistake == Mistake::ChecksOwnershipPerStream { 2 } else { 1 };
    Simulation::new(move |config| run(config, mistake), || PipelinedClient(0))
        .stream("lines", Policy::SelfElect)
        .partitions(partitions, PipelinedClient)
}

#[test]
fn each_mistake_is_caught_within_100_seeds_and_half_of_them_within_10() {
    let seeds_needed = Sweep::chosen().cases(Mistake::ALL).map(|(mistake, expected)| {
        let simulation = simulation(mistake);
        let mut reports = (0..100).map(|seed| simulation.run_seed(seed));
        let report = reports.find(|it| !it.violations.is_empty());
        let report = report.unwrap_or_else(|| panic!("{mistake:?} is not caught"));
        let first = report.violations[0].to_string();
        assert!(expected.iter().any(|it| first.contains(it)), "{mistake:?}: {first}");
        report.seed + 1
    });

    let (quick, slow): (Vec<_>, Vec<_>) = seeds_needed.partition(|seeds| *seeds <= 10);
    assert!(quick.len() >= slow.len(), "{quick:?}, {slow:?}");
}

#[test]
fn cached_end_of_an_isolated_owner_is_caught_in_every_seed() {
    let simulation = simulation(Mistake::ReadsEndFromCache).script(async |cluster| {
        tokio::time::sleep(Duration::from_secs(2)).await;
        cluster.inject(Fault::Isolation, cluster.owner()).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        Ok(())
    });

    for seed in 0..5 {
        let violations = simulation.run_seed(seed).violations;
        let first = violations.first().unwrap_or_else(|| panic!("seed {seed} has passed"));
        assert!(first.to_string().contains("a stale read"), "seed {seed}: {first}");
    }
}

#[test]
fn shared_answer_is_caught_within_10_seeds() {
    let simulation = simulation(Mistake::SharesAnswers);

    let first = (0..10).find_map(|seed| simulation.run_seed(seed).violations.into_iter().next());

    assert!(first.expect("a seed fails").to_string().contains("a stale read"));
}

#[test]
fn stream_with_one_replica_passes_unless_its_broker_acknowledges_early() {
    let alone = |mistake| {
        let stream =
            CreateStreamRequest { name: "lines".into(), replicas: 1, ..Default::default() };
        let simulation = simulation(mistake).faults(&[Fault::Kill, Fault::PowerCut]);
        simulation.stream_with(ConfigureRequest::new(AdminChange::CreateStream(stream)))
    };

    alone(Mistake::None).run(0..2).unwrap();

    let failure = alone(Mistake::AcknowledgesBeforeSync).shrink_for(Duration::ZERO).run(0..20);
    assert_eq!(failure.unwrap_err().report.violations[0].check, Check::Safety);
}

#[test]
fn broker_without_a_mistake_passes_on_two_partitions() {
    let seeds = Sweep::chosen().seeds(0..6);
    simulation(Mistake::None).partitions(2, PipelinedClient).run(seeds).unwrap();
}

#[test]
fn failure_is_shrunk_and_names_the_wrong_answer_and_the_replay() {
    let simulation = simulation(Mistake::RefusesAfterAnyError).shrink_for(Duration::MAX);
    let fail_from = |seed| simulation.run(seed..100).err();
    let failures = std::iter::successors(fail_from(0), |last| fail_from(last.report.seed + 1));

    // Some seeds need more faults, and any change of timing alters which seed fails first.
    let is_small = |failure: &Failure| failure.report.faults.values().sum::<u64>() <= 3;
    let failure = failures.take(5).find(is_small).expect("a failure shrinks to three faults");

    let text = failure.to_string();
    assert_eq!(failure.report.violations[0].check, Check::Safety);
    assert!(text.contains("was refused by n") && text.contains("of the seed's"), "{text}");
    assert!(text.contains(&format!("PALISADE_SIMULATION_SEED={} cargo test", failure.report.seed)));
}

/// A mistake that few seeds show can slip through the test above after any change of timing.
#[test]
#[ignore = "it measures the kit, and takes minutes"]
fn share_of_seeds_that_catch_each_mistake() {
    let chosen = std::env::var("MISTAKE").unwrap_or_default();
    for (mistake, _) in Mistake::ALL {
        if format!("{mistake:?}").contains(&chosen) {
            let simulation = simulation(mistake);
            let caught = (0..50).filter(|seed| !simulation.run_seed(*seed).violations.is_empty());
            println!("{mistake:?}: {} of 50 seeds", caught.count());
        }
    }
}
