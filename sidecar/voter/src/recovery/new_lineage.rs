//! Starts a new lineage from one surviving voter, after the operator confirms a plan by its id.

use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;
use palisade_sidecar_metadata::security::Credentials;
use palisade_sidecar_metadata::state::{Recovery, Refusal, View};
use serde::{Deserialize, Serialize};

use super::liveness::check_no_majority;
use super::survivor::Survivor;
use crate::raft::{StoppedError, StoppedVoter};

/// An error from planning or applying a recovery. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryError {
    /// The directory or file is in use, is damaged, or does not belong to a voter.
    #[error("{path}: {source}")]
    Unreadable {
        /// The directory or file.
        path: PathBuf,
        /// The cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The directory holds no metadata to recover.
    #[error("{path} holds no metadata: its voter never joined a cluster")]
    NoLog {
        /// The directory or file.
        path: PathBuf,
    },
    /// The cluster has already been recovered without this directory.
    #[error("{path} was superseded by lineage {lineage}: probe the voters of that lineage")]
    Superseded {
        /// The directory or file.
        path: PathBuf,
        /// The newer lineage.
        lineage: u64,
    },
    /// The plan id does not match: the voter has run since, or the id belongs to another plan.
    #[error("the plan is {found}, not {given:?}: review it again with `palisade recover plan`")]
    OtherPlan {
        /// The id that was given.
        given: String,
        /// The id of the current plan.
        found: String,
    },
    /// This voter and the running ones would form a majority.
    #[error("{} still answer: start this voter instead to restore the majority", live.join(", "))]
    MajorityIsThere {
        /// The voters that responded.
        live: Vec<String>,
    },
    /// The cluster has a leader.
    #[error("{name} leads the metadata role: nothing is lost")]
    LeaderIsThere {
        /// The voter's name.
        name: String,
    },
    /// A running voter of the cluster rejects this directory.
    #[error(
        "{name} is running and rejects this directory: {reason}. Its cluster may be healthy; if \
         that cluster is also lost, stop {name} first"
    )]
    KeptOut {
        /// The voter's name.
        name: String,
        /// The reason that it gave.
        reason: String,
    },
    /// This voter was removed from the cluster.
    #[error(
        "{path} belongs to a voter that was removed from the cluster: probe the current members"
    )]
    Removed {
        /// The directory or file.
        path: PathBuf,
    },
    /// A snapshot cannot be restored while voters of its cluster are running.
    #[error(
        "cannot restore: voters {} are still running, and the older snapshot would permanently \
         replace their state; add or replace a voter while there is a majority, or recover from \
         one of them with `palisade recover`",
        live.join(", ")
    )]
    ClusterIsThere {
        /// The voters that responded.
        live: Vec<String>,
    },
    /// The name or the address of the restored voter is invalid.
    #[error("check --name and --listen: {reason}")]
    BadTarget {
        /// The rule that is broken.
        reason: Refusal,
    },
    /// The target directory of a restore is not empty.
    #[error("{path} is not empty; a snapshot is restored to an empty directory")]
    NotEmpty {
        /// The directory or file.
        path: PathBuf,
    },
}

impl RecoveryError {
    pub(super) fn unreadable(
        path: &Path,
        source: impl std::error::Error + Send + Sync + 'static,
    ) -> RecoveryError {
        RecoveryError::Unreadable { path: path.to_owned(), source: Box::new(source) }
    }
}

/// A description of what a recovery would do. Pass its id to [`apply`] to confirm it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The id for [`apply`]. It changes whenever the survivor's log or membership changes.
    pub id: String,
    /// The voter whose metadata is kept.
    pub survivor: Survivor,
    /// The lineage that the recovery starts.
    pub new_lineage: u64,
    /// The voters whose directories are permanently rejected afterwards.
    pub refused: Vec<String>,
    /// The number of entries at the end of the log that may never have committed. They are kept.
    pub unsure_entries: u64,
    /// Human-readable descriptions of what is or may be lost.
    pub losses: Vec<String>,
}

