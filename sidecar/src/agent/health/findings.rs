//! Checks the node's own machine for problems, for `palisade doctor` and for the log.

use std::collections::BTreeSet;
use std::time::Duration;

use palisade_engine::Engine;
use palisade_engine::cluster::LeaseState;
use palisade_engine::compaction::CompactionError;
use palisade_engine::error::ChangeError;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::state::GROUPS_SUFFIX;
use palisade_sidecar_metadata::status::{Finding, NodeLoad};
use palisade_sidecar_metadata::wire::session::health::{CLOCKS_AGREE_WITHIN, DiskCondition};

use super::client_ports::ClientPorts;
use super::{Health, blocking};
use crate::agent::context::NodeContext;

/// How long after its start a node may lack the cluster's time before that is reported.
const UNCONFIRMED_FOR_MAX: Duration = Duration::from_secs(10);
/// How long a lease that was dropped because of diverging clocks is reported.
const DIVERGENCE_REPORTED_FOR: Duration = Duration::from_secs(60);
/// The most streams that one finding names.
const NAMES_MAX: usize = 8;

/// The state between two checks. Times are on `CLOCK_BOOTTIME`.
#[derive(Debug)]
pub(super) struct Findings {
    started_at: Duration,
    /// When the lease was last seen dropped because the lease clocks had diverged.
    diverged_at: Option<Duration>,
    /// The codes from the last check, which have already been logged.
    logged: BTreeSet<String>,
}

impl Findings {
    pub(super) fn new(now: Duration) -> Findings {
        Findings { started_at: now, diverged_at: None, logged: BTreeSet::new() }
    }

    /// Returns the current findings, and logs the new ones.
    pub(super) fn examine(
        &mut self,
        context: &NodeContext,
        health: &Health,
        stalled: Option<Duration>,
        of_space: [Option<Finding>; 2],
        free_bytes: u64,
        now: Duration,
    ) -> Vec<Finding> {
        let mut found = Vec::from_iter(self.check_wall_clock(context, health, now));
        found.extend(check_clock_jump(context, health, now));
        found.extend(self.check_lease_clocks(context, now));
        found.extend(check_disk(context, health, stalled));
        found.extend(of_space.into_iter().flatten());
        let name = &context.config().name;
        let addresses = context.addresses();
        found.extend(Finding::of_security(name, context.security(), addresses.listening()));
        if let Some(engine) = context.engine() {
            found.extend(check_journals(name, engine));
            found.extend(check_records(name, engine));
            found.extend(check_compaction(name, engine, free_bytes));
        }
        found.extend(check_kept_records(name, health.kept_files()));
        for finding in found.iter().filter(|finding| !self.logged.contains(&finding.code)) {
            tracing::warn!(code = finding.code, "{}; {}", finding.what, finding.advice);
        }
        self.logged = found.iter().map(|finding| finding.code.clone()).collect();
        // The engine has logged these when it opened.
        found.extend_from_slice(health.storage_findings());
        found
    }

    fn check_wall_clock(
        &self,
        context: &NodeContext,
        health: &Health,
        now: Duration,
    ) -> Option<Finding> {
        let name = &context.config().name;
        let is_confirmed = health.is_clock_confirmed();
        let is_far = |ms: &i64| ms.unsigned_abs() > millis(CLOCKS_AGREE_WITHIN);
        if let Some(ahead_ms) = health.clock_ahead_ms().filter(is_far) {
            let what = format!("the clock of node {name} is {}", Finding::clock_offset(ahead_ms));
            let advice = "set that clock and let it follow a time server; meanwhile the node uses \
                          the cluster's time";
            return Some(Finding::new("node_clock_off", what, advice));
        }
        (!is_confirmed && now.saturating_sub(self.started_at) > UNCONFIRMED_FOR_MAX).then(|| {
            let what = format!(
                "no majority of clocks has confirmed the clock of node {name}, so it expires no \
                 records by age"
            );
            let advice = "compare the clocks of the voters and nodes, and start or upgrade the \
                          voters that do not answer it";
            Finding::new("node_clock_unconfirmed", what, advice)
        })
    }

    fn check_lease_clocks(&mut self, context: &NodeContext, now: Duration) -> Option<Finding> {
        if context.engine()?.gate().status().lease == LeaseState::ClocksParted {
            self.diverged_at = Some(now);
        }
        (now.saturating_sub(self.diverged_at?) <= DIVERGENCE_REPORTED_FOR).then(|| {
            let what = format!(
                "node {} dropped its lease within the last minute, because CLOCK_BOOTTIME and \
                 CLOCK_MONOTONIC_RAW diverged",
                context.config().name
            );
            let advice = "check whether its machine was suspended, and check its clock source";
            Finding::new("lease_clocks_parted", what, advice)
        })
    }
}

fn check_clock_jump(context: &NodeContext, health: &Health, now: Duration) -> Option<Finding> {
    let jump = health.cluster_clock().ignored_jump(now)?;
    let what = format!(
        "the cluster's time has jumped {} s ahead, so node {} expires no records by age for \
         another {} min",
        jump.size().as_secs(),
        context.config().name,
        (jump.ignored_until - now).as_secs().div_ceil(60),
    );
    let advice = "if the new time is wrong, correct the clocks before then, or lift the limits \
                  with `palisade stream set --retention-ms 0`";
    Some(Finding::new("clock_jumped", what, advice))
}

