//! Tests voters embedded in nodes. Four nodes have the same flags apart from their names and
//! addresses, and three of them vote.

use palisade_cluster::Role;

use crate::harness::group::Group;

/// The voter of node N has the ports of process 10 + N.
fn start(nodes: &mut Group, number: u16, voters: u16) {
    let voters = (1..=voters).map(|voter| format!("n{voter}={}", nodes.address(10 + voter)));
    let voters = voters.collect::<Vec<_>>().join(",");
    let admin = nodes.admin(10 + number);
    let flags = ["--shards", "1", "--voters", &voters, "--voter-admin-listen", &admin];
    nodes.spawn(number, nodes.member(number, Role::Node, &format!("n{number}")), &flags);
}

/// Waits until the fourth node, which has no voter, sees these numbers of live voters and nodes.
fn until_live(nodes: &Group, voters: u16, live: usize) {
    nodes.until(&format!("{voters} voters and {live} nodes are live"), || {
        let majority = &nodes.status(4)["majority"];
        let (_, listed) = nodes.ask(4, "node list");
        let found = listed.as_array().into_iter().flatten().filter(|node| node["gone"] == false);
        majority["held"] == true && majority["live"] == voters && found.count() == live
    });
}

#[test]
fn embedded_voters_serve_all_nodes() {
    let mut nodes = Group::new();
    start(&mut nodes, 1, 2);
    assert_eq!(nodes.until_ended(1), Some(2), "two votes are no better than one");
    (1..=4).for_each(|number| start(&mut nodes, number, 3));

    until_live(&nodes, 3, 4);
    let (code, created) = nodes.ask(4, "stream create orders --replicas 3 --deadline 20s");
    assert_eq!(code, 0, "{created}");

    assert_eq!(nodes.stop(&[1]), [Some(0)]);
    until_live(&nodes, 2, 3);
    start(&mut nodes, 1, 3);
    until_live(&nodes, 3, 4);
}

#[test]
fn embedded_voter_reopens_once_its_writes_work_again() {
    let mut nodes = Group::new();
    (1..=4).for_each(|number| start(&mut nodes, number, 3));
    until_live(&nodes, 3, 4);

    nodes.set_writes_failing(1, true);
    nodes.until("doctor names the voter", || nodes.finds(4, "inner_voter_stopped"));
    nodes.set_writes_failing(1, false);

    until_live(&nodes, 3, 4);
    nodes.kill(&[2]);
    nodes.admit(4, "7m");
}
