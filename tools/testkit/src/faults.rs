//! The faults of a seeded run: how each begins and ends, and what must be served while it lasts.

use std::time::Duration;

use palisade_engine_io::disk::DiskOperation;
use palisade_engine_io::simulated::{self, FaultKind, PowerLoss, SimulatedClockKind};

use crate::cluster::{Cluster, Member, NAMES, NODES, VOTERS};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Kill,
    PowerCut,
    /// All machines lose power.
    Blackout,
    Pause,
    /// A member reaches no other member. Clients still reach it.
    Isolation,
    OneWayLink,
    HungDisk,
    WrongClock,
    /// Two voters and one node are killed.
    LostMajority,
}

/// The streams that a healthy cluster must serve while a fault lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Served {
    All,
    SelfElect,
    Unchecked,
}

impl Fault {
    pub(crate) const ALL: [(Fault, &'static str, Served); 9] = [
        (Fault::Kill, "kill", Served::All),
        (Fault::PowerCut, "power_cut", Served::All),
        (Fault::Blackout, "blackout", Served::Unchecked),
        (Fault::Pause, "pause", Served::All),
        (Fault::Isolation, "isolation", Served::All),
        (Fault::OneWayLink, "one_way_link", Served::Unchecked),
        (Fault::HungDisk, "hung_disk", Served::All),
        (Fault::WrongClock, "wrong_clock", Served::All),
        (Fault::LostMajority, "lost_majority", Served::SelfElect),
    ];

    /// Returns the names of the members that it hits. A hung disk answers after `longest`, and
    /// a wrong clock stays wrong. The other faults last until [`heal`].
    pub(crate) fn begin(self, cluster: &mut Cluster, longest: Duration) -> Vec<&'static str> {
        let targets = self.choose_targets();
        let hosts: Vec<_> = cluster.members.iter().map(|member| member.machine.host()).collect();
        for &index in &targets {
            let Member { machine, process, .. } = &mut cluster.members[index];
            let (host, network) = (machine.host(), machine.network());
            match self {
                Fault::Kill | Fault::LostMajority => *process = None,
                Fault::PowerCut | Fault::Blackout => {
                    process.take().into_iter().for_each(|it| it.lose_power(PowerLoss::Random));
                }
                Fault::Pause => machine.group().pause(),
                Fault::Isolation => {
                    hosts
                        .iter()
                        .filter(|it| **it != host)
                        .for_each(|it| network.cut_both(host, *it));
                }
                Fault::OneWayLink => network.cut(hosts[targets[0]], hosts[targets[1]]),
                Fault::HungDisk => {
                    // Blocking calls wait for `Space`.
                    for call in [DiskOperation::Write, DiskOperation::Sync, DiskOperation::Space] {
                        let hang = simulated::Fault::new(call, FaultKind::Delay(longest));
                        machine.storage().inject(hang.for_ever());
                    }
                }
                Fault::WrongClock => match Duration::from_secs(1 << fastrand::u32(..24)) {
                    jump if fastrand::bool() => machine.clock().jump_wall_back(jump),
                    jump => machine.clock().jump(SimulatedClockKind::Wall, jump),
                },
            }
        }
        targets.into_iter().map(|index| NAMES[index]).collect()
    }

    fn choose_targets(self) -> Vec<usize> {
        let mut targets: Vec<_> = (0..NAMES.len()).collect();
        fastrand::shuffle(&mut targets);
        match self {
            Fault::Blackout => {}
            Fault::OneWayLink => targets.truncate(2),
            Fault::LostMajority => {
                targets.retain(|index| VOTERS.contains(index));
                targets[2] = fastrand::usize(NODES);
            }
            _ => targets.truncate(1),
        }
        targets
    }
}

pub(crate) fn heal(cluster: &mut Cluster) {
    for Member { machine, .. } in &cluster.members {
        machine.network().heal_all();
        machine.storage().clear_faults();
        machine.group().resume();
    }
    cluster.start_missing();
}
