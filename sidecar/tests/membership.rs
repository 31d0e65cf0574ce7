//! Tests voter changes over real sockets and directories: adding, removing, leadership transfer,
//! and rejecting old disks.

use std::time::Duration;

use palisade_cluster::free_address;
use palisade_sidecar::types::{OperationId, Refusal, VoterChange};
use palisade_sidecar::{Timings, VoterConfig};
use palisade_sidecar_metadata::state::VOTERS_MAX;
use palisade_sidecar_metadata::status::{Answer, VoterRequest};
use palisade_sidecar_voter::member::MetadataRole;
use tokio::time::Instant;

use crate::harness::{TIMEOUT, TWO_SECONDS, Voters, admit, create, register, until};

async fn change(voter: &MetadataRole, change: VoterChange) -> Answer {
    let request = VoterRequest { operation: OperationId::random(), change, dry_run: false };
    voter.change_voters(request, TIMEOUT).await
}

async fn admitted(voter: &MetadataRole, wanted: VoterChange) {
    let answer = change(voter, wanted.clone()).await;
    assert!(matches!(answer, Answer::Admitted { .. }), "{wanted}: {answer:?}");
}

async fn refused(voter: &MetadataRole, wanted: VoterChange) -> Refusal {
    match change(voter, wanted.clone()).await {
        Answer::Refused { reason, .. } => reason,
        answer => panic!("{wanted}: {answer:?}"),
    }
}

fn remove(name: &str, force: bool) -> VoterChange {
    VoterChange::Remove { name: name.into(), force }
}

fn maintain(name: &str, on: bool) -> VoterChange {
    VoterChange::Maintain { name: name.into(), on }
}

/// Starts a voter that waits to be added, and returns its index.
async fn start_waiting(voters: &mut Voters, name: &str) -> usize {
    let config = VoterConfig {
        name: name.into(),
        data_directory: voters.directory.path().join(format!("{name}-{}", voters.configs.len())),
        listen: free_address().unwrap(),
        admin_listen: free_address().unwrap(),
        peers: Vec::new(),
        ..voters.configs[0].clone()
    };
    voters.configs.push(config);
    voters.running.push(None);
    voters.start(voters.configs.len() - 1).await;
    voters.configs.len() - 1
}

fn add(voters: &Voters, position: usize) -> VoterChange {
    let config = &voters.configs[position];
    VoterChange::Add { name: config.name.clone(), address: config.listen.to_string() }
}

/// Waits until every running voter knows a leader. `Voters::leader` cannot be used, because it
/// needs unique names.
async fn until_led(voters: &Voters) {
    until("a leader is elected", || voters.live().all(|voter| voter.quorum_status().majority.held))
        .await;
}

/// Returns the names of the voting members, as `voter` sees them.
fn voting(voter: &MetadataRole) -> Vec<String> {
    let seen = voter.quorum_status().voters;
    seen.into_iter().filter(|voter| !voter.learner).map(|voter| voter.name).collect()
}

