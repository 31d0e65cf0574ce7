//! The arguments of `palisade cert`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};

use super::parse_duration;

#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// Create a certificate authority: ca.pem, which everyone needs, and the secret ca.key.
    Init {
        /// The directory for both files. It is created if it is missing.
        #[arg(long, default_value = ".", value_name = "D")]
        dir: PathBuf,
        /// How long the authority is valid.
        #[arg(long, default_value = "3650d", value_parser = parse_duration, value_name = "TIME")]
        valid_for: Duration,
    },
    /// Create the certificate NAME.pem and its secret key NAME.key.
    Issue(CertIssueArgs),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("holder").required(true)))]
pub struct CertIssueArgs {
    /// For the voter or node with this name. A member's certificate has all rights.
    #[arg(long, group = "holder", value_name = "NAME")]
    pub member: Option<String>,
    /// For the user with this name. It has the rights that `palisade user` gives that user.
    #[arg(long, group = "holder", value_name = "NAME")]
    pub user: Option<String>,
    /// The member's host names and IP addresses, separated by commas. curl, browsers and Kafka
    /// clients check them [default: localhost,127.0.0.1,::1].
    #[arg(long, conflicts_with = "user", value_delimiter = ',', value_name = "HOST")]
    pub host: Vec<String>,
    /// The directory that has ca.pem and ca.key, and that gets the new files.
    #[arg(long, default_value = ".", value_name = "D")]
    pub dir: PathBuf,
    /// How long the certificate is valid.
    #[arg(long, default_value = "365d", value_parser = parse_duration, value_name = "TIME")]
    pub valid_for: Duration,
    /// Replace an existing certificate and its key. The files keep their owner, group and mode.
    /// Without --host, the certificate keeps its hosts.
    #[arg(long)]
    pub renew: bool,
}
