//! The running cluster, as a script sees it.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine_io::runtime::Runtime as _;
use palisade_sidecar::admin::{AdminAnswer, AdminChange, AdminClient, ChangeRequest};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::fault_mix::{FaultMix, Step, WITNESSED_WITHIN};
use crate::machine::Machine;
use crate::member::VOTERS;
use crate::report::SharedReport;
use crate::workload::Workload;
use crate::world::World;
use crate::{Check, Error, Fault, Member, Outcome, voter};

const ROUNDS: usize = 3;
const SUPERVISE_EVERY: Duration = Duration::from_millis(500);

/// About the time that a replicated append takes.
const IN_FLIGHT_US: u64 = 3_000;

/// How long the voters have to admit a planned move.
const MOVE_DEADLINE: Duration = Duration::from_secs(1);

/// The time in which a new owner gets a request from each of its clients.
const VISIT: Duration = Duration::from_millis(1500);

/// The machines of one run. The kit's clients keep working while a [script] uses it.
///
/// Each method that takes a [`Member`] panics if the cluster does not have it.
///
/// [script]: crate::Simulation::script
pub struct Cluster {
    world: Rc<World>,
    machines: RefCell<BTreeMap<Member, Machine>>,
    mix: FaultMix,
    workload: Rc<Workload>,
    report: SharedReport,
    admin: AdminClient,
    /// The name of the stream that the kit has created.
    stream: Option<String>,
    before_fault: Notify,
    have_random_faults_ended: Cell<bool>,
    /// When a voter or the victim of the mix was last healed.
    witnesses_healed_at: Cell<Duration>,
}

impl Cluster {
    pub(crate) fn new(
        world: Rc<World>,
        machines: BTreeMap<Member, Machine>,
        mix: FaultMix,
        workload: Rc<Workload>,
        report: SharedReport,
        stream: Option<String>,
    ) -> Cluster {
        let admin =
            AdminClient::new(VOTERS.map(|it| format!("http://{}", it.admin_address())).into());
        let (before_fault, have_random_faults_ended, witnesses_healed_at) = Default::default();
        let machines = RefCell::new(machines);
        Cluster {
            world,
            machines,
            mix,
            workload,
            report,
            admin,
            stream,
            before_fault,
            have_random_faults_ended,
            witnesses_healed_at,
        }
    }

    /// Returns the voters, and then the nodes.
    pub fn members(&self) -> Vec<Member> {
        self.machines.borrow().keys().copied().collect()
    }

    /// Returns the node that has last acknowledged an append to the first partition, for the writer
    /// that follows the owner.
    pub fn owner(&self) -> Member {
        Member::Node(self.workload.owners()[0].unwrap_or(1))
    }

    /// Sends one more record to the first partition at `broker`, and checks it with the others.
    pub async fn append(&self, broker: Member) -> Outcome {
        drop(self.machine(broker));
        self.workload.append(broker).await
    }

    /// Returns a client of the voters' admin API.
    pub fn admin(&self) -> &AdminClient {
        &self.admin
    }

    /// Returns the faults that last now.
    pub fn faults(&self) -> Vec<(Fault, Member)> {
        let machines = self.machines.borrow();
        machines.iter().flat_map(|(member, it)| it.faults().map(|fault| (fault, *member))).collect()
    }

    /// Returns the kinds from which this seed draws its random faults.
    pub fn enabled_faults(&self) -> &[Fault] {
        self.mix.enabled()
    }

    /// Makes the clients send their next requests, and begins a fault while those are in flight.
    pub async fn inject(&self, fault: Fault, member: Member) {
        self.workload.hurry();
        self.before_fault.notify_waiters();
        self.world.runtime.sleep(Duration::from_micros(fastrand::u64(..IN_FLIGHT_US))).await;
        match fault {
            Fault::PlannedMove => self.move_to(member).await,
            _ => self.inject_now(fault, member),
        }
    }

