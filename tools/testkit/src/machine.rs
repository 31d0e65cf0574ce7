//! One member's machine: its process, and how each fault begins and ends there.

use std::cell::Cell;
use std::net::IpAddr;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine::id::Position;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine_simulation::network::{
    DELAY_DEFAULT, drop_large_requests, set_dropping_large, set_refusing,
};
use palisade_engine_simulation::storage::set_hung;
use palisade_engine_simulation::{FaultKind, PowerLoss, SimulatedClockKind, SimulatedMachine};

use crate::process::Process;
use crate::world::World;
use crate::{Error, Fault, Member};

pub(crate) const DIRECTORY: &str = "/simulated/data";
const CAPACITY_BYTES: u64 = 1 << 40;
const SLOW_DELAY: Range<Duration> = Duration::from_millis(10)..Duration::from_millis(80);

pub(crate) type Main = LocalBoxFuture<'static, Result<(), Error>>;

pub(crate) struct Machine {
    member: Member,
    peers: Vec<Member>,
    world: Rc<World>,
    main: Box<dyn Fn() -> Main>,
    hardware: SimulatedMachine,
    backup: Option<SimulatedMachine>,
    process: Option<Process>,
    /// The result of a process that has ended by itself.
    exit: Rc<Cell<Option<Result<(), Error>>>>,
    /// The faults that last, and when each began.
    faults: Vec<(Fault, Duration)>,
    /// The faults that this disk has had, and that can make a process give up.
    disk_faults: Vec<Fault>,
    /// Whether an operation of this disk was made to fail, which can do that too.
    has_disk_error: bool,
    cuts: Vec<(IpAddr, IpAddr)>,
    clock_ahead_s: i64,
}

impl Machine {
    pub(crate) fn start(
        world: &Rc<World>,
        member: Member,
        members: &[Member],
        main: Box<dyn Fn() -> Main>,
    ) -> Machine {
        let mut machine = Machine {
            member,
            peers: members.iter().copied().filter(|it| *it != member).collect(),
            world: world.clone(),
            main,
            hardware: world.machine(member.host()),
            backup: None,
            process: None,
            exit: Rc::default(),
            faults: Vec::new(),
            disk_faults: Vec::new(),
            has_disk_error: false,
            cuts: Vec::new(),
            clock_ahead_s: 0,
        };
        machine.restart();
        machine
    }

