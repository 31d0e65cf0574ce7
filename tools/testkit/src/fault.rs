//! The kinds of fault.

/// A fault of one machine. It lasts until that machine is [healed](crate::Cluster::heal).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Fault {
    /// The process is killed. Its unsynced writes survive.
    Kill,
    /// The machine loses power, and with it any part of its unsynced writes.
    PowerCut,
    /// The process is suspended, as by SIGSTOP. Its clocks keep running.
    Pause,
    /// No packet passes between the machine and the other members. Clients still reach it.
    Isolation,
    /// No packet passes between the machine and the voters.
    CutFromVoters,
    /// No packet passes between the machine and the nodes.
    CutFromNodes,
    /// One direction of the link to one other member carries nothing.
    OneWayLink,
    /// Packets to and from the other members take 10 to 80 ms.
    SlowLinks,
    /// The machine refuses connections, and resets those that it has accepted. It can connect.
    BlockedPorts,
    /// A connection stalls at its first write of more than 1,400 bytes. This hits all of the
    /// machine's connections, or only its writes to those that it has opened.
    LargeFramesDropped,
    /// The disk completes no operation.
    HungDisk,
    /// The disk has no free block.
    FullDisk,
    /// One file or directory is deleted. Healing restarts the process, and a process that refuses
    /// its directory gets an empty disk.
    LostFiles,
    /// The machine restarts at once from its [backup](crate::Cluster::back_up), or on an empty disk
    /// if it has none.
    Restore,
    /// The wall clock is ahead or behind, by between a second and three months.
    WrongClock,
    /// The voters move the stream's partitions to this node, as `palisade partition move` does.
    /// There is nothing to heal.
    PlannedMove,
}

impl Fault {
    /// Every kind of fault. A later release may add more.
    pub const ALL: &[Fault] = &[
        Fault::Kill,
        Fault::PowerCut,
        Fault::Pause,
        Fault::Isolation,
        Fault::CutFromVoters,
        Fault::CutFromNodes,
        Fault::OneWayLink,
        Fault::SlowLinks,
        Fault::BlockedPorts,
        Fault::LargeFramesDropped,
        Fault::HungDisk,
        Fault::FullDisk,
        Fault::LostFiles,
        Fault::Restore,
        Fault::WrongClock,
        Fault::PlannedMove,
    ];

    /// Returns its name in reports, such as `power_cut`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Fault::Kill => "kill",
            Fault::PowerCut => "power_cut",
            Fault::Pause => "pause",
            Fault::Isolation => "isolation",
            Fault::CutFromVoters => "cut_from_voters",
            Fault::CutFromNodes => "cut_from_nodes",
            Fault::OneWayLink => "one_way_link",
            Fault::SlowLinks => "slow_links",
            Fault::BlockedPorts => "blocked_ports",
            Fault::LargeFramesDropped => "large_frames_dropped",
            Fault::HungDisk => "hung_disk",
            Fault::FullDisk => "full_disk",
            Fault::LostFiles => "lost_files",
            Fault::Restore => "restore",
            Fault::WrongClock => "wrong_clock",
            Fault::PlannedMove => "planned_move",
        }
    }

    pub(crate) fn destroys_data(self) -> bool {
        matches!(self, Fault::LostFiles | Fault::Restore)
    }

    /// Whether Palisade serves through this fault, so that an outage must be the broker's.
    pub(crate) fn is_tolerated(self) -> bool {
        use Fault::{HungDisk, Isolation, Kill, Pause, PowerCut, WrongClock};
        matches!(self, Kill | PowerCut | Pause | Isolation | HungDisk | WrongClock)
    }
}
