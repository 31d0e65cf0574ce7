//! The arguments of `palisade backup` and `palisade restore`.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::{CredentialArgs, parse_duration};

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Save the records, settings, positions and unfinished jobs of a running cluster. Only what is
    /// new is copied, also after an interruption.
    Create(BackupCreateArgs),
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
    /// Delete old backups, and the objects that no other one needs. Do not run it while `create`
    /// runs.
    Prune {
        #[command(flatten)]
        archive: ArchiveArgs,
        /// Keep the newest N, at least 1. Backups with different --stream flags are counted apart.
        #[arg(long, value_name = "N")]
        keep: NonZeroUsize,
    },
}

#[derive(Debug, Args)]
pub struct ArchiveArgs {
    /// A directory, or `s3://BUCKET/PREFIX`. S3 takes AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
    /// AWS_REGION from the environment.
    #[arg(value_name = "DIRECTORY_OR_URL")]
    pub url: String,
    /// The S3 server, unless it is Amazon's.
    #[arg(long, env = "AWS_ENDPOINT_URL", value_name = "URL")]
    pub s3_endpoint: Option<String>,
    /// Without keys, ask the cloud's metadata service for them.
    #[arg(long)]
    pub s3_instance_credentials: bool,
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
    /// How long a partition may be unavailable before the command gives up.
    #[arg(long, default_value = "1m", value_parser = parse_duration, value_name = "TIME")]
    pub deadline: Duration,
    #[command(flatten)]
    pub credentials: CredentialArgs,
}

#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    pub common: BackupCreateArgs,
    /// The id or number of the backup [default: the newest that has the streams].
    #[arg(long, value_name = "ID")]
    pub backup: Option<String>,
    /// Restore one stream under this name.
    #[arg(long = "as", value_name = "NAME")]
    pub rename: Option<String>,
}
