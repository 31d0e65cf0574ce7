//! The arguments of `palisade config`.

use clap::{Args, Subcommand};

use super::{AdminArgs, ChangeArgs};

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Show all cluster settings, or the value of one.
    Get(ConfigGetArgs),
    /// Change a cluster setting.
    Set(ConfigSetArgs),
}

#[derive(Debug, Args)]
pub struct ConfigGetArgs {
    /// The setting to show, for example `canary.interval`. By default, all settings are shown.
    pub key: Option<String>,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct ConfigSetArgs {
    /// The setting to change, for example `canary.interval`.
    pub key: String,
    /// The new value.
    pub value: String,
    /// Refuse the change unless the setting still has this version (see `config get`).
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub change: ChangeArgs,
}
