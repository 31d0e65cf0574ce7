//! The configuration of a voter, and the errors of a start.

use std::net::SocketAddr;
use std::path::PathBuf;

use palisade_engine::io::UnflushedSyncs;
use palisade_sidecar_metadata::security::{OpenPortError, Security};
use palisade_sidecar_metadata::timings::Timings;

/// The configuration of one voter. [`VoterConfig::new`] fills in the defaults.
#[derive(Clone, Debug)]
pub struct VoterConfig {
    /// The voter's name. It must appear in `peers`, unless that list is empty.
    pub name: String,
    /// The directory for the voter's Raft log, snapshots and identity.
    pub data_directory: PathBuf,
    /// The address that other voters and node sessions connect to. Port 0 works only with a
    /// listener that was bound beforehand.
    pub listen: SocketAddr,
    /// The address of the admin API, which the voter reports to others as a hint.
    pub admin_listen: SocketAddr,
    /// The initial voters, including this one, as (name, `host:port` of `--listen`). The list must
    /// be the same on each of them. Host names are resolved for every connection.
    ///
    /// With an empty list the voter waits to be added to a running cluster. Once the cluster is
    /// formed, its Raft membership replaces this list.
    pub peers: Vec<(String, String)>,
    /// The voter's failure domain, such as a rack or a host. It may be empty.
    pub failure_domain: String,
    /// The timeouts, which must be the same on every voter.
    pub timings: Timings,
    /// The `host:port` at which other voters and nodes reach this voter. They try it when the
    /// address that they know fails.
    pub advertise: Option<String>,
    /// The `host:port` at which others reach the admin API. The default is `admin_listen`.
    pub advertise_admin: Option<String>,
    /// TLS and access control. The default is neither.
    pub security: Security,
    /// Whether to start on a disk whose syncs are known not to flush, such as ext4 with
    /// `nobarrier`. A power cut can then erase votes and committed changes.
    pub allows_unflushed_syncs: bool,
}

impl VoterConfig {
    /// Returns the default configuration, whose admin API listens on a free loopback port.
    #[must_use]
    pub fn new(
        name: &str,
        data_directory: PathBuf,
        listen: SocketAddr,
        peers: Vec<(String, String)>,
    ) -> VoterConfig {
        VoterConfig {
            name: name.to_owned(),
            data_directory,
            listen,
            admin_listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            peers,
            failure_domain: String::new(),
            timings: Timings::default(),
            advertise: None,
            advertise_admin: None,
            security: Security::default(),
            allows_unflushed_syncs: false,
        }
    }
}

/// Why a voter did not start. Nothing was changed unless the variant says otherwise.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The certificate is not that of this voter.
    #[error("{problem}")]
    Certificate {
        /// What the certificate lacks.
        problem: String,
    },
    /// The voter's name is not in `peers`.
    #[error("the name {name:?} is not among the peers")]
    NotAPeer {
        /// The name.
        name: String,
    },
    /// A voter's name is invalid. Voter names follow the same rule as stream names.
    #[error("the voter name {name:?} is not allowed; use 1 to 63 of a-z A-Z 0-9 . _ -")]
    BadName {
        /// The name.
        name: String,
    },
    /// The failure domain is neither empty nor a valid name.
    #[error("--failure-domain {name:?} is not allowed; use 1 to 63 of a-z A-Z 0-9 . _ -")]
    BadFailureDomain {
        /// The failure domain.
        name: String,
    },
    /// A port would be open to other machines.
    #[error(transparent)]
    OpenPort(#[from] OpenPortError),
    /// A peer's address is not of the form `host:port`.
    #[error("the address {address:?} of peer {name:?} is not HOST:PORT")]
    BadAddress {
        /// The peer's name.
        name: String,
        /// The invalid address.
        address: String,
    },
    /// Two peers have the same name or the same address.
    #[error("the peer {name:?} is named twice")]
    DuplicatePeer {
        /// The name.
        name: String,
    },
    /// The directory belongs to another voter or cluster.
    #[error("{path} belongs to voter {found:?}, not {expected:?}")]
    OtherVoter {
        /// The identity file.
        path: PathBuf,
        /// The voter that the directory belongs to.
        found: String,
        /// The name that this voter was started with.
        expected: String,
    },
    /// The directory was written by a newer version.
    #[error("{path} has version {found}; this program supports versions up to {supported}")]
    NewerVersion {
        /// The file.
        path: PathBuf,
        /// The file's version.
        found: u32,
        /// The newest version that this program reads.
        supported: u32,
    },
    /// A file of the directory is damaged.
    #[error(
        "{path} is damaged: {what}; move the directory away and replace this voter (`palisade \
         voter replace`), never restore it alone from a backup"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// The cluster was recovered without this directory, which is now refused permanently.
    #[error(
        "{path} belongs to a history that ended: the cluster was recovered without it and is in \
         lineage {lineage}; move the directory away and add the voter again on an empty one"
    )]
    Superseded {
        /// The identity file.
        path: PathBuf,
        /// The cluster's current lineage.
        lineage: u64,
    },
    /// The disk's syncs are known not to flush.
    #[error("{0}; or accept that risk with `VoterConfig::allows_unflushed_syncs`")]
    UnflushedSyncs(UnflushedSyncs),
    /// Another process uses the directory.
    #[error("{path} is in use by another process")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// The path is not a directory.
    #[error("{path} is not a directory")]
    NotADirectory {
        /// The path.
        path: PathBuf,
    },
    /// An I/O operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or address.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The voter cannot listen on the address.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// The Raft store could not be opened.
    #[error("cannot open the log store {path}: {source}")]
    Store {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The Raft core did not start.
    #[error("cannot start raft: {source}")]
    Raft {
        /// The cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}
