//! The arguments of `palisade status`.

use clap::Args;

use super::AdminArgs;

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Refresh the status every second, until Ctrl-C.
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}
