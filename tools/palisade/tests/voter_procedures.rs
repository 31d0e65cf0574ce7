//! Tests operator procedures on real voter processes: restore, clone, move, replace and upgrade,
//! and running with a long round trip.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use palisade_cluster::Role;
use serde_json::json;

use crate::harness::TIMEOUT;
use crate::harness::group::Group;
use crate::harness::link::Fault;

/// Sends one HTTP request with these headers. Returns the whole response, or an empty string if the
/// connection is refused.
fn http(address: &str, request: &str, headers: &str, body: &str) -> String {
    let Ok(mut stream) = TcpStream::connect(address) else { return String::new() };
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let length = body.len();
    let head = format!("{request} HTTP/1.1\r\n{headers}\r\ncontent-length: {length}");
    stream.write_all(format!("{head}\r\nconnection: close\r\n\r\n{body}").as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

fn get(group: &Group, number: u16, path: &str) -> String {
    http(&group.admin(number), &format!("GET {path}"), "host: localhost", "")
}

fn has_metric(group: &Group, number: u16, line: &str) -> bool {
    get(group, number, "/metrics").contains(&format!("\npalisade_{line}\n"))
}

fn applied(group: &Group, number: u16) -> u64 {
    let metrics = get(group, number, "/metrics");
    let line = metrics.lines().find_map(|line| line.strip_prefix("palisade_applied_index "));
    line.unwrap().parse().unwrap()
}

/// Waits until a voter has applied two more entries. Its log then durably records that the earlier
/// ones are committed.
fn until_applied_durably(group: &Group, number: u16) {
    let before = applied(group, number);
    group.until("two more entries are applied", || applied(group, number) >= before + 2);
}

#[test]
fn voter_that_diverged_after_a_restore_halts_when_outvoted_and_is_replaced() {
    let mut group = Group::formed();
    group.stop(&[2]);
    group.copy(2, 9);
    group.start(2);
    group.until_held(&[1, 2, 3], 3);
    group.stop(&[3]);
    group.admit(1, "61s");
    until_applied_durably(&group, 1);
    let alone_at = applied(&group, 1);
    group.kill(&[1, 2]);
    group.copy(9, 2);
    group.start(2);
    group.start(3);
    group.admit(2, "62s");
    group.until("the other history is longer", || applied(&group, 2) > alone_at);
    until_applied_durably(&group, 2);
    group.kill(&[3]);

    // With one voter against one, neither can tell which is wrong. Neither halts, and nothing is
    // admitted.
    group.start(1);
    group.until("both say so", || {
        group.finds(1, "voters_differ") && group.finds(2, "voters_differ")
    });
    assert_eq!(group.ask(2, "config set owners.return 63s").0, 3);
    assert!(has_metric(&group, 2, "voters_differing 1") && has_metric(&group, 1, "voter_halted 0"));

    group.start(3);
    group.until("all know", || (1..=3).all(|number| group.finds(number, "voter_halted")));
    group.until_held(&[2, 3], 2);
    assert!(has_metric(&group, 1, "voter_halted 1") && has_metric(&group, 2, "voter_halted 0"));
    assert!(group.log(1).contains("stops voting permanently"));
    assert!(group.status(2)["stops"].to_string().contains("v1 has stopped voting"));
    assert!(get(&group, 1, "/v1/config").starts_with("HTTP/1.1 503"));
    assert!(get(&group, 1, "/ready/voter").starts_with("HTTP/1.1 503"));

    group.kill(&[1]);
    group.start_as(4, "v1", &["--join"]);
    group.retry(2, &format!("voter replace v1 v1 {}", group.address(4)));
    group.until_held(&[2, 3, 4], 3);
    group.until("it has the majority's metadata", || group.has(4, "62s"));
}

#[test]
fn a_voter_whose_metadata_differs_under_equal_log_ids_halts_and_stays_halted() {
    let mut group = Group::new();
    let links = group.link();
    group.start_all();
    group.lead_by_first();
    links[2].set(Fault::Rewrite(b"6161s", b"6262s"));

    group.admit(1, "6161s");

    group.until("v3 halts", || has_metric(&group, 3, "voter_halted 1"));
    group.until_held(&[1, 2], 2);
    // A voter halts first, and records that afterwards.
    group.until("v3 has recorded it", || group.directory(3).join("halted").exists());
    group.kill(&[1, 2, 3]);
    group.start(3);
    group.until("alone, it still knows", || has_metric(&group, 3, "voter_halted 1"));
}

#[test]
fn voter_restored_under_a_running_leader_halts_and_the_leader_continues() {
    let mut group = Group::formed();
    group.stop(&[2]);
    group.copy(2, 9);
    group.start(2);
    group.until_held(&[1, 2, 3], 3);
    group.lead_by_first();
    group.admit(1, "61s");
    group.until("v2 has it", || group.has(2, "61s"));

    group.kill(&[2]);
    group.copy(9, 2);
    group.start(2);

    group.until("the leader names it", || group.finds(1, "voter_halted"));
    assert!(group.log(2).contains("restored from a backup"));
    group.admit(1, "62s");
    group.until_held(&[1, 3], 2);
}

#[test]
fn all_voters_are_restored_from_one_cold_backup() {
    let mut group = Group::formed();
    group.admit(1, "61s");
    group.stop(&[1, 2, 3]);
    (1..=3).for_each(|number| group.copy(number, number + 10));
    group.start_all();
    group.admit(1, "62s");
    group.kill(&[1, 2, 3]);

    (1..=3).for_each(|number| group.copy(number + 10, number));
    group.start_all();

    for number in 1..=3 {
        until_applied_durably(&group, number);
        assert!(group.has(number, "61s") && has_metric(&group, number, "voter_halted 0"));
    }
    group.until_held(&[1, 2, 3], 3);
}

#[test]
fn clone_of_the_leader_is_rejected_while_the_original_runs() {
    let mut group = Group::formed();
    group.lead_by_first();
    group.kill(&[1, 2, 3]);
    group.copy(1, 4);
    group.start_all();

    group.start_as(4, "v1", &["--peers", &group.peers.clone()]);

    group.until("the clone is rejected", || group.status(4).to_string().contains("a copy of this"));
    assert_eq!(group.ask(4, "config set owners.return 62s").0, 3);
    assert_eq!(group.ask(2, &format!("voter set-address v1 {}", group.address(4))).0, 3);
    group.admit(1, "61s");
    group.until_held(&[1, 2, 3], 3);
}

#[test]
fn voters_work_at_a_round_trip_of_200_ms_and_say_when_it_is_too_long() {
    let mut group = Group::new();
    group.has_default_timings = true;
    let links = group.link();
    let delay = |ms| links.iter().for_each(|it| it.set(Fault::Delay(Duration::from_millis(ms))));
    delay(200);

    group.start_all();
    group.admit(2, "61s");
    let leader = group.status(2)["majority"]["leader"].as_str().unwrap()[1..].parse().unwrap();
    group.kill(&[leader]);
    let other = leader % 3 + 1;
    group.admit(other, "62s");
    assert!(!group.finds(other, "voters_far_apart"));

    delay(350);
    group.until("doctor says so", || group.finds(other, "voters_far_apart"));
    assert!(group.status(other)["stops"].to_string().contains("round trip"));
}

#[test]
fn a_refused_or_dry_replacement_has_changed_nothing() {
    let mut group = Group::formed();
    group.kill(&[3]);
    group.start_as(4, "v3", &["--join"]);
    // This voter starts like an initial member on a new disk, so it is not waiting to be added.
    group.start_as(5, "v3", &["--peers", &group.peers.clone()]);
    group.until_held(&[1, 2], 2);
    let [waiting, founder, nobody] = [4, 5, 6].map(|number| group.address(number));
    group.retry(1, &format!("voter replace v3 v3 {waiting} --dry-run"));

    for (new, address, reason) in [
        ("v4", &nobody, "voter_unreachable"),
        ("v3", &nobody, "voter_unreachable"),
        ("v4", &waiting, "voter_unreachable"),
        ("v3", &founder, "voter_not_waiting"),
        ("v/4", &waiting, "bad_name"),
    ] {
        let (code, answer) =
            group.ask(1, &format!("voter replace v3 {new} {address} --deadline 2s"));

        assert_eq!((code, &answer["reason"]), (3, &json!(reason)), "{new} at {address}: {answer}");
        assert_eq!(group.voters(1), json!(["v1", "v2", "v3"]));
    }
    group.kill(&[4, 5]);
    group.start(3);
    group.until_held(&[1, 2, 3], 3);
}

#[test]
fn all_voters_move_and_a_replaced_one_reaches_the_others() {
    let mut group = Group::formed();
    group.stop(&[1, 2, 3]);
    group.set_peers([4, 5, 6].map(|number| group.address(number)));
    for number in 1..=3 {
        group.copy(number, number + 3);
        group.start_as(number + 3, &format!("v{number}"), &["--peers", &group.peers.clone()]);
    }
    group.until_held(&[4, 5, 6], 3);

    group.kill(&[6]);
    group.start_as(7, "v3", &["--join"]);
    group.retry(4, &format!("voter replace v3 v3 {}", group.address(7)));

    group.until_held(&[4, 5, 7], 3);
    // Check that the membership has the new addresses: when the new voter runs alone, it has no
    // other source for them.
    until_applied_durably(&group, 7);
    group.kill(&[4, 5, 7]);
    group.start_as(7, "v3", &["--join"]);
    group.until("it knows where v2 is", || {
        group.status(7)["voters"][1]["address"] == group.address(5)
    });
    group.start_as(5, "v2", &["--join"]);
    group.admit(7, "61s");
}

#[test]
fn one_voter_moves_while_the_others_keep_their_peers() {
    let mut group = Group::formed();
    group.stop(&[3]);
    group.copy(3, 4);
    group.start_as(4, "v3", &["--peers", &group.peers.clone()]);
    group.until_held(&[1, 2], 2);
    assert_eq!(group.ask(1, &format!("voter set-address v3 {}", group.address(5))).0, 3);
    assert_eq!(group.ask(1, &format!("voter set-address v9 {}", group.address(4))).0, 3);

    group.retry(1, &format!("voter set-address v3 {}", group.address(4)));

    group.until_held(&[1, 2, 4], 3);
    group.kill(&[1, 2]);
    group.start(1);
    group.admit(1, "61s");
    assert_eq!(group.status(1)["voters"][2]["address"], group.address(4));
}

#[test]
fn a_voter_that_advertises_its_address_is_found_there() {
    let mut group = Group::formed();
    group.stop(&[3]);
    group.copy(3, 4);
    let peers = group.peers.clone();
    let host = group.host.clone();
    let advertising = ["--advertise", &host, "--advertise-admin", "v3.invalid"];

    group.start_as(4, "v3", &[&["--peers", &peers][..], &advertising].concat());

    group.until_held(&[1, 2, 4], 3);
    let seen = &group.status(1)["voters"][2];
    assert_eq!(seen["address"], group.address(4));
    assert_eq!(seen["admin_address"], "v3.invalid:7204");
}

#[test]
fn voters_are_restarted_one_after_the_other() {
    let mut group = Group::new();
    group.start_all();

    for number in 1..=3 {
        let other = number % 3 + 1;
        let value = format!("6{number}s");
        group.retry(other, &format!("can-stop v{number}"));
        group.stop(&[number]);
        group.admit(other, &value);
        group.start(number);

        group.until_held(&[1, 2, 3], 3);
        group.until("it has caught up", || group.has(number, &value));
    }
    group.until("all read the newer layout", || has_metric(&group, 1, "layout_read_by_all 11"));
    group.until("the build is known", || {
        let version = group.status(1)["voters"][2]["version"].to_string();
        version.contains(concat!(env!("CARGO_PKG_VERSION"), "+"))
    });
    assert!(!group.finds(1, "versions_differ"));
}

#[test]
fn admin_api_refuses_cross_origin_requests_and_serves_scripts() {
    let mut group = Group::new();
    let voter = group.address(1);
    let peers = format!("v1={voter}");
    group.start_as(1, "v1", &["--peers", &peers]);
    let mut node = group.member(2, Role::Node, "n1");
    node.add_flags(&["--sidecars", &voter, "--shards", "1", "--unpinned"]);
    group.spawn(2, node, &["--advertise-admin", "n1.invalid"]);
    group.until_held(&[1], 1);
    group.until("the node answers", || !get(&group, 2, "/").is_empty());
    let change = r#"{"change":{"set_config":{"key":"owners.return","value":"61s"}}}"#;
    let post =
        |number, headers: &str| http(&group.admin(number), "POST /v1/changes", headers, change);
    let read = |number, headers: &str| http(&group.admin(number), "GET /v1/status", headers, "");

    for number in [1, 2] {
        let foreign = post(number, "host: localhost\r\norigin: http://other.example");
        assert!(foreign.starts_with("HTTP/1.1 403") && foreign.contains("foreign_origin"));
        let rebound = read(number, "host: other.example");
        assert!(rebound.starts_with("HTTP/1.1 403") && rebound.contains("unknown_host"));
        let own = read(number, "host: localhost:1\r\norigin: http://localhost:1");
        assert!(own.starts_with("HTTP/1.1 200"), "{own}");
    }
    assert!(read(2, "host: n1.invalid:7202").starts_with("HTTP/1.1 200"));
    assert!(!group.has(1, "61s"));
    let as_curl = "host: 127.0.0.1\r\ncontent-type: application/x-www-form-urlencoded";
    group.until("a script is served", || post(1, as_curl).starts_with("HTTP/1.1 200"));
    assert!(group.has(1, "61s"));
}
