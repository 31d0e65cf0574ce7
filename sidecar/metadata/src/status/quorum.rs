//! The quorum as one voter sees it, in the format of `palisade status --json`.

use serde::{Deserialize, Serialize};

use super::impact::PolicyShape;
use super::load::Load;
use crate::state::FailedCopies;

/// One voter's view of the quorum. Any voter returns it at once, with or without a leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumStatus {
    /// The state of the majority.
    pub majority: Majority,
    /// The operations that continue right now.
    pub continues: Vec<String>,
    /// The operations that are refused right now.
    pub stops: Vec<String>,
    /// Each voter, as this one sees it.
    pub voters: Vec<VoterStatus>,
    /// The staleness of this voter's metadata: the time since it last heard from a leader.
    pub age_ms: u64,
    /// The last committed set of voters. The live view in `voters` takes precedence over it.
    pub membership: Membership,
    /// The streams by policy, from which `continues` and `stops` are derived.
    pub policies: Vec<PolicyShape>,
    /// The load of both jobs.
    pub load: Load,
    /// The replicas that are offline because of a fault.
    pub failed_copies: FailedCopies,
}

/// The last committed membership of the metadata role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The index of the membership entry, or `None` before the cluster is formed.
    pub index: Option<u64>,
    /// The names of the voters.
    pub voters: Vec<String>,
}

/// Whether a structural change can be admitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Majority {
    /// Whether enough voters are live, one of them leads, and a change or the canary was admitted
    /// recently.
    pub held: bool,
    /// The number of voters that this one sees as live, including itself.
    pub live: usize,
    /// The number of voters that make a majority.
    pub needed: usize,
    /// The number of further voter failures that the role tolerates. A negative value is the number
    /// of voters that a majority lacks.
    pub margin: i64,
    /// The leader's name, if one is known and live.
    pub leader: Option<String>,
    /// The milliseconds since `leader` last changed.
    #[serde(default)]
    pub leader_since_ms: u64,
    /// The voters that are not seen as live.
    pub missing: Vec<String>,
    /// The milliseconds since a change or the canary was last admitted, as far as this voter knows.
    pub last_admitted_age_ms: Option<u64>,
    /// The milliseconds until the current drill ends. While this is set, the loss of the majority
    /// is only simulated.
    #[serde(default)]
    pub drill_ms_left: Option<u64>,
}

/// One voter or learner, as the reporting voter sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterStatus {
    /// The voter's name.
    pub name: String,
    /// Its `--listen` address.
    pub address: String,
    /// Its `--admin-listen` address, if known.
    #[serde(default)]
    pub admin_address: Option<String>,
    /// Whether the member has answered recently.
    pub live: bool,
    /// The milliseconds since its last answer, or `None` if it has not answered since this process
    /// started.
    pub last_contact_ms: Option<u64>,
    /// The applied index that it last reported.
    #[serde(default)]
    pub applied_index: u64,
    /// Whether it leads, as far as this voter knows.
    #[serde(default)]
    pub leads: bool,
    /// Whether it is a learner, which is catching up and has no vote yet.
    #[serde(default)]
    pub learner: bool,
    /// Whether an operator has put it into maintenance.
    #[serde(default)]
    pub in_maintenance: bool,
    /// Its failure domain, or empty if it has reported none.
    #[serde(default)]
    pub failure_domain: String,
    /// Its program version, or empty if it has not answered yet.
    #[serde(default)]
    pub version: String,
    /// Why the two voters refuse to work together, if they do.
    #[serde(default)]
    pub refused: Option<String>,
}
