//! The arguments of `palisade status`.

use clap::Args;

use super::AdminArgs;

#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Refresh the status every second, until Ctrl-C.
    #[arg(long)]
    pub watch: bool,
    #[command(flatten)]
    pub admin: AdminArgs,
}
