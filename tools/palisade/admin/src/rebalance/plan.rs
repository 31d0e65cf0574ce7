//! Plans which replicas and owners to move so that all nodes have equal numbers of both. Does no
//! I/O.
//!
//! A move never reduces the number of racks that a partition is in. Only available nodes give up or
//! receive anything. A partition that is unhealthy or already being changed is left alone.

use std::collections::{BTreeMap, BTreeSet};

use palisade_sidecar::types::Location;
use serde::Serialize;

/// The planner's view of a node.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) name: String,
    /// If this is empty, the node is its own failure domain.
    pub(super) rack: String,
    pub(super) host: String,
    pub(super) is_live: bool,
    /// The node is not drained, retired or waiting for admission.
    pub(super) is_serving: bool,
}

/// The planner's view of a partition.
#[derive(Clone, Debug)]
pub(super) struct Partition {
    pub(super) stream: String,
    pub(super) index: u32,
    /// The current replicas, or the target replicas while `is_changing` is set.
    pub(super) replicas: Vec<String>,
    pub(super) owner: Option<String>,
    pub(super) is_changing: bool,
}

/// The planned change to one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Move {
    /// `STREAM/NUMBER`.
    pub(super) partition: String,
    #[serde(skip)]
    pub(super) stream: String,
    #[serde(skip)]
    pub(super) index: u32,
    pub(super) replicas_before: Vec<String>,
    /// The replicas after the move. If the set changes, the new owner comes first.
    pub(super) replicas: Vec<String>,
    pub(super) owner_before: String,
    pub(super) owner: String,
}

/// The load of one node before and after the moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Share {
    pub(super) name: String,
    pub(super) replicas_before: usize,
    pub(super) replicas: usize,
    pub(super) owns_before: usize,
    pub(super) owns: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) moves: Vec<Move>,
    pub(super) nodes: Vec<Share>,
    /// Partitions that are left alone because they have no owner, a replica that is down, or a
    /// change in progress.
    pub(super) skipped: Vec<String>,
}

/// The working state of one movable partition. Nodes are indexes into the list of nodes.
struct Placement<'p> {
    partition: &'p Partition,
    replicas: Vec<usize>,
    owner: usize,
}

/// The load that each node would have after the moves chosen so far.
struct Loads<'n> {
    nodes: &'n [Node],
    replicas: Vec<usize>,
    owned: Vec<usize>,
}

pub(super) fn plan(nodes: &[Node], partitions: &[Partition]) -> Plan {
    let numbers: BTreeMap<&str, usize> =
        nodes.iter().enumerate().map(|(number, node)| (node.name.as_str(), number)).collect();
    let number_of = |name: &String| numbers.get(name.as_str()).copied();
    let mut loads = Loads { nodes, replicas: vec![0; nodes.len()], owned: vec![0; nodes.len()] };
    let mut placements = Vec::new();
    let mut skipped = Vec::new();
    for partition in interleaved(partitions) {
        let replicas: Vec<usize> = partition.replicas.iter().filter_map(number_of).collect();
        let owner = partition.owner.as_ref().and_then(number_of);
        replicas.iter().for_each(|node| loads.replicas[*node] += 1);
        owner.iter().for_each(|node| loads.owned[*node] += 1);
        let live = replicas.iter().filter(|node| nodes[**node].is_live).count();
        match owner.filter(|_| live == partition.replicas.len() && !partition.is_changing) {
            Some(owner) => placements.push(Placement { partition, replicas, owner }),
            None => skipped.push(name_of(partition)),
        }
    }
    let replicas_before = loads.replicas.clone();
    let owned_before = loads.owned.clone();

    placements.iter_mut().for_each(|placement| loads.spread_over_racks(placement));
    loads.level_replicas(&mut placements);
    loads.level_owners(&mut placements);

    let share = |(number, node): (usize, &Node)| Share {
        name: node.name.clone(),
        replicas_before: replicas_before[number],
        replicas: loads.replicas[number],
        owns_before: owned_before[number],
        owns: loads.owned[number],
    };
    Plan {
        moves: placements.iter().filter_map(|placement| placement.to_move(nodes)).collect(),
        nodes: nodes.iter().enumerate().map(share).collect(),
        skipped,
    }
}