impl Plan {
    fn of(survivor: Survivor, storage: palisade_engine::id::StorageId) -> Plan {
        let refused: Vec<_> =
            survivor.voters.iter().filter(|name| **name != survivor.name).cloned().collect();
        let unsure_entries = survivor.log_index.saturating_sub(survivor.committed_index);
        let losses = vec![
            format!(
                "changes committed after index {} by {} alone are lost: streams created since \
                 then have no metadata (their data stays on the nodes, offline), and deleted \
                 streams reappear",
                survivor.log_index,
                refused.join(", ")
            ),
            format!(
                "every partition needs a new term before it is served; partitions affected: {}",
                survivor.partitions
            ),
            format!("the directories of {} are permanently refused", refused.join(", ")),
        ];
        let basis = (
            (survivor.cluster, storage, survivor.lineage),
            (survivor.log_term, survivor.log_index, &survivor.voters),
        );
        let basis = postcard::to_stdvec(&basis).expect("plain values encode");
        Plan {
            id: format!("{:08x}", crc32fast::hash(&basis)),
            new_lineage: survivor.lineage + 1,
            refused,
            unsure_entries,
            losses,
            survivor,
        }
    }
}

/// Describes what a recovery from this voter alone would do and lose. It changes nothing.
///
/// # Errors
///
/// As for [`probe`](super::probe), or [`RecoveryError::Superseded`].
pub async fn plan(data_dir: &Path) -> Result<Plan, RecoveryError> {
    plan_boxed(data_dir).await
}

/// Boxes the future, so that it is compiled here and not in every crate that polls it.
#[inline(never)]
fn plan_boxed(data_dir: &Path) -> BoxFuture<'_, Result<Plan, RecoveryError>> {
    Box::pin(async move { Ok(open(data_dir).await?.1) })
}

async fn open(data_dir: &Path) -> Result<(StoppedVoter, Plan), RecoveryError> {
    let opened: Result<StoppedVoter, StoppedError> = StoppedVoter::open(data_dir).await;
    let stopped = opened.map_err(|source| RecoveryError::unreadable(data_dir, source))?;
    if let Some(lineage) = stopped.identity().superseded {
        return Err(RecoveryError::Superseded { path: data_dir.to_owned(), lineage });
    }
    let survivor = Survivor::of(data_dir, &stopped)?;
    let plan = Plan::of(survivor, stopped.identity().storage);
    Ok((stopped, plan))
}

/// Makes the stopped voter the only voter of a new lineage. Start it afterwards, then add voters.
///
/// The recovery is refused while the other voters could still form a majority with this one. Voters
/// that are only partitioned from this host cannot be detected: by confirming the plan, the
/// operator guarantees that they never run again.
///
/// The other voters are probed with `credentials`. In a cluster with TLS, those must have the
/// survivor's certificate.
///
/// # Errors
///
/// [`RecoveryError`]. Nothing was changed.
pub async fn apply(
    data_dir: &Path,
    id: &str,
    credentials: Credentials,
) -> Result<Plan, RecoveryError> {
    apply_boxed(data_dir, id, credentials).await
}

/// Boxes the future, so that it is compiled here and not in every crate that polls it.
#[inline(never)]
fn apply_boxed<'a>(
    data_dir: &'a Path,
    id: &'a str,
    credentials: Credentials,
) -> BoxFuture<'a, Result<Plan, RecoveryError>> {
    Box::pin(apply_plan(data_dir, id, credentials))
}

async fn apply_plan(
    data_dir: &Path,
    id: &str,
    credentials: Credentials,
) -> Result<Plan, RecoveryError> {
    let (stopped, plan) = open(data_dir).await?;
    if plan.id != id {
        return Err(RecoveryError::OtherPlan { given: id.to_owned(), found: plan.id });
    }
    let own = stopped.own_member();
    let own = own.ok_or_else(|| RecoveryError::Removed { path: data_dir.to_owned() })?;
    let identity = stopped.identity().clone();
    let machine = stopped.machine.clone();
    check_no_majority(data_dir, identity, machine, &stopped.voters(), credentials).await?;
    let view = View::clone(&stopped.machine.view());
    let recovery = Recovery {
        lineage: plan.new_lineage,
        voter: plan.survivor.name.clone(),
        refused: plan.refused.clone(),
        plan: plan.id.clone(),
        ..Recovery::default()
    };
    let begun = stopped.begin(own.address, view, recovery).await;
    begun.map_err(|source| RecoveryError::unreadable(data_dir, source))?;
    Ok(plan)
}