    /// Returns just before the next fault, so that a script's own clients can send requests too.
    ///
    /// Once the random faults beside a script have ended, it waits for at most a second.
    pub async fn before_fault(&self) {
        let ended = async {
            sleep(Duration::from_secs(1)).await;
            while !self.have_random_faults_ended.get() {
                sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            () = self.before_fault.notified() => {}
            () = ended => {}
        }
    }

    /// A script beside the faults may need a working cluster to end.
    pub(crate) fn end_random_faults(&self) {
        self.heal_all();
        self.have_random_faults_ended.set(true);
    }

    /// Kills two of the three voters.
    pub async fn lose_majority(&self) {
        for voter in fastrand::choose_multiple(VOTERS, 2) {
            self.inject(Fault::Kill, voter).await;
        }
    }

    /// Blocks the packets in one direction, until `from` is healed.
    pub fn cut(&self, from: Member, to: Member) {
        drop(self.machine(to));
        self.machine(from).cut(from, to);
        self.note(format!("nothing passes from {from} to {to}"));
    }

    /// Sets the wall clocks of all members ahead, as a wrong time server does. Healing a member
    /// corrects its clock.
    pub fn set_clocks_ahead(&self, by: Duration) {
        let seconds = i64::try_from(by.as_secs()).unwrap_or(i64::MAX);
        self.machines.borrow_mut().values_mut().for_each(|machine| machine.shift_clock(seconds));
        self.note(format!("all clocks jump {seconds} s ahead"));
    }

    /// Destroys all voters, and starts the first one again from a snapshot of
    /// [`AdminClient::snapshot`], as `palisade snapshot restore` does. Call it at most once.
    pub fn restore_metadata(&self, snapshot: &[u8]) {
        let [first, others @ ..] = VOTERS;
        for voter in others {
            self.machine(voter).reinstall(Box::new(|| Box::pin(std::future::pending())));
        }
        let snapshot = Rc::<[u8]>::from(snapshot);
        let main = move || Box::pin(voter::run_restored(first, snapshot.clone())) as _;
        self.machine(first).reinstall(Box::new(main));
        self.note(format!("all voters are lost, and {first} starts from a snapshot"));
    }

    /// Takes a snapshot of a member's disk, for [`Fault::Restore`].
    pub fn back_up(&self, member: Member) {
        self.machine(member).back_up();
        self.note(format!("{member} is backed up"));
    }

    /// Overwrites every copy of `bytes` on a member's disk, as a bad sector would, and returns
    /// their number. Healing does not undo this.
    pub fn corrupt(&self, member: Member, bytes: &[u8]) -> usize {
        let copies = self.machine(member).corrupt(bytes);
        self.note(format!("{copies} places on the disk of {member} are corrupted"));
        copies
    }

    /// Lets another program fill a member's disk until the member is healed. Unlike
    /// [`Fault::FullDisk`], it leaves `free_bytes`, so the engine may still have its reserve.
    pub fn fill_disk(&self, member: Member, free_bytes: u64) {
        self.machine(member).fill_disk(free_bytes);
        self.note(format!("the disk of {member} is filled, except for {free_bytes} bytes"));
    }

    /// Fails one write or sync on a member's disk, after `spared` others. The replicas that it
    /// stops come back with the next start of the process, as after a [`Fault::Kill`].
    pub fn fail_disk(&self, member: Member, spared: u64) {
        let operation = self.machine(member).fail_disk(spared);
        self.note(format!("a {operation:?} on the disk of {member} will fail"));
    }

    /// Lets the two clocks that measure a member's leases run fast or slow until it is healed, by
    /// parts per million. A drift of -1,000,000 stops a clock.
    pub fn drift_clocks(&self, member: Member, boottime_ppm: i32, monotonic_ppm: i32) {
        self.machine(member).drift_clocks(boottime_ppm, monotonic_ppm);
        self.note(format!(
            "the clocks of {member} drift by {boottime_ppm} and {monotonic_ppm} ppm"
        ));
    }

    /// Ends the faults of a member, and starts its process if it has none.
    pub fn heal(&self, member: Member) {
        let ended = self.machine(member).heal();
        let now = self.world.runtime.now();
        self.machines.borrow().values().for_each(Machine::impair_links);
        if ended.is_empty() {
            return;
        }
        self.note(format!("{member} is healed"));
        if self.affects_witnesses(member) {
            self.witnesses_healed_at.set(now);
        }
        let span = |(fault, began): (Fault, _)| (format!("{}: {member}", fault.name()), began..now);
        self.report.lock().healed.extend(ended.into_iter().map(span));
    }

    /// Ends all faults.
    pub fn heal_all(&self) {
        self.members().into_iter().for_each(|member| self.heal(member));
    }

    /// Injects one fault that the seed chooses.
    pub async fn inject_random(&self) {
        self.prepare_restores().await;
        let has_witnesses =
            !self.faults().iter().any(|(_, member)| self.affects_witnesses(*member));
        let Some((fault, member)) = self.mix.choose(self.owner(), has_witnesses) else { return };
        if fault != Fault::Restore {
            return self.inject_if_kept(fault, member).await;
        }
        let ready_at = self.witnesses_healed_at.get() + WITNESSED_WITHIN;
        sleep(ready_at.saturating_sub(self.world.runtime.now())).await;
        self.inject_if_kept(fault, member).await;
        // The node asks its witnesses before the next fault can hit them.
        sleep(SUPERVISE_EVERY).await;
    }

    /// Injects and heals a few rounds of overlapping faults that the seed chooses, including a lost
    /// majority, a power cut of all machines and planned moves. The faults of the last round are
    /// not healed.
    pub async fn inject_rounds(&self) {
        for _ in 0..ROUNDS {
            self.heal_all();
            if let Some(node) = self.mix.choose_move() {
                sleep(self.mix.choose_pause()).await;
                self.inject_if_kept(Fault::PlannedMove, node).await;
            }
            for step in self.mix.choose_round() {
                sleep(self.mix.choose_pause()).await;
                match step {
                    Step::LoseMajority => self.lose_random_majority().await,
                    Step::BlackOut => self.black_out().await,
                    Step::Single => self.inject_random().await,
                }
            }
            sleep(2 * self.mix.choose_pause()).await;
        }
    }

    /// Waits until each partition acknowledges a record that was sent after this call.
    ///
    /// # Errors
    ///
    /// It has not done so `within` that time. The error has each broker's last answer.
    pub async fn wait_until_served(&self, within: Duration) -> Result<(), Error> {
        self.workload.wait_until_served(within).await
    }

    /// Adds an event to the report.
    pub fn note(&self, event: impl fmt::Display) {
        self.report.note(self.world.runtime.now(), event);
    }

    /// Adds a violation to the report. The run continues.
    pub fn fail(&self, check: Check, text: impl fmt::Display) {
        self.report.lock().fail(check, text);
    }

    /// Loses the majority in half of the seeds.
    pub(crate) async fn maybe_lose_majority(&self) {
        if self.mix.toss_coin() {
            self.lose_random_majority().await;
        }
    }

    /// Moves the partitions to each node in turn, so that former owners get them back.
    pub(crate) async fn move_to_each_node(&self) {
        let nodes = self.members().into_iter().filter(|it| !it.is_voter() && self.mix.has_moves());
        for node in nodes {
            self.inject_if_kept(Fault::PlannedMove, node).await;
            sleep(VISIT).await;
        }
    }

    async fn lose_random_majority(&self) {
        for voter in self.mix.choose_majority() {
            self.inject_if_kept(Fault::Kill, voter).await;
        }
    }

    async fn inject_if_kept(&self, fault: Fault, member: Member) {
        if self.keeps_next_fault() {
            self.inject(fault, member).await;
        }
    }

    fn keeps_next_fault(&self) -> bool {
        self.mix.take_number().is_some_and(|number| self.report.lock().fault_numbers.insert(number))
    }

    /// Without the majority, or to a node without a replica, nothing moves.
    async fn move_to(&self, node: Member) {
        drop(self.machine(node));
        let Some(stream) = &self.stream else { return };
        for index in 0..self.workload.owners().len() {
            let partition = format!("{stream}/{index}");
            let event = format!("{}: {partition} to {node}", Fault::PlannedMove.name());
            let change = AdminChange::MovePartition {
                partition,
                to: node.to_string(),
                expected_epoch: None,
            };
            let request = ChangeRequest { change, dry_run: false, operation_id: None };
            match self.admin.change(&request, MOVE_DEADLINE).await {
                Ok(AdminAnswer::Admitted { .. }) => self.note(event),
                Ok(AdminAnswer::Refused { reason, .. }) => self.note(format!("{event} ({reason})")),
                _ => self.note(format!("{event} (no answer)")),
            }
        }
        *self.report.lock().faults.entry(Fault::PlannedMove).or_default() += 1;
    }

    /// Takes the backup for random restores. Some seeds have none, and use an empty disk.
    async fn prepare_restores(&self) {
        if self.mix.needs_backup() && self.faults().is_empty() {
            self.back_up(self.mix.victim());
            sleep(WITNESSED_WITHIN).await;
        }
    }

    /// Restarts processes that have ended, and samples the run. Returns if one has failed.
    pub(crate) async fn supervise(&self) -> String {
        loop {
            for member in self.members() {
                match self.machine(member).supervise() {
                    Some(Ok(event)) => self.note(event),
                    Some(Err(failure)) => return failure,
                    None => {}
                }
            }
            self.sample();
            sleep(SUPERVISE_EVERY).await;
        }
    }

    fn sample(&self) {
        let now = self.world.runtime.now();
        let mut report = self.report.lock();
        let log = ("log".to_owned(), report.acknowledged, self.workload.owners()[0].map(u32::from));
        report.timeline.sample(now, vec![log]);
        report.checkpoints.push((now, self.world.runtime.fingerprint()));
    }

    async fn black_out(&self) {
        let members = self.members();
        self.inject_if_kept(Fault::PowerCut, members[0]).await;
        for member in members[1..].iter().filter(|_| self.keeps_next_fault()) {
            self.inject_now(Fault::PowerCut, *member);
        }
    }

    fn inject_now(&self, fault: Fault, member: Member) {
        if fault == Fault::Kill && !self.machine(member).is_running() {
            return;
        }
        let details = self.machine(member).inject(fault).map(|details| format!(" ({details})"));
        self.note(format!("{}: {member}{}", fault.name(), details.unwrap_or_default()));
        *self.report.lock().faults.entry(fault).or_default() += 1;
    }

    fn affects_witnesses(&self, member: Member) -> bool {
        member.is_voter() || member == self.mix.victim()
    }

    fn machine(&self, member: Member) -> RefMut<'_, Machine> {
        RefMut::map(self.machines.borrow_mut(), |machines| {
            machines.get_mut(&member).unwrap_or_else(|| panic!("the cluster has no {member}"))
        })
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("faults", &self.faults()).finish_non_exhaustive()
    }
}