/// Orders the partitions so that every prefix has about the same fraction of each stream. A new
/// node then gets a share of every stream, not the whole of the first one.
fn interleaved(partitions: &[Partition]) -> Vec<&Partition> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    partitions.iter().for_each(|partition| *counts.entry(&partition.stream).or_default() += 1);
    let mut ordered: Vec<&Partition> = partitions.iter().collect();
    ordered.sort_by_cached_key(|partition| {
        ((2 * u64::from(partition.index) + 1) << 30) / counts[partition.stream.as_str()]
    });
    ordered
}

fn name_of(partition: &Partition) -> String {
    format!("{}/{}", partition.stream, partition.index)
}

impl Loads<'_> {
    fn is_available(&self, node: usize) -> bool {
        self.nodes[node].is_live && self.nodes[node].is_serving
    }

    fn available(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|node| self.is_available(*node))
    }

    /// Returns the average of `loads` over the available nodes, rounded down and rounded up.
    fn even_share(&self, loads: &[usize]) -> (usize, usize) {
        let count = self.available().count().max(1);
        let total: usize = self.available().map(|node| loads[node]).sum();
        (total / count, total.div_ceil(count))
    }

    /// Counts the replicas, other than `leaving`, in the rack of `node`. One on its host counts as
    /// more than any number.
    fn rack_mates(&self, placement: &Placement, leaving: usize, node: usize) -> usize {
        let location =
            |node: &usize| Location::new(&self.nodes[*node].host, &self.nodes[*node].rack);
        let staying = placement.replicas.iter().filter(|other| **other != leaving);
        location(&node).crowding(staying.map(location)).unwrap_or(usize::MAX)
    }

    /// Among the replica moves that `is_wanted` allows, makes the one that evens out the load most.
    /// Returns whether there was one.
    fn move_replica(
        &mut self,
        placement: &mut Placement,
        is_wanted: impl Fn(&Loads, &Placement, usize, usize) -> bool,
    ) -> bool {
        let sources = placement.replicas.iter().copied().filter(|node| self.is_available(*node));
        let pairs = sources.flat_map(|from| self.available().map(move |to| (from, to)));
        let allowed = pairs.filter(|(from, to)| {
            !placement.replicas.contains(to)
                && is_wanted(self, placement, *from, *to)
                && self.rack_mates(placement, *from, *to) < usize::MAX
        });
        // Prefer moving a follower, because moving the owner briefly interrupts the partition.
        let best = allowed.min_by_key(|(from, to)| {
            (self.replicas[*to], usize::MAX - self.replicas[*from], *from == placement.owner)
        });
        let Some((from, to)) = best else { return false };
        placement.replicas.iter_mut().filter(|node| **node == from).for_each(|node| *node = to);
        self.replicas[from] -= 1;
        self.replicas[to] += 1;
        if placement.owner == from {
            self.hand_over(placement, to);
        }
        true
    }

    fn hand_over(&mut self, placement: &mut Placement, to: usize) {
        self.owned[placement.owner] -= 1;
        self.owned[to] += 1;
        placement.owner = to;
    }

    /// Moves replicas that share a rack into racks that the partition is not in yet.
    fn spread_over_racks(&mut self, placement: &mut Placement) {
        while self.move_replica(placement, |loads, placement, from, to| {
            loads.rack_mates(placement, from, from) > 0
                && loads.rack_mates(placement, from, to) == 0
        }) {}
    }

    /// Evens out the replica counts. Each move lowers the sum of the squared loads, so the loop
    /// terminates. The first pass only moves from above the even share to below it, which avoids
    /// needless copying.
    fn level_replicas(&mut self, placements: &mut [Placement]) {
        let (low, high) = self.even_share(&self.replicas);
        for (from_min, to_max) in [(high + 1, low.saturating_sub(1)), (0, usize::MAX)] {
            let is_wanted = |loads: &Loads, placement: &Placement, from: usize, to: usize| {
                let gives = loads.replicas[from];
                let takes = loads.replicas[to];
                gives >= from_min.max(takes + 2)
                    && takes <= to_max
                    && loads.rack_mates(placement, from, to)
                        <= loads.rack_mates(placement, from, from)
            };
            let mut has_moved = true;
            while has_moved {
                has_moved = false;
                for placement in placements.iter_mut() {
                    has_moved |= self.move_replica(placement, is_wanted);
                }
            }
        }
    }

    /// Moves ownership until no node can pass a partition to a node that owns at least two fewer,
    /// either directly or along a chain of nodes that each pass one on.
    fn level_owners(&mut self, placements: &mut [Placement]) {
        // For each node, the partitions that it could hand to each other node.
        let mut offers: Vec<BTreeMap<usize, BTreeSet<usize>>> =
            vec![BTreeMap::new(); self.nodes.len()];
        for (number, placement) in placements.iter().enumerate() {
            for to in placement.replicas.iter().filter(|node| self.is_available(**node)) {
                offers[placement.owner].entry(*to).or_default().insert(number);
            }
        }
        loop {
            let mut sources: Vec<usize> = self.available().collect();
            sources.sort_by_key(|node| usize::MAX - self.owned[*node]);
            let Some(chain) = sources.into_iter().find_map(|from| self.chain_from(from, &offers))
            else {
                return;
            };
            for (number, to) in chain {
                let placement = &mut placements[number];
                for replica in placement.replicas.iter().filter(|node| self.is_available(**node)) {
                    offers[placement.owner].entry(*replica).or_default().remove(&number);
                    offers[to].entry(*replica).or_default().insert(number);
                }
                self.hand_over(placement, to);
            }
        }
    }

    /// Finds the chain of handovers, as (partition, new owner), that takes one partition from
    /// `start` and gives one to the reachable node that owns the fewest. The search is
    /// breadth-first.
    fn chain_from(
        &self,
        start: usize,
        offers: &[BTreeMap<usize, BTreeSet<usize>>],
    ) -> Option<Vec<(usize, usize)>> {
        let mut reached_by: BTreeMap<usize, (usize, usize)> = BTreeMap::new();
        let mut reached = vec![start];
        let mut next = 0;
        while let Some(from) = reached.get(next).copied() {
            next += 1;
            for (to, partitions) in &offers[from] {
                if let Some(partition) = partitions.first()
                    && *to != start
                    && !reached_by.contains_key(to)
                {
                    reached_by.insert(*to, (from, *partition));
                    reached.push(*to);
                }
            }
        }
        let targets = reached.into_iter().filter(|to| self.owned[*to] + 2 <= self.owned[start]);
        let mut to = targets.min_by_key(|to| self.owned[*to])?;
        let mut chain = Vec::new();
        while let Some((from, partition)) = reached_by.get(&to) {
            chain.push((*partition, to));
            to = *from;
        }
        Some(chain)
    }
}

impl Placement<'_> {
    fn to_move(&self, nodes: &[Node]) -> Option<Move> {
        let partition = self.partition;
        let owner = &nodes[self.owner].name;
        let owner_before = partition.owner.as_ref()?;
        let mut replicas: Vec<String> =
            self.replicas.iter().map(|node| nodes[*node].name.clone()).collect();
        if replicas.iter().all(|name| partition.replicas.contains(name)) {
            replicas.clone_from(&partition.replicas);
        } else {
            replicas.sort_by_key(|name| name != owner);
        }
        (owner != owner_before || replicas != partition.replicas).then(|| Move {
            partition: name_of(partition),
            stream: partition.stream.clone(),
            index: partition.index,
            replicas_before: partition.replicas.clone(),
            replicas,
            owner_before: owner_before.clone(),
            owner: owner.clone(),
        })
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
