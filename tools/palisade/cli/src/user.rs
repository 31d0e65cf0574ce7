//! The arguments of `palisade user`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{AdminArgs, ChangeArgs};

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user. Without --save-token, only a certificate with its name identifies it.
    Create {
        /// The name: up to 64 letters, digits or `._@-`.
        name: String,
        /// Give the user a token, and write it to this new file. The cluster stores only hashes.
        #[arg(long, value_name = "FILE")]
        save_token: Option<PathBuf>,
        /// Accept the name of a deleted user. Any certificate of that user that has not expired
        /// then identifies the new user.
        #[arg(long)]
        reuse_name: bool,
        #[command(flatten)]
        rights: RightsArgs,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// List the users and their rights.
    List(AdminArgs),
    /// Replace all rights of a user; without flags, it has none. Open connections follow at once.
    SetRights {
        /// The user.
        name: String,
        #[command(flatten)]
        rights: RightsArgs,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Give a user a new token. Connections with the old one lose their rights.
    NewToken {
        /// The user.
        name: String,
        /// Write the token to this new file.
        #[arg(long, value_name = "FILE")]
        save_token: PathBuf,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// Delete a user. Its token, its certificates and its open connections lose their rights.
    Delete {
        /// The user.
        name: String,
        #[command(flatten)]
        change: ChangeArgs,
    },
    /// End the pause of the users after a metadata recovery, without waiting for every node.
    ///
    /// A missing node may be the only one that knows of a deleted user, a revoked right or a
    /// replaced token. Review `palisade user list` first. Use a member's certificate.
    Confirm {
        /// Delete these users in the same step, so that they have no access in between.
        #[arg(long, value_delimiter = ',', value_name = "NAME")]
        without: Vec<String>,
        #[command(flatten)]
        change: ChangeArgs,
    },
}

#[derive(Debug, Args)]
pub struct RightsArgs {
    /// May do everything, which includes changing users.
    #[arg(long)]
    pub administer: bool,
    /// May read the status, the metrics and the lists, but no records.
    #[arg(long)]
    pub status: bool,
    /// May append to these streams. A name that ends in `*` is a prefix, and `*` is all streams.
    #[arg(long, value_delimiter = ',', value_name = "STREAM")]
    pub produce: Vec<String>,
    /// May read such streams, receive from such queues, and manage their consumer groups.
    #[arg(long, value_delimiter = ',', value_name = "STREAM")]
    pub consume: Vec<String>,
}