/// Waits until each of the running voters `names` sees exactly that membership, and joint consensus
/// has ended, so that the old set no longer counts.
async fn until_voting(voters: &Voters, names: &[&str]) {
    let margin = i64::try_from(names.len() - (names.len() / 2 + 1)).unwrap();
    for voter in voters.live().filter(|voter| names.contains(&voter.name())) {
        until("every voter knows the voters", || {
            voting(voter) == names && voter.quorum_status().majority.margin == margin
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_voter_is_replaced_under_its_old_name_and_its_old_disk_is_rejected() {
    let mut voters = Voters::formed(3).await;
    admit(voters.voter(0), register("n1", 1)).await;
    admit(voters.voter(0), create("s", 2)).await;
    voters.stop(2).await;
    until("the loss is seen", || voters.voter(0).quorum_status().majority.live == 2).await;
    let position = start_waiting(&mut voters, "v3").await;
    assert!(!voters.voter(position).quorum_status().majority.held);
    let taken = refused(voters.voter(0), add(&voters, position)).await;
    assert!(matches!(taken, Refusal::VoterExists { .. }), "{taken}");

    admitted(voters.voter(1), remove("v3", false)).await;
    until_voting(&voters, &["v1", "v2"]).await;
    admitted(voters.voter(0), add(&voters, position)).await;
    until_voting(&voters, &["v1", "v2", "v3"]).await;

    until("it has the metadata", || voters.voter(position).view().stream_by_name("s").is_some())
        .await;
    // The new voter counts towards the majority, so one of the old two can stop.
    voters.stop(0).await;
    admit(voters.voter(position), create("t", 1)).await;
    voters.start(0).await;
    // A restart needs no `--peers`, because the voter has stored its identity and the membership.
    voters.stop(position).await;
    voters.start(position).await;
    until_led(&voters).await;
    until("it has everything", || voters.voter(position).view().streams().count() == 2).await;
    // The lost disk comes back.
    voters.start(2).await;
    until("the old disk is rejected", || {
        let status = voters.voter(2).quorum_status();
        status.voters.iter().any(|voter| voter.name == "v3" && voter.refused.is_some())
    })
    .await;
    let answer = voters.voter(2).propose(create("u", 1), TWO_SECONDS).await;
    let Answer::Refused { reason: Refusal::KeptOut { why }, .. } = answer else {
        panic!("{answer:?}")
    };
    assert!(why.contains("v3"), "{why}");
    assert!(!voters.voter(2).quorum_status().majority.held);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfer_reaches_its_target_and_loses_no_change() {
    let voters = Voters::formed(3).await;
    admit(voters.voter(0), register("n1", 1)).await;
    let first = voters.leader().await;
    let next = voters.configs[(first + 1) % 3].name.clone();

    let asked = Instant::now();
    let transfer = VoterChange::Transfer { name: next.clone() };
    let (answer, index) = tokio::join!(
        change(voters.voter((first + 2) % 3), transfer),
        admit(voters.voter(first), create("meanwhile", 1)),
    );

    assert!(matches!(answer, Answer::Admitted { .. }), "{answer:?}");
    let leader = voters.leader().await;
    assert_eq!(voters.configs[leader].name, next, "after {:?}", asked.elapsed());
    let confirmed = voters.voter(leader).confirm_leadership(TIMEOUT).await.unwrap();
    assert!(confirmed.index >= index);
    assert!(voters.voter(leader).view().stream_by_name("meanwhile").is_some());
    assert!(voters.voter(leader).hand_over().await, "a graceful stop chooses a successor");
    assert_ne!(voters.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfer_is_refused_if_its_target_stops_and_another_voter_wins() {
    let timings = Timings {
        election_min: Duration::from_millis(1800),
        election_max: Duration::from_secs(2),
        lease: Duration::from_secs(8),
        ..Timings::default()
    };
    let mut voters = Voters::formed_with(3, timings).await;
    let first = voters.leader().await;
    let leader = voters.voter(first).clone();
    let target = (first + 1) % 3;
    let transfer = VoterChange::Transfer { name: voters.configs[target].name.clone() };

    // The target has been asked by then, but cannot stand before the election timeout.
    let stop = async {
        tokio::time::sleep(timings.election_max / 8).await;
        voters.stop(target).await;
    };
    let (answer, ()) = tokio::join!(change(&leader, transfer), stop);

    assert!(matches!(answer, Answer::Refused { .. }), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfer_that_outlasts_its_deadline_has_an_unknown_outcome() {
    let timings = Timings::default();
    let voters = Voters::formed_with(3, timings).await;
    let first = voters.leader().await;
    let change = VoterChange::Transfer { name: voters.configs[(first + 1) % 3].name.clone() };
    let request = VoterRequest { operation: OperationId::random(), change, dry_run: false };

    // No voter can stand before the election timeout.
    let answer = voters.voter(first).change_voters(request, timings.election_min / 10).await;

    assert!(matches!(answer, Answer::Unknown { .. }), "{answer:?}");
}

// M14
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_are_removed_one_at_a_time_until_the_majority_would_be_in_danger() {
    let mut voters = Voters::formed(3).await;
    let fourth = start_waiting(&mut voters, "v4").await;
    admitted(voters.voter(0), add(&voters, fourth)).await;
    until_voting(&voters, &["v1", "v2", "v3", "v4"]).await;

    // The leader itself can be removed.
    let leader = voters.leader().await;
    let leader = voters.configs[leader].name.clone();
    admitted(voters.voter(0), remove(&leader, false)).await;
    let left: Vec<_> =
        ["v1", "v2", "v3", "v4"].into_iter().filter(|name| *name != leader).collect();
    until_voting(&voters, &left).await;
    let inside = voters.live().find(|voter| voter.name() == left[0]).unwrap().clone();

    let thin = refused(&inside, remove(left[2], false)).await;
    assert!(matches!(thin, Refusal::LeavesNoMargin { .. }), "{thin}");
    let position = voters.configs.iter().position(|config| config.name == left[2]).unwrap();
    voters.stop(position).await;
    until("the loss is seen", || inside.quorum_status().majority.live == 2).await;
    // A voter that is down stays a member, and not even `force` removes a voter that the majority
    // needs.
    assert_eq!(voting(&inside), left);
    let needed = refused(&inside, remove(left[1], true)).await;
    assert!(matches!(needed, Refusal::EndangersMajority { left: 1, needed: 2, .. }), "{needed}");
    assert_eq!(voting(&inside), left);
}

// M13
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_voter_cannot_enter_maintenance_until_the_first_has_left_it() {
    let mut voters = Voters::formed(3).await;
    admitted(voters.voter(0), maintain("v1", true)).await;
    until("it is known", || {
        voters.voter(1).quorum_status().voters.iter().any(|voter| voter.in_maintenance)
    })
    .await;

    let second = refused(voters.voter(1), maintain("v2", true)).await;
    assert!(matches!(second, Refusal::EndangersMajority { left: 1, needed: 2, .. }), "{second}");
    voters.stop(0).await;
    until("it is down", || voters.voter(1).quorum_status().majority.live == 2).await;
    let second = refused(voters.voter(2), maintain("v2", true)).await;
    assert!(matches!(second, Refusal::EndangersMajority { .. }), "{second}");

    voters.start(0).await;
    voters.leader().await;
    admitted(voters.voter(0), maintain("v1", false)).await;
    // Any voter may be the leader, and the leader decides from its own view.
    until("it is steady again for all", || {
        (0..3).all(|position| {
            let status = voters.voter(position).quorum_status();
            status.majority.live == 3 && status.voters.iter().all(|voter| !voter.in_maintenance)
        })
    })
    .await;
    admitted(voters.voter(1), maintain("v2", true)).await;
}

// M16
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_voter_says_what_to_do_and_its_vote_does_not_count() {
    let mut voters = Voters::formed(3).await;
    voters.stop(0).await;
    std::fs::remove_dir_all(voters.path(0)).unwrap();
    voters.start(0).await;
    until("the wiped voter learns that it is rejected", || {
        let status = voters.voter(0).quorum_status();
        status.voters.iter().any(|voter| voter.name == "v1" && voter.refused.is_some())
    })
    .await;

    let answer = voters.voter(0).propose(create("s", 1), TWO_SECONDS).await;
    let Answer::Refused { reason: Refusal::KeptOut { why }, live, needed, missing, .. } = answer
    else {
        panic!("{answer:?}")
    };
    assert!(why.contains("wiped") && why.contains("replace the voter"), "{why}");
    assert_eq!((live, needed, missing), (2, 2, vec!["v1".to_owned()]));
    // With another voter down, the wiped voter's vote would be needed for a majority.
    voters.stop(1).await;
    for position in [0, 2] {
        until("no majority anywhere", || {
            let majority = voters.voter(position).quorum_status().majority;
            (majority.live, majority.held) == (1, false)
        })
        .await;
        let answer = voters.voter(position).propose(create("s", 1), TWO_SECONDS).await;
        let Answer::Refused { reason, missing, .. } = answer else { panic!("{answer:?}") };
        assert_eq!((reason, missing.len()), (Refusal::NoMajority, 2));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_refuses_everywhere_as_if_the_majority_were_lost_and_ends_by_itself() {
    let voters = Voters::formed(3).await;
    admit(voters.voter(0), register("n1", 1)).await;
    let leader = voters.leader().await;

    let lasts = Duration::from_secs(2);
    assert_eq!(voters.voter(1).drill(lasts).await.unwrap(), Vec::<String>::new());

    let began = Instant::now();
    for voter in voters.live() {
        let majority = voter.quorum_status().majority;
        assert!(!majority.held && majority.drill_ms_left.is_some(), "{majority:?}");
        let answer = voter.propose(create("s", 1), Duration::from_millis(300)).await;
        let Answer::Refused { reason, live, needed, .. } = answer else { panic!("{answer:?}") };
        assert_eq!((reason, live, needed), (Refusal::NoMajority, 1, 2));
    }
    assert!(voters.voter(leader).confirm_leadership(Duration::from_millis(100)).await.is_err());
    assert!(began.elapsed() < lasts, "the drill was still on");

    voters.leader().await;
    admit(voters.voter(0), create("s", 1)).await;
    assert_eq!(voters.voter(0).quorum_status().majority.drill_ms_left, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_is_started_during_a_drill_takes_part_in_it() {
    let mut voters = Voters::formed(3).await;
    admit(voters.voter(0), register("n1", 1)).await;
    voters.voter(1).drill(Duration::from_secs(60)).await.unwrap();
    let in_drill =
        |voters: &Voters| voters.voter(0).quorum_status().majority.drill_ms_left.is_some();

    voters.stop(0).await;
    voters.start(0).await;

    until("it has heard of the drill", || in_drill(&voters)).await;
    voters.voter(1).drill(Duration::ZERO).await.unwrap();
    assert!(!in_drill(&voters));
    voters.leader().await;
}

// Only the leader replicates the log, and the returning voter may never have heard of that leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returning_voter_follows_a_leader_that_joined_in_its_absence() {
    let mut voters = Voters::formed(3).await;
    admit(voters.voter(0), register("n1", 1)).await;
    voters.stop(2).await;
    until("the loss is seen", || voters.voter(0).quorum_status().majority.live == 2).await;
    let fourth = start_waiting(&mut voters, "v4").await;
    admitted(voters.voter(0), add(&voters, fourth)).await;
    until("it votes", || voting(voters.voter(fourth)).len() == 4).await;
    admitted(voters.voter(0), VoterChange::Transfer { name: "v4".into() }).await;
    until("it leads", || voters.voter(0).quorum_status().majority.leader.as_deref() == Some("v4"))
        .await;

    voters.start(2).await;

    until("it knows the fourth", || voting(voters.voter(2)).len() == 4).await;
    let leader = voters.voter(0).quorum_status().majority.leader;
    assert_eq!(leader.as_deref(), Some("v4"), "the new leader itself caught the voter up");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_past_the_limit_is_refused() {
    // At the default timings, the pings among so many unoptimised voters need a core of their own.
    let seconds = Duration::from_secs;
    let timings = Timings {
        heartbeat: Duration::from_millis(500),
        election_min: seconds(2),
        election_max: seconds(4),
        ping: seconds(2),
        voter_silent: seconds(10),
        lease: seconds(40),
        renew: seconds(4),
        node_silent: seconds(12),
        ..Timings::default()
    };
    let mut voters = Voters::formed_with(VOTERS_MAX.try_into().unwrap(), timings).await;
    let extra = start_waiting(&mut voters, "extra").await;

    let refusal = refused(voters.voter(0), add(&voters, extra)).await;

    assert_eq!(refusal, Refusal::LimitReached { limit: "voters".into(), value: VOTERS_MAX });
}