fn check_disk(
    context: &NodeContext,
    health: &Health,
    stalled: Option<Duration>,
) -> Option<Finding> {
    let name = &context.config().name;
    let advice = "look at the device and the kernel's log, and stop no other node meanwhile";
    if let Some(stalled) = stalled {
        let what = format!("the disk of node {name} has not answered for {} s", stalled.as_secs());
        return Some(Finding::new("disk_stalled", what, advice));
    }
    let error = health.disk().error()?;
    let what = format!("the data directory of node {name} cannot be written: {error}");
    Some(Finding::new("disk_failing", what, advice))
}

pub(super) fn check_space(name: &str, disk: DiskCondition, load: &NodeLoad) -> Option<Finding> {
    let (code, state) = match disk {
        DiskCondition::NearlyFull => ("disk_nearly_full", "nearly full"),
        DiskCondition::Full => ("disk_full", "full, and rejects appends"),
        DiskCondition::Good | DiskCondition::Failing => return None,
    };
    let free = load.disk_free_bytes >> 20;
    let size = load.disk_bytes >> 20;
    let what = format!("the disk of node {name} is {state}: {free} of {size} MiB are free");
    if disk == DiskCondition::Full && free > size / 2 {
        let what = format!("{what}, so it may lack inodes, or be at a quota");
        return Some(Finding::new(code, what, "look at `df -i` and the quotas, and remove files"));
    }
    Some(Finding::new(code, what, "free space, lower a retention limit, or move replicas away"))
}

pub(super) fn check_client_ports(name: &str, ports: &ClientPorts) -> Option<Finding> {
    let (port, address) = ports.blocked()?;
    let what =
        format!("other nodes cannot connect to the port {port} of node {name}, at {address}");
    let advice = "check the firewall and the advertised address; meanwhile other nodes own its \
                  replicated partitions";
    Some(Finding::new("client_port_unreachable", what, advice))
}

/// Names the `streams` that this node has, and that the metadata does not know.
pub(super) fn check_unclaimed(context: &NodeContext, streams: &BTreeSet<u128>) -> Option<Finding> {
    let partitions = context.engine().filter(|_| !streams.is_empty())?.partitions();
    let unclaimed = partitions.iter().filter(|it| streams.contains(&it.id.stream.0));
    let names = unclaimed.map(|it| it.name.stream.as_str());
    // Consumer groups are adopted with their stream.
    let names: BTreeSet<_> = names.map(|it| it.strip_suffix(GROUPS_SUFFIX).unwrap_or(it)).collect();
    names.first()?;
    let what = format!(
        "node {} has streams or partitions that the metadata does not know: {}; such streams: {}",
        context.config().name,
        Vec::from_iter(names.iter().copied().take(NAMES_MAX)).join(", "),
        names.len()
    );
    let advice = "`palisade stream adopt NAME` brings one back with its consumer groups; until \
                  then, nothing new can take its place";
    Some(Finding::new("streams_unclaimed", what, advice))
}

fn check_journals(name: &str, engine: &Engine) -> Option<Finding> {
    engine.metrics().shards.iter().any(|shard| shard.has_lost_journal).then(|| {
        let what = format!("a journal of node {name} was deleted or truncated while in use");
        let advice = "stop the node with SIGTERM and start it again; until then its small appends \
                      are slower";
        Finding::new("journal_lost", what, advice)
    })
}

fn check_records(name: &str, engine: &Engine) -> Option<Finding> {
    // This saves listing every partition of a healthy node.
    engine.metrics().shards.iter().find(|shard| shard.damaged_segments > 0)?;
    let mut damaged = engine.partitions().into_iter().filter(|it| it.damaged_segments > 0);
    let first = damaged.next()?.name;
    let more = match damaged.count() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let what = format!("node {name} has missing or damaged records in {first}{more}");
    let advice = "the node fetches them from the other replicas, so start any that are down; \
                  without an intact replica, restore the files that the node's log names";
    Some(Finding::new("records_damaged", what, advice))
}

fn check_compaction(name: &str, engine: &Engine, free_bytes: u64) -> Option<Finding> {
    let mut errors = engine.compaction_errors();
    // An error stays until the next pass, even if the disk has room again.
    errors.retain(|(_, error)| match error {
        CompactionError::Change(ChangeError::DiskFull { needed_bytes, .. }) => {
            *needed_bytes > free_bytes
        }
        _ => true,
    });
    let (partition, error) =
        errors.iter().find_map(|(id, error)| Some((engine.partition(id)?, error)))?;
    let first = partition.name();
    let count = errors.len();
    let what = format!("node {name} cannot compact {first}: {error}; such partitions: {count}");
    let advice = "nothing is lost, and the node tries again every minute; free space, or trim the \
                  partition past a batch that cannot be read";
    Some(Finding::new("compaction_stopped", what, advice))
}

/// Checks the file system of the data directory.
pub(super) async fn check_storage(context: &NodeContext) -> Vec<Finding> {
    let directory = context.config().data_directory.clone();
    let found =
        blocking(move || host::files().findings(&directory)).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "the file system of the data directory was not examined");
            Vec::new()
        });
    let found = found.iter().filter(|found| found.endangers_records()).map(|found| {
        let what = format!("the data directory of node {} {found}", context.config().name);
        Finding::new(found.code(), what, found.advice())
    });
    found.collect()
}

fn check_kept_records(name: &str, files: usize) -> Option<Finding> {
    (files > 0).then(|| {
        let what = format!(
            "node {name} has set aside records that may have been acknowledged and were dropped \
             after an accepted loss; files: {files}"
        );
        let advice =
            "`palisade log kept DATA_DIR` lists them; remove the files once they are saved";
        Finding::new("records_kept_aside", what, advice)
    })
}
