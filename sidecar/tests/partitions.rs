//! Tests network partitions between voters. Every connection between two voters goes through a link
//! that can be cut.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::harness::{TIMEOUT, TWO_SECONDS, Voters, admit, create, register, until};
use palisade_sidecar::types::Refusal;
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_voter::member::MetadataRole;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// The links, by `(from, to)`.
struct Links(BTreeMap<(usize, usize), watch::Sender<bool>>);

impl Links {
    /// Inserts a link for every ordered pair of voters.
    async fn between(voters: &mut Voters) -> Links {
        let mut links = BTreeMap::new();
        let count = voters.configs.len();
        for from in 0..count {
            for to in (0..count).filter(|to| *to != from) {
                let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
                let address = listener.local_addr().unwrap();
                let (cut, is_cut) = watch::channel(false);
                tokio::spawn(forward(listener, voters.configs[to].listen, is_cut));
                voters.configs[from].peers[to].1 = address.to_string();
                links.insert((from, to), cut);
            }
        }
        Links(links)
    }

    /// Cuts the links for which `is_cut` holds, and restores the others.
    fn set(&self, is_cut: impl Fn(usize, usize) -> bool) {
        for ((from, to), cut) in &self.0 {
            cut.send_replace(is_cut(*from, *to));
        }
    }
}

/// Forwards connections while the link is up. A cut link accepts connections and stays silent.
async fn forward(listener: TcpListener, to: SocketAddr, is_cut: watch::Receiver<bool>) {
    loop {
        let Ok((mut near, _)) = listener.accept().await else { return };
        let mut is_cut = is_cut.clone();
        tokio::spawn(async move {
            if is_cut.wait_for(|cut| !cut).await.is_err() {
                return;
            }
            let Ok(mut far) = TcpStream::connect(to).await else { return };
            tokio::select! {
                _ = copy_bidirectional(&mut near, &mut far) => return,
                _ = is_cut.wait_for(|cut| *cut) => {}
            }
            // Data in flight is silently lost, as in a network that drops packets.
            let _ = is_cut.wait_for(|cut| !cut).await;
        });
    }
}

async fn linked(count: usize) -> (Voters, Links) {
    let mut voters = Voters::new(count);
    let links = Links::between(&mut voters).await;
    for position in 0..count {
        voters.start(position).await;
    }
    voters.leader().await;
    admit(voters.voter(0), register("n1", 1)).await;
    (voters, links)
}

/// Waits for a leader other than `old` among the given voters, and returns its index.
async fn next_leader(voters: &Voters, old: usize, positions: &[usize]) -> usize {
    let started = Instant::now();
    loop {
        for position in positions.iter().filter(|position| **position != old) {
            let majority = voters.voter(*position).quorum_status().majority;
            if majority.held && majority.leader.as_ref() == Some(&voters.configs[*position].name) {
                return *position;
            }
        }
        assert!(started.elapsed() < TIMEOUT, "no new leader");
        sleep(Duration::from_millis(10)).await;
    }
}

async fn not_confirmed(voter: &MetadataRole) {
    let asked = Instant::now();
    let refused = voter.confirm_leadership(TWO_SECONDS).await;
    assert!(refused.is_err(), "{refused:?}");
    assert!(asked.elapsed() < TWO_SECONDS + Duration::from_secs(1));
}

// M6, and the rule that a partitioned leader confirms nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_refuses_confirms_nothing_and_catches_up_by_itself() {
    let (voters, links) = linked(3).await;
    let old = voters.leader().await;
    let others: Vec<usize> = (0..3).filter(|position| *position != old).collect();

    links.set(|from, to| from == old || to == old);
    let cut = Instant::now();
    // This proposal is in flight when the links are cut, so its outcome may be unknown at its
    // deadline.
    let pending = voters.voter(old).propose(create("pending", 1), TWO_SECONDS).await;
    assert!(!matches!(pending, Answer::Admitted { .. }), "{pending:?}");
    until("it knows that the majority is gone", || {
        !voters.voter(old).quorum_status().majority.held
    })
    .await;
    assert!(cut.elapsed() < Duration::from_secs(4));
    let asked = Instant::now();
    let refused = voters.voter(old).propose(create("refused", 1), TWO_SECONDS).await;
    assert!(asked.elapsed() < TWO_SECONDS);
    assert!(
        matches!(refused, Answer::Refused { reason: Refusal::NoMajority, live: 1, needed: 2, .. }),
        "{refused:?}"
    );
    not_confirmed(voters.voter(old)).await;

    let new = next_leader(&voters, old, &others).await;
    admit(voters.voter(new), create("admitted", 1)).await;
    let confirmed = voters.voter(new).confirm_leadership(TIMEOUT).await.unwrap();
    assert!(confirmed.term > 1);
    links.set(|_, _| false);
    let healed = Instant::now();
    until("the old leader catches up by itself", || {
        voters.voter(old).view().stream_by_name("admitted").is_some()
    })
    .await;

    assert!(healed.elapsed() < Duration::from_secs(5), "{:?}", healed.elapsed());
    let names = |position: usize| {
        let view = voters.voter(position).view();
        let mut names: Vec<_> = view.streams().map(|stream| stream.name.clone()).collect();
        names.sort();
        names
    };
    until("all agree", || names(old) == names(new)).await;
    assert!(!names(new).contains(&"refused".to_owned()), "a refused change never takes effect");
}

// M7: the old leader reaches only the bridge voter. Another voter is down, so the rest need the
// bridge's vote. The bridge would never give it if the old leader kept sending heartbeats.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_reaches_only_a_bridge_voter_is_replaced() {
    let (mut voters, links) = linked(5).await;
    let old = voters.leader().await;
    let bridge = (old + 1) % 5;
    let down = (old + 2) % 5;
    let others: Vec<usize> = (0..5).filter(|position| ![old, down].contains(position)).collect();
    voters.stop(down).await;

    links.set(|from, to| (from == old && to != bridge) || (to == old && from != bridge));
    not_confirmed(voters.voter(old)).await;
    let new = next_leader(&voters, old, &others).await;

    admit(voters.voter(new), create("admitted", 1)).await;
    not_confirmed(voters.voter(old)).await;
    links.set(|_, _| false);
    until("the old leader follows", || {
        voters.voter(old).view().stream_by_name("admitted").is_some()
    })
    .await;
    until("it sees the majority", || voters.voter(old).quorum_status().majority.held).await;
    admit(voters.voter(old), create("again", 1)).await;
}
