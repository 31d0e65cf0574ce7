//! The arguments of `palisade op`.

use clap::{Args, Subcommand};

use super::AdminArgs;

#[derive(Debug, Subcommand)]
pub enum OpCommand {
    /// Show the outcome and progress of a change.
    Show(OpShowArgs),
}

#[derive(Debug, Args)]
pub struct OpShowArgs {
    /// The operation ID that was printed for the change or passed as --operation-id.
    pub id: uuid::Uuid,
    #[command(flatten)]
    pub admin: AdminArgs,
}
