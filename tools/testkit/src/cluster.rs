//! The running cluster, as a script sees it.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine_io::runtime::Runtime as _;
use palisade_sidecar::admin::AdminClient;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::fault_mix::{FaultMix, WITNESSED_WITHIN, random_pause};
use crate::machine::Machine;
use crate::member::VOTERS;
use crate::report::SharedReport;
use crate::workload::Workload;
use crate::world::World;
use crate::{Check, Error, Fault, Member, voter};

const ROUNDS: usize = 3;
const SUPERVISE_EVERY: Duration = Duration::from_millis(500);

/// About the time that a replicated append takes.
const IN_FLIGHT_US: u64 = 3_000;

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
    before_fault: Notify,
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
    ) -> Cluster {
        let admin =
            AdminClient::new(VOTERS.map(|it| format!("http://{}", it.admin_address())).into());
        let (before_fault, witnesses_healed_at) = Default::default();
        let machines = RefCell::new(machines);
        Cluster { world, machines, mix, workload, report, admin, before_fault, witnesses_healed_at }
    }

    /// Returns the voters, and then the nodes.
    pub fn members(&self) -> Vec<Member> {
        self.machines.borrow().keys().copied().collect()
    }

    /// Returns the node that has acknowledged the latest append.
    pub fn owner(&self) -> Member {
        Member::Node(self.workload.owner().unwrap_or(1))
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
        self.inject_now(fault, member);
    }

    /// Returns just before the next fault, so that a script's own clients can send requests too.
    pub async fn before_fault(&self) {
        self.before_fault.notified().await;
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
            return self.inject(fault, member).await;
        }
        let ready_at = self.witnesses_healed_at.get() + WITNESSED_WITHIN;
        sleep(ready_at.saturating_sub(self.world.runtime.now())).await;
        self.inject(fault, member).await;
        // The node asks its witnesses before the next fault can hit them.
        sleep(SUPERVISE_EVERY).await;
    }

    /// Injects and heals a few rounds of overlapping faults that the seed chooses, including a lost
    /// majority and a power cut of all machines. The faults of the last round are not healed.
    pub async fn inject_rounds(&self) {
        let is_enabled = |fault| self.enabled_faults().contains(&fault);
        for _ in 0..ROUNDS {
            self.heal_all();
            for _ in 0..fastrand::u8(1..=3) {
                sleep(random_pause()).await;
                match fastrand::u8(..8) {
                    0 | 1 if is_enabled(Fault::Kill) && self.members().contains(&VOTERS[0]) => {
                        self.lose_majority().await
                    }
                    2 if is_enabled(Fault::PowerCut) => self.black_out().await,
                    _ => self.inject_random().await,
                }
            }
            sleep(2 * random_pause()).await;
        }
    }

    /// Waits until the log acknowledges a record that was sent after this call.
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
        let log = ("log".to_owned(), report.acknowledged, self.workload.owner().map(u32::from));
        report.timeline.sample(now, vec![log]);
        report.checkpoints.push((now, self.world.runtime.fingerprint()));
    }

    async fn black_out(&self) {
        let members = self.members();
        self.inject(Fault::PowerCut, members[0]).await;
        members[1..].iter().for_each(|member| self.inject_now(Fault::PowerCut, *member));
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
