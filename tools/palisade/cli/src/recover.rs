//! The arguments of `palisade recover` and `palisade snapshot`, the disaster recovery commands.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{AdminArgs, ConfirmArgs, CredentialArgs, DiskArgs};

#[derive(Debug, Subcommand)]
pub enum RecoverCommand {
    /// Inspect the directories of stopped voters, and list the best one to recover from first.
    Probe {
        /// The data directories of the stopped voters, separated by commas.
        #[arg(long, value_delimiter = ',', required = true, value_name = "D")]
        data_dir: Vec<PathBuf>,
    },
    /// Show what recovering from a stopped voter would do, and what would be lost.
    Plan {
        /// The data directory of the stopped voter.
        #[arg(long, value_name = "D")]
        data_dir: PathBuf,
    },
    /// Make a stopped voter the only voter of a new lineage (generation of the metadata). The other
    /// voters are permanently locked out.
    ///
    /// `recover apply` first contacts the other voters at their last known addresses. It changes
    /// nothing if one of them leads, if they would form a majority with the survivor, or if one
    /// rejects this directory.
    Apply {
        /// The data directory of the stopped voter.
        #[arg(long, value_name = "D")]
        data_dir: PathBuf,
        /// The plan ID that `recover plan` printed. Passing it accepts the losses in that plan.
        #[arg(long, value_name = "ID")]
        plan: String,
        #[command(flatten)]
        credentials: CredentialArgs,
        #[command(flatten)]
        disk: DiskArgs,
    },
    /// List the retention limits that a recovery or a restore has paused, or apply them.
    ///
    /// To give a stream other limits or none, use `palisade stream set` instead.
    Retention(RecoverRetentionArgs),
}

#[derive(Debug, Args)]
pub struct RecoverRetentionArgs {
    /// Put the limits in force, which deletes the records beyond them.
    #[arg(long)]
    pub apply: bool,
    /// Only these streams [default: all].
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub stream: Vec<String>,
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Save the metadata of a running cluster to a file.
    Save {
        /// The file to create. It must not exist yet.
        file: PathBuf,
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        disk: DiskArgs,
    },
    /// Verify a snapshot and summarize its contents.
    Inspect {
        /// The snapshot file.
        file: PathBuf,
        /// A second snapshot to compare with.
        #[arg(long, value_name = "FILE")]
        against: Option<PathBuf>,
    },
    /// Restore a snapshot into an empty directory, as the only voter of a new lineage (generation
    /// of the metadata).
    Restore(SnapshotRestoreArgs),
}

#[derive(Debug, Args)]
pub struct SnapshotRestoreArgs {
    /// The snapshot file.
    pub file: PathBuf,
    /// The data directory of the new voter. It must be empty or not exist.
    #[arg(long, value_name = "D")]
    pub data_dir: PathBuf,
    /// The name of the new voter.
    #[arg(long)]
    pub name: String,
    /// The address at which other voters will reach the new voter.
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: String,
    /// The highest lineage that the cluster has had. Set this if the cluster was recovered after
    /// the snapshot was taken.
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub lineage_before: u64,
    #[command(flatten)]
    pub disk: DiskArgs,
}
