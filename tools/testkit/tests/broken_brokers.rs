//! One broker with four common mistakes. Each is caught, at a seed that the sound broker passes.

use std::cell::RefCell;
use std::time::Duration;

use palisade_engine::{AppendOptions, Durability, Offset, Partition, RecordBatch};
use palisade_sidecar::types::Policy;
use palisade_sidecar::{NodeAgent, NodeConfig};
use palisade_testkit::{Check, Error, Fault, Simulation};
use tokio::time::timeout;

use crate::example::LineClient;
use crate::lines::{read_latest, serve};

const APPEND_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    AcknowledgesLocalSync,
    RetriesWithoutProducer,
    RefusesUnknown,
    ReadsFromCache,
}

async fn run(config: NodeConfig, mistake: Mistake) -> Result<(), Error> {
    let host = config.listen.ip();
    let node = NodeAgent::start(config).await?;
    let owned = || node.engine().and_then(|it| it.partition(&it.owned("lines").first()?.0));
    // The end of the log as of this node's last append. It is right until another node takes over.
    let cached_end = RefCell::new(None);
    let put = async |record: &str| {
        let Some(log) = owned() else { return Ok(None) };
        let offset = append(&log, record, mistake).await?;
        cached_end.replace(offset.map(|offset| offset.0 + 1));
        Ok(offset)
    };
    let get = async |from| {
        let log = owned().ok_or("not the owner")?;
        if mistake == Mistake::ReadsFromCache && *cached_end.borrow() == Some(from) {
            return Ok(Vec::new());
        }
        read_latest(&log, from).await
    };
    tokio::select! {
        served = serve(host, put, get) => served,
        error = node.failed() => Err(error.into()),
    }
}

async fn append(log: &Partition, record: &str, mistake: Mistake) -> Result<Option<Offset>, Error> {
    let batch = RecordBatch::single(record.as_bytes())?;
    let mut options = AppendOptions::default();
    if mistake == Mistake::AcknowledgesLocalSync {
        options.durability = Durability::Local;
    }
    match (timeout(APPEND_TIMEOUT, log.append(batch.clone(), options)).await, mistake) {
        (Err(_), Mistake::RetriesWithoutProducer) => {
            Ok(Some(log.append(batch, options).await?.base_offset))
        }
        (Err(_), Mistake::RefusesUnknown) => Ok(None),
        (appended, _) => Ok(Some(appended??.base_offset)),
    }
}

fn assert_caught(mistake: Mistake, expected: &str) {
    let simulation = |made| {
        let simulation = Simulation::new(move |config| run(config, made), || LineClient)
            .stream("lines", Policy::SelfElect);
        match mistake {
            // An early acknowledgement also shows as a stale read, before any record is lost.
            Mistake::AcknowledgesLocalSync => simulation.allow_stale_reads(),
            // With all faults, this takes dozens of seeds.
            Mistake::ReadsFromCache => simulation.faults(&[Fault::Isolation]),
            _ => simulation,
        }
    };

    let failure = simulation(mistake).run(0..100).map(drop).unwrap_err();

    println!("{failure}");
    let seed = failure.report.seed;
    let violations = &failure.report.violations;
    assert!(violations.iter().all(|violation| violation.check == Check::Safety));
    assert!(violations.iter().any(|violation| violation.text.contains(expected)));
    assert!(failure.to_string().contains(&format!("PALISADE_SIMULATION_SEED={seed} cargo test")));
    assert_eq!(simulation(Mistake::None).run_seed(seed).violations, []);
}

#[test]
fn acknowledging_after_a_local_sync_is_caught() {
    assert_caught(Mistake::AcknowledgesLocalSync, "is lost");
}

#[test]
fn retrying_without_a_producer_id_is_caught() {
    assert_caught(Mistake::RetriesWithoutProducer, "is a duplicate");
}

#[test]
fn reporting_an_unknown_outcome_as_refused_is_caught() {
    assert_caught(Mistake::RefusesUnknown, "was refused");
}

#[test]
fn reading_from_a_cache_is_caught() {
    assert_caught(Mistake::ReadsFromCache, "a stale read");
}
