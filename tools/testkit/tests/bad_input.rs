//! A run that proves nothing fails, and says what to do.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use palisade_sidecar::types::Policy;
use palisade_testkit::{Check, Fault, Member, Simulation};

use crate::example::{LineClient, start};

fn assert_fails(simulation: &Simulation, expected: &str) {
    let failure = simulation.run(0..1).map(drop).unwrap_err();

    let first = &failure.report.violations[0];
    assert!(first.check == Check::Run && first.text.contains(expected), "{failure}");
}

#[test]
fn real_sockets_files_and_threads_are_refused() {
    for kind in 0..4 {
        let broker = move |config| async move {
            match kind {
                0 => drop(std::net::TcpListener::bind("127.0.0.1:0")?),
                1 => drop(tokio::net::TcpListener::bind("127.0.0.1:0").await?),
                2 => std::fs::write(concat!(env!("CARGO_TARGET_TMPDIR"), "/stray"), "")?,
                _ => std::thread::spawn(|| {}).join().unwrap(),
            }
            start(config).await
        };

        let simulation = Simulation::new(broker, || LineClient).stream("lines", Policy::SelfElect);

        assert_fails(&simulation, "cannot use real sockets, files or threads");
    }
}

#[test]
fn run_that_acknowledges_nothing_fails() {
    let idle = Simulation::new(|_| std::future::pending(), || LineClient);

    assert_fails(&idle.without_voters(), "nothing was acknowledged");
}

#[test]
fn run_that_is_not_deterministic_fails() {
    static STARTS: AtomicU64 = AtomicU64::new(0);
    let broker = async |config| {
        tokio::time::sleep(Duration::from_millis(50 * STARTS.fetch_add(1, Ordering::Relaxed)))
            .await;
        start(config).await
    };

    let simulation = Simulation::new(broker, || LineClient).stream("lines", Policy::SelfElect);

    assert_fails(&simulation.script(async |_| Ok(())), "not deterministic");
}

#[test]
fn script_that_fails_or_names_no_member_fails() {
    let simulation = Simulation::new(start, || LineClient).stream("lines", Policy::SelfElect);

    assert_fails(&simulation.clone().script(async |_| Err("its reason".into())), "its reason");
    let script = simulation.script(async |cluster| {
        cluster.inject(Fault::Kill, Member::Node(0)).await;
        Ok(())
    });
    assert_fails(&script, "the cluster has no n0");
}

#[test]
fn panic_in_a_task_is_reported_with_its_own_text() {
    let broker = async |config| {
        tokio::spawn(async { panic!("the broker's own words") });
        start(config).await
    };

    let report = Simulation::new(broker, || LineClient).run_seed(0);

    let text = &report.violations[0].text;
    assert!(text.contains("the broker's own words") && text.contains("bad_input.rs"), "{text}");
    assert!(!text.contains("real sockets"), "{text}");
}

#[test]
fn run_whose_faults_cause_no_failover_fails() {
    let simulation = Simulation::new(start, || LineClient).stream("lines", Policy::SelfElect);

    assert_fails(&simulation.faults(&[Fault::WrongClock]), "could not have found a race");
}
