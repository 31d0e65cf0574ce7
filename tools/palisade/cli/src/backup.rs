//! The arguments of `palisade backup` and `palisade restore`.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::{ConfirmArgs, CredentialArgs, DiskArgs, parse_duration};

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Save the records, settings, positions and unfinished jobs of a running cluster. Only what is
    /// new is copied, also after an interruption. If some streams cannot be read, it saves the
    /// others and exits with 1.
    Create {
        #[command(flatten)]
        common: BackupCreateArgs,
        #[command(flatten)]
        disk: DiskArgs,
    },
    /// List the backups, oldest first.
    List(ArchiveArgs),
    /// Read and check every object. Exits with 1 at the first that is damaged or missing.
    Verify {
        #[command(flatten)]
        archive: ArchiveArgs,
        /// Only the backup with this id or number.
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
    },
    /// Delete old backups, and the objects that no other one needs. The newest copy of every stream
    /// stays, also of a deleted one.
    Prune {
        #[command(flatten)]
        archive: ArchiveArgs,
        /// Keep the newest N complete backups, at least 1. Backups with different --stream flags
        /// are counted apart.
        #[arg(long, value_name = "N")]
        keep: NonZeroUsize,
        /// Let the last copies of these streams go with their backups.
        #[arg(long, value_delimiter = ',', value_name = "NAME")]
        forget: Vec<String>,
        /// Only say what would be deleted.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        confirm: ConfirmArgs,
        #[command(flatten)]
        disk: DiskArgs,
    },
}

#[derive(Debug, Args)]
pub struct ArchiveArgs {
    /// A directory, or `s3://BUCKET/PREFIX`. S3 takes AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
    /// AWS_REGION from the environment.
    #[arg(value_name = "DIRECTORY_OR_URL")]
    pub url: String,
    /// The S3 server [default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or Amazon's].
    #[arg(long, value_name = "URL")]
    pub s3_endpoint: Option<String>,
    /// Without keys, ask the cloud's metadata service for them.
    #[arg(long)]
    pub s3_instance_credentials: bool,
    /// How long a partition or S3 may be unavailable before the command gives up on it.
    #[arg(long, default_value = "1m", value_parser = parse_duration, value_name = "TIME")]
    pub deadline: Duration,
}

#[derive(Debug, Args)]
pub struct BackupCreateArgs {
    #[command(flatten)]
    pub archive: ArchiveArgs,
    /// Only these streams, with their groups [default: all].
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub stream: Vec<String>,
    /// The admin addresses of voters or nodes.
    #[arg(
        long,
        env = "PALISADE_ADMIN",
        value_delimiter = ',',
        value_name = "URL",
        required = true
    )]
    pub admin: Vec<String>,
    #[command(flatten)]
    pub credentials: CredentialArgs,
}

#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    pub common: BackupCreateArgs,
    /// The id or number of the backup [default: the newest that has all the streams].
    #[arg(long, value_name = "ID")]
    pub backup: Option<String>,
    /// Take each stream from the newest backup that has it. Consumers may then skip records, and
    /// transactions may be torn.
    #[arg(long, conflicts_with = "backup")]
    pub mix_backups: bool,
    /// Restore one stream under this name.
    #[arg(long = "as", value_name = "NAME")]
    pub rename: Option<String>,
    /// The replicas of every stream [default: as saved; if the cluster has fewer hosts, the rest
    /// are added as hosts join].
    #[arg(long, value_name = "N")]
    pub replicas: Option<u8>,
    /// The dead-letter stream of the restored queues [default: as saved, but none with --as].
    #[arg(long, value_name = "NAME")]
    pub dead_letter: Option<String>,
    /// Print and check the plan, without creating anything.
    #[arg(long)]
    pub dry_run: bool,
}