    pub(crate) fn faults(&self) -> impl Iterator<Item = Fault> {
        self.faults.iter().map(|(fault, _)| *fault)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn back_up(&mut self) {
        self.backup = Some(self.hardware.snapshot(&self.world.runtime));
    }

    pub(crate) fn corrupt(&self, bytes: &[u8]) -> usize {
        let storage = self.hardware.storage();
        let mut copies = 0;
        let inverted: Vec<_> = bytes.iter().map(|byte| !byte).collect();
        for path in storage.files(DIRECTORY.as_ref()) {
            let content = storage.read_file(&path).expect("the file was just listed");
            for (at, _) in (0..).zip(content.windows(bytes.len().max(1))).filter(|it| it.1 == bytes)
            {
                storage.corrupt(&path, Position(at), &inverted).expect("the file was just read");
                copies += 1;
            }
        }
        copies
    }

    pub(crate) fn fill_disk(&self, free_bytes: u64) {
        let storage = self.hardware.storage();
        storage.set_foreign_bytes(0);
        storage.set_foreign_bytes(storage.space().available_bytes.saturating_sub(free_bytes));
    }

    /// Returns the kind of operation that will fail.
    pub(crate) fn fail_disk(&mut self, spared: u64) -> DiskOperation {
        let operation = if fastrand::bool() { DiskOperation::Write } else { DiskOperation::Sync };
        let error = palisade_engine_simulation::Fault::new(operation, FaultKind::Io);
        self.hardware.storage().inject(error.after(spared));
        self.has_disk_error = true;
        operation
    }

    pub(crate) fn drift_clocks(&self, boottime_ppm: i32, monotonic_ppm: i32) {
        self.hardware.clock().set_drift(SimulatedClockKind::Boottime, boottime_ppm);
        self.hardware.clock().set_drift(SimulatedClockKind::MonotonicRaw, monotonic_ppm);
    }

    /// Returns the details that were chosen at random.
    pub(crate) fn inject(&mut self, fault: Fault) -> Option<String> {
        let hardware = self.hardware.clone();
        let host = self.member.host();
        self.faults.push((fault, self.world.runtime.now()));
        match fault {
            Fault::Kill => self.process = None,
            Fault::PowerCut => self.lose_power(),
            Fault::Pause => hardware.group().pause(),
            Fault::Isolation => self.cut_from(|_| true),
            Fault::CutFromVoters => self.cut_from(Member::is_voter),
            Fault::CutFromNodes => self.cut_from(|peer| !peer.is_voter()),
            Fault::OneWayLink => {
                let mut ends = [self.member, *fastrand::choice(&self.peers)?];
                fastrand::shuffle(&mut ends);
                self.cut(ends[0], ends[1]);
                return Some(format!("nothing passes from {} to {}", ends[0], ends[1]));
            }
            Fault::SlowLinks => self.set_delay(&SLOW_DELAY),
            Fault::BlockedPorts => set_refusing(hardware.network(), host, true),
            Fault::LargeFramesDropped if fastrand::u8(..3) == 0 => {
                drop_large_requests(hardware.network(), host);
                return Some("only on the connections that it opens".to_owned());
            }
            Fault::LargeFramesDropped => set_dropping_large(hardware.network(), host, true),
            Fault::HungDisk => set_hung(hardware.storage(), true),
            Fault::FullDisk => {
                let space = hardware.storage().space();
                hardware.storage().set_capacity_bytes(space.total_bytes - space.available_bytes);
                self.disk_faults.push(fault);
            }
            Fault::LostFiles => return self.lose_files(),
            Fault::Restore => {
                self.replace_disk(self.backup.as_ref().map(|it| it.snapshot(&self.world.runtime)));
                self.restart();
                return self.backup.is_none().then(|| "an empty disk".to_owned());
            }
            Fault::WrongClock => {
                self.shift_clock(if fastrand::bool() { 1 } else { -1 } << fastrand::u32(..24));
                return Some(format!("{:+} s", self.clock_ahead_s));
            }
            Fault::PlannedMove => unreachable!("a move is no fault of a machine"),
        }
        None
    }

    pub(crate) fn cut(&mut self, from: Member, to: Member) {
        self.cuts.push((from.host(), to.host()));
        self.impair_links();
    }

    /// Applies this machine's faults to its links. Healing the other end of a link undoes them.
    pub(crate) fn impair_links(&self) {
        self.cuts.iter().for_each(|(from, to)| self.hardware.network().cut(*from, *to));
        if self.faults().any(|fault| fault == Fault::SlowLinks) {
            self.set_delay(&SLOW_DELAY);
        }
    }

    /// Returns the faults that have ended, and when each began.
    pub(crate) fn heal(&mut self) -> Vec<(Fault, Duration)> {
        let network = self.hardware.network();
        let storage = self.hardware.storage();
        self.cuts.drain(..).for_each(|(from, to)| network.heal(from, to));
        set_refusing(network, self.member.host(), false);
        set_dropping_large(network, self.member.host(), false);
        set_hung(storage, false);
        storage.clear_faults();
        storage.set_capacity_bytes(CAPACITY_BYTES);
        storage.set_foreign_bytes(0);
        self.set_delay(&DELAY_DEFAULT);
        self.drift_clocks(0, 0);
        self.shift_clock(-self.clock_ahead_s);
        self.hardware.group().resume();
        if self.process.is_none() || self.faults().any(|fault| fault == Fault::LostFiles) {
            self.has_disk_error = false;
            self.restart();
        }
        std::mem::take(&mut self.faults)
    }

    /// Restarts a process that has ended by itself, and describes why it has. That is an error
    /// unless the process has succeeded, or a fault of its disk explains it.
    pub(crate) fn supervise(&mut self) -> Option<Result<String, String>> {
        let is_paused = self.faults().any(|fault| fault == Fault::Pause);
        self.process.as_ref().filter(|_| !is_paused)?;
        let member = self.member;
        let exit = self.exit.take()?;
        let outcome = match exit {
            Ok(()) => Ok(format!("{member} has ended, and restarts")),
            Err(error) if self.disk_faults.is_empty() && !self.has_disk_error => {
                Err(format!("{member} has ended: {error}"))
            }
            Err(error) if self.disk_faults.contains(&Fault::LostFiles) => {
                self.replace_disk(None);
                Ok(format!("{member} has ended, and restarts on an empty disk: {error}"))
            }
            Err(error) => Ok(format!("{member} has ended, and restarts: {error}")),
        };
        self.restart();
        Some(outcome)
    }

    /// Starts another program on an empty disk.
    pub(crate) fn reinstall(&mut self, main: Box<dyn Fn() -> Main>) {
        self.replace_disk(None);
        self.disk_faults.clear();
        self.main = main;
        self.restart();
    }

    fn restart(&mut self) {
        (self.process, self.exit) = (None, Rc::default());
        let main = (self.main)();
        let exit = self.exit.clone();
        let main = async move { exit.set(Some(main.await)) };
        self.process = Some(Process::start(&self.hardware, &self.member.to_string(), main));
    }

    fn lose_power(&mut self) {
        match self.process.take() {
            Some(process) => process.lose_power(PowerLoss::Random),
            None => self.hardware.lose_power(PowerLoss::Random),
        }
    }

    fn replace_disk(&mut self, restored: Option<SimulatedMachine>) {
        self.lose_power();
        self.hardware = restored.unwrap_or_else(|| self.world.machine(self.member.host()));
        self.hardware.network().start(self.member.host());
        (self.disk_faults, self.clock_ahead_s) = (vec![Fault::Restore], 0);
    }

    fn lose_files(&mut self) -> Option<String> {
        let storage = self.hardware.storage();
        let file = fastrand::choice(storage.files(DIRECTORY.as_ref()))?;
        let lost = file.parent().filter(|it| *it != DIRECTORY && fastrand::bool()).unwrap_or(&file);
        let target = format!("/lost-{}", fastrand::u64(..));
        storage.move_away(lost, Path::new(&target)).expect("the file was just listed");
        self.disk_faults.push(Fault::LostFiles);
        Some(lost.display().to_string())
    }

    fn cut_from(&mut self, is_chosen: fn(Member) -> bool) {
        for peer in self.peers.clone().into_iter().filter(|peer| is_chosen(*peer)) {
            self.cut(self.member, peer);
            self.cut(peer, self.member);
        }
    }

    fn set_delay(&self, delay: &Range<Duration>) {
        for peer in &self.peers {
            self.hardware.network().set_delay(self.member.host(), peer.host(), delay.clone());
            self.hardware.network().set_delay(peer.host(), self.member.host(), delay.clone());
        }
    }

    pub(crate) fn shift_clock(&mut self, seconds: i64) {
        self.clock_ahead_s += seconds;
        match Duration::from_secs(seconds.unsigned_abs()) {
            jump if seconds < 0 => self.hardware.clock().jump_wall_back(jump),
            jump => self.hardware.clock().jump(SimulatedClockKind::Wall, jump),
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_sidecar::{NodeAgent, NodeConfig};

    use super::*;

    /// The voters record a node's storage id before its engine opens and syncs anything.
    #[test]
    fn identity_of_a_new_node_survives_a_power_cut() {
        let files = World::run(1, |world| {
            let node = Member::Node(1);
            let voters = vec![Member::Voter(1).address().to_string()];
            let mut config = NodeConfig::new("n1", DIRECTORY.into(), voters);
            (config.listen, config.admin_listen) = (node.address(), node.admin_address());
            let machine = world.machine(node.host());
            let process = Process::start(&machine, "n1", async {
                NodeAgent::start(config).await.unwrap().failed().await;
            });
            world.runtime.run_for(Duration::from_secs(1));
            let before = machine.storage().files(DIRECTORY.as_ref());
            process.lose_power(PowerLoss::LoseUnsynced);
            (before, machine.storage().files(DIRECTORY.as_ref()))
        });

        let (mut before, after) = files.unwrap();
        // The marker of a crash is not synced.
        before.retain(|path| !path.ends_with("running"));
        assert!(!before.is_empty());
        assert_eq!(before, after);
    }
}
