//! Tests the rebalance planner on hand-written and on random clusters.

use super::*;

/// Creates nodes `n0`, `n1` and so on, one for each entry of `racks`.
fn nodes(racks: &[&str]) -> Vec<Node> {
    let node = |(number, rack): (usize, &&str)| Node {
        name: format!("n{number}"),
        rack: (*rack).to_owned(),
        host: String::new(),
        is_live: true,
        is_serving: true,
    };
    racks.iter().enumerate().map(node).collect()
}

fn partition(stream: &str, index: u32, replicas: &[usize]) -> Partition {
    let replicas: Vec<String> = replicas.iter().map(|node| format!("n{node}")).collect();
    let owner = replicas.first().cloned();
    Partition { stream: stream.to_owned(), index, replicas, owner, is_changing: false }
}

/// Creates a stream on the first three nodes, with the owners assigned round-robin.
fn stream(name: &str, partitions: u32, replicas: usize) -> Vec<Partition> {
    let set = |index: u32| (0..replicas).map(|at| (index as usize + at) % 3).collect::<Vec<_>>();
    (0..partitions).map(|index| partition(name, index, &set(index))).collect()
}

fn shares(plan: &Plan) -> Vec<(usize, usize)> {
    plan.nodes.iter().map(|node| (node.replicas, node.owns)).collect()
}

fn copies(change: &Move) -> usize {
    change.replicas.iter().filter(|node| !change.replicas_before.contains(node)).count()
}

fn applied(mut partitions: Vec<Partition>, plan: &Plan) -> Vec<Partition> {
    for change in &plan.moves {
        let found = partitions.iter_mut().find(|found| name_of(found) == change.partition).unwrap();
        (found.replicas, found.owner) = (change.replicas.clone(), Some(change.owner.clone()));
    }
    partitions
}

#[test]
fn new_node_gets_its_share_with_the_fewest_copies() {
    let plan = plan(&nodes(&[""; 4]), &stream("s", 12, 3));

    assert_eq!(shares(&plan), [(9, 3); 4]);
    assert_eq!(plan.moves.iter().map(copies).sum::<usize>(), 9);
}

#[test]
fn new_node_gets_a_share_of_each_stream() {
    let partitions = [stream("a", 12, 1), stream("b", 12, 1)].concat();

    let plan = plan(&nodes(&[""; 4]), &partitions);

    assert_eq!(shares(&plan), [(6, 6); 4]);
    assert_eq!(plan.moves.iter().filter(|change| change.stream == "a").count(), 3);
}

#[test]
fn new_node_relieves_only_its_own_rack_when_each_rack_must_keep_a_replica() {
    let plan = plan(&nodes(&["a", "b", "c", "a"]), &stream("s", 12, 3));

    assert_eq!(shares(&plan), [(6, 3), (12, 3), (12, 3), (6, 3)]);
}

#[test]
fn replicas_that_share_a_rack_move_to_a_new_one() {
    let plan = plan(&nodes(&["a", "a", "b", "c"]), &[partition("s", 0, &[0, 1, 2])]);

    assert_eq!(plan.moves[0].replicas, ["n0", "n3", "n2"]);
}

#[test]
fn drained_node_neither_takes_nor_gives() {
    let mut nodes = nodes(&[""; 5]);
    nodes[2].is_serving = false;
    nodes[4].is_serving = false;
    let partitions: Vec<_> = (0..12).map(|index| partition("s", index, &[0, 1, 2])).collect();

    let plan = plan(&nodes, &partitions);

    assert_eq!(shares(&plan), [(8, 4), (8, 4), (12, 0), (8, 4), (0, 0)]);
}

#[test]
fn unhealthy_and_changing_partitions_stay() {
    let mut nodes = nodes(&[""; 4]);
    nodes[2].is_live = false;
    let partitions = [
        partition("s", 0, &[0, 2]),
        Partition { owner: None, ..partition("s", 1, &[0, 1]) },
        Partition { is_changing: true, ..partition("s", 2, &[0, 1]) },
    ];

    let plan = plan(&nodes, &partitions);

    assert_eq!(plan.moves, []);
    assert_eq!(plan.skipped, ["s/0", "s/1", "s/2"]);
}

#[test]
fn owners_are_levelled_along_a_chain_without_copying() {
    // n0 owns two and n2 none, and the two share no partition.
    let sets = [[0, 1], [0, 3], [1, 2], [3, 2]];
    let partitions: Vec<_> = (0..).zip(sets).map(|(at, set)| partition("s", at, &set)).collect();

    let plan = plan(&nodes(&[""; 4]), &partitions);

    assert_eq!(shares(&plan), [(2, 1); 4]);
    assert_eq!(plan.moves.iter().map(copies).collect::<Vec<_>>(), [0, 0]);
}

#[test]
fn random_clusters_end_level_keep_their_racks_and_need_no_second_plan() {
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let names = if seed % 2 == 0 { &[""][..] } else { &["", "a", "b", "c"] };
        let racks: Vec<_> =
            (0..random.usize(3..9)).map(|_| *random.choice(names).unwrap()).collect();
        let nodes = nodes(&racks);
        let place = |index| {
            let mut set: Vec<usize> = (0..random.usize(3..=racks.len())).collect();
            random.shuffle(&mut set);
            partition("s", index, &set[..random.usize(1..=3)])
        };
        let partitions: Vec<_> = (0..40).map(place).collect();
        let domains = |set: &[String]| {
            let members = nodes.iter().filter(|node| set.contains(&node.name));
            let domains =
                members.map(|node| if node.rack.is_empty() { &node.name } else { &node.rack });
            domains.collect::<BTreeSet<_>>().len()
        };

        let first = plan(&nodes, &partitions);

        for change in &first.moves {
            let distinct = change.replicas.iter().collect::<BTreeSet<_>>().len();
            assert_eq!(distinct, change.replicas_before.len(), "seed {seed}");
            assert!(change.replicas.contains(&change.owner), "seed {seed}");
            assert!(domains(&change.replicas) >= domains(&change.replicas_before), "seed {seed}");
        }
        if seed % 2 == 0 {
            let loads = || first.nodes.iter().map(|node| node.replicas);
            assert!(loads().max().unwrap() - loads().min().unwrap() <= 1, "seed {seed}");
        }
        assert_eq!(plan(&nodes, &applied(partitions, &first)).moves, [], "seed {seed}");
    }
}
