//! The arguments of `palisade sidecar run` and `palisade node run`.
//!
//! Each setting has one name and can be given as a flag, as a `PALISADE_*` environment variable or
//! as a key in the configuration file. A flag overrides a variable, and a variable overrides the
//! file.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use palisade_engine::IoChoice;
use serde::{Deserialize, Deserializer};

use crate::advertised::Advertised;
use crate::paths::expand_home;
use crate::quantities::{parse_bytes, parse_duration};
use crate::security::{MemberSettings, Mode};
use crate::timings::TimingChanges;

#[derive(Debug, Subcommand)]
pub enum SidecarCommand {
    /// Run a voter until SIGTERM or SIGINT.
    Run(Box<SidecarRunArgs>),
}

#[derive(Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct SidecarRunArgs {
    /// A TOML file with any of these settings. Each key has the name of its flag. Flags and
    /// environment variables override the file.
    #[arg(long, env = "PALISADE_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// The name of this voter. It must appear in --peers, unless --join is given.
    #[arg(long, env = "PALISADE_NAME")]
    pub name: Option<String>,
    /// The directory for the voter's Raft log, vote and snapshots.
    #[arg(long, env = "PALISADE_DATA_DIR", value_name = "D")]
    #[serde(deserialize_with = "path")]
    pub data_dir: Option<PathBuf>,
    /// The address to listen on for voters and nodes [default: this voter's entry in --peers].
    #[arg(long, env = "PALISADE_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// The host name or address that voters and nodes use to reach this voter. The other voters try
    /// it when the address that they have on record fails.
    #[arg(long, env = "PALISADE_ADVERTISE", value_name = "HOST[:PORT]")]
    pub advertise: Option<Advertised>,
    /// The address of the admin API [default: 127.0.0.1:7401].
    #[arg(long, env = "PALISADE_ADMIN_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub admin_listen: Option<SocketAddr>,
    /// The host name or address that others use to reach the admin API [default: the same as
    /// --admin-listen, or the host of --advertise when listening on 0.0.0.0].
    #[arg(long, env = "PALISADE_ADVERTISE_ADMIN", value_name = "HOST[:PORT]")]
    pub advertise_admin: Option<Advertised>,
    /// The initial voters of the cluster, including this one:
    /// `v1=HOST:PORT,v2=HOST:PORT,v3=HOST:PORT`.
    #[arg(long, env = "PALISADE_PEERS", value_delimiter = ',', value_name = "NAME=HOST:PORT")]
    pub peers: Vec<Peer>,
    /// Join an existing cluster, instead of forming one with --peers. On an empty directory, the
    /// voter waits for `palisade voter add`. The flag can stay set afterwards.
    #[arg(long, env = "PALISADE_JOIN")]
    pub join: bool,
    /// The rack, zone or host that this voter runs in: up to 63 letters, digits or `._-`.
    #[arg(long, env = "PALISADE_FAILURE_DOMAIN", value_name = "F")]
    pub failure_domain: Option<String>,
    /// Use a disk whose syncs are known not to flush, such as ext4 with `nobarrier`. A power cut
    /// can then lose acknowledged data.
    #[arg(long, env = "PALISADE_ALLOW_UNFLUSHED_SYNCS")]
    pub allow_unflushed_syncs: bool,
    /// The preset for timeouts and intervals. Use the same one on all voters and nodes.
    #[arg(long, env = "PALISADE_PROFILE", value_enum)]
    pub profile: Option<Profile>,
    /// Override individual timings of the profile, for example `lease=4s,renew=500ms`.
    #[arg(long, env = "PALISADE_TIMINGS", value_name = "NAME=TIME")]
    pub timings: Option<TimingChanges>,
    /// The certificate authorities to trust, as a PEM file. The three TLS files are read again when
    /// they change.
    #[arg(long, env = "PALISADE_TLS_CA", value_name = "FILE", help_heading = "Security")]
    #[serde(deserialize_with = "path")]
    pub tls_ca: Option<PathBuf>,
    /// This member's certificate, from `palisade cert issue --member NAME`.
    #[arg(long, env = "PALISADE_TLS_CERT", value_name = "FILE", help_heading = "Security")]
    #[serde(deserialize_with = "path")]
    pub tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert.
    #[arg(long, env = "PALISADE_TLS_KEY", value_name = "FILE", help_heading = "Security")]
    #[serde(deserialize_with = "path")]
    pub tls_key: Option<PathBuf>,
    /// Move a running cluster through these modes in order, one rolling restart each [default:
    /// require].
    #[arg(
        long,
        env = "PALISADE_TLS_MODE",
        value_enum,
        value_name = "MODE",
        help_heading = "Security"
    )]
    pub tls_mode: Option<Mode>,
    /// Give every client all rights, with or without credentials. A port off loopback needs this
    /// flag, unless it requires TLS.
    #[arg(long, env = "PALISADE_ALLOW_ANONYMOUS", help_heading = "Security")]
    pub allow_anonymous: bool,
    /// The time limit for a graceful shutdown [default: 20s].
    #[arg(long, env = "PALISADE_STOP_WITHIN", value_parser = parse_duration, value_name = "TIME")]
    #[serde(deserialize_with = "duration")]
    pub stop_within: Option<Duration>,
    /// Exit when the parent process exits.
    #[arg(long, hide = true)]
    #[serde(skip)]
    pub ends_with_parent: bool,
}

#[derive(Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct NodeRunArgs {
    /// A TOML file with any of these settings. Each key has the name of its flag. Flags and
    /// environment variables override the file.
    #[arg(long, env = "PALISADE_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// The name of this node.
    #[arg(long, env = "PALISADE_NAME")]
    pub name: Option<String>,
    /// The directory for the node's partitions.
    #[arg(long, env = "PALISADE_DATA_DIR", value_name = "D")]
    #[serde(deserialize_with = "path")]
    pub data_dir: Option<PathBuf>,
    /// The address to listen on for clients and other nodes. 0.0.0.0 requires --advertise [default:
    /// 127.0.0.1:7410].
    #[arg(long, env = "PALISADE_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// The host name or address that clients and other nodes use to reach this node [default: the
    /// same as --listen].
    #[arg(long, env = "PALISADE_ADVERTISE", value_name = "HOST[:PORT]")]
    pub advertise: Option<Advertised>,
    /// The address of the admin API [default: 127.0.0.1:7411].
    #[arg(long, env = "PALISADE_ADMIN_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub admin_listen: Option<SocketAddr>,
    /// The host name or address that others use to reach the admin API [default: the same as
    /// --admin-listen, or the host of --advertise when listening on 0.0.0.0].
    #[arg(long, env = "PALISADE_ADVERTISE_ADMIN", value_name = "HOST[:PORT]")]
    pub advertise_admin: Option<Advertised>,
    /// The addresses of the voters, separated by commas. Host names are resolved again for each
    /// connection attempt.
    #[arg(
        long,
        env = "PALISADE_SIDECARS",
        value_delimiter = ',',
        value_parser = parse_address,
        value_name = "HOST:PORT"
    )]
    pub sidecars: Vec<String>,
    /// Run the voters inside the nodes, instead of using --sidecars. List an odd number of nodes,
    /// and pass the same list to every node. Each listed node also runs a voter at the given
    /// address.
    #[arg(long, env = "PALISADE_VOTERS", value_delimiter = ',', value_name = "NODE=HOST:PORT")]
    pub voters: Vec<Peer>,
    /// The address that this node's voter listens on. Required if its entry in --voters is a host
    /// name.
    #[arg(long, env = "PALISADE_VOTER_LISTEN", value_name = "IP:PORT")]
    pub voter_listen: Option<SocketAddr>,
    /// The address of the admin API of this node's voter [default: 127.0.0.1:7401].
    #[arg(long, env = "PALISADE_VOTER_ADMIN_LISTEN", value_name = "IP:PORT")]
    pub voter_admin_listen: Option<SocketAddr>,
    /// The host name or address that others use to reach the admin API of this node's voter
    /// [default: the same as --voter-admin-listen, or its host in --voters when listening on
    /// 0.0.0.0].
    #[arg(long, env = "PALISADE_VOTER_ADVERTISE_ADMIN", value_name = "HOST[:PORT]")]
    pub voter_advertise_admin: Option<Advertised>,
    /// Make this node's voter join an existing cluster. On an empty directory, it waits for
    /// `palisade voter add`. The flag can stay set afterwards.
    #[arg(long, env = "PALISADE_VOTER_JOIN")]
    pub voter_join: bool,
    /// The rack or other failure domain of this node. The replicas of a partition are spread over
    /// racks.
    #[arg(long, env = "PALISADE_RACK", value_name = "R")]
    pub rack: Option<String>,
    /// The machine of this node, if it runs one node for each disk. Two replicas of a partition
    /// never share a host.
    #[arg(long, env = "PALISADE_HOST", value_name = "NAME")]
    pub host: Option<String>,
    /// The cores that this process runs on, for example `0-3,8` [default: all].
    #[arg(long, env = "PALISADE_CORES", value_name = "LIST")]
    pub cores: Option<String>,
    /// The number of shards (engine threads) [default: that of the data directory; for a new one,
    /// one per core within the memory limit].
    #[arg(long, env = "PALISADE_SHARDS", value_name = "N")]
    pub shards: Option<usize>,
    /// Do not pin shards to cores. Use this when several nodes share a machine, because they would
    /// all pin to the same cores.
    #[arg(long, env = "PALISADE_UNPINNED")]
    pub unpinned: bool,
    /// Do not poll for small writes. This saves CPU time, and adds a wake-up to their latency.
    #[arg(long, env = "PALISADE_NO_POLLING")]
    pub no_polling: bool,
    /// The read rate of each shard during the daily scrub, which checks closed segments for
    /// corruption. 0 turns scrubbing off [default: 8M].
    #[arg(long, env = "PALISADE_SCRUB_BYTES_PER_SECOND", value_parser = parse_memory_size,
        value_name = "SIZE")]
    #[serde(deserialize_with = "size")]
    pub scrub_bytes_per_second: Option<usize>,
    /// The I/O backend [default: auto].
    #[arg(long, env = "PALISADE_IO", value_enum)]
    pub io: Option<Io>,
    /// Use a disk whose syncs are known not to flush, such as ext4 with `nobarrier`. A power cut
    /// can then lose acknowledged data.
    #[arg(long, env = "PALISADE_ALLOW_UNFLUSHED_SYNCS")]
    pub allow_unflushed_syncs: bool,
    /// The preset for timeouts and intervals. Use the same one on all voters and nodes.
    #[arg(long, env = "PALISADE_PROFILE", value_enum)]
    pub profile: Option<Profile>,
    /// Override individual timings of the profile, for example `lease=4s,renew=500ms`.
    #[arg(long, env = "PALISADE_TIMINGS", value_name = "NAME=TIME")]
    pub timings: Option<TimingChanges>,
    /// The certificate authorities to trust, as a PEM file. The three TLS files are read again when
    /// they change.
    #[arg(long, env = "PALISADE_TLS_CA", value_name = "FILE", help_heading = "Security")]
    #[serde(deserialize_with = "path")]
    pub tls_ca: Option<PathBuf>,
    /// This member's certificate, from `palisade cert issue --member NAME`.
    #[arg(long, env = "PALISADE_TLS_CERT", value_name = "FILE", help_heading = "Security")]
    #[serde(deserialize_with = "path")]
    pub tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert.
    #[arg(long, env = "PALISADE_TLS_KEY", value_name = "FILE", help_heading = "Security")]
    #[serde(deserialize_with = "path")]
    pub tls_key: Option<PathBuf>,
    /// Move a running cluster through these modes in order, one rolling restart each [default:
    /// require].
    #[arg(
        long,
        env = "PALISADE_TLS_MODE",
        value_enum,
        value_name = "MODE",
        help_heading = "Security"
    )]
    pub tls_mode: Option<Mode>,
    /// Give every client all rights, with or without credentials. A port off loopback needs this
    /// flag, unless it requires TLS.
    #[arg(long, env = "PALISADE_ALLOW_ANONYMOUS", help_heading = "Security")]
    pub allow_anonymous: bool,
    /// The time limit for a graceful shutdown [default: 20s].
    #[arg(long, env = "PALISADE_STOP_WITHIN", value_parser = parse_duration, value_name = "TIME")]
    #[serde(deserialize_with = "duration")]
    pub stop_within: Option<Duration>,
    /// Exit when the parent process exits.
    #[arg(long, hide = true)]
    #[serde(skip)]
    pub ends_with_parent: bool,
}

impl SidecarRunArgs {
    pub(crate) fn security(&self) -> MemberSettings<'_> {
        let files = [&self.tls_ca, &self.tls_cert, &self.tls_key];
        MemberSettings { files, mode: self.tls_mode, allows_anonymous: self.allow_anonymous }
    }

    /// Fills in the settings that are not set here from `file`.
    pub fn over(self, file: SidecarRunArgs) -> SidecarRunArgs {
        SidecarRunArgs {
            config: self.config,
            name: self.name.or(file.name),
            data_dir: self.data_dir.or(file.data_dir),
            listen: self.listen.or(file.listen),
            admin_listen: self.admin_listen.or(file.admin_listen),
            advertise: self.advertise.or(file.advertise),
            advertise_admin: self.advertise_admin.or(file.advertise_admin),
            peers: if self.peers.is_empty() { file.peers } else { self.peers },
            join: self.join || unless_set("PALISADE_JOIN", file.join),
            failure_domain: self.failure_domain.or(file.failure_domain),
            allow_unflushed_syncs: self.allow_unflushed_syncs
                || unless_set("PALISADE_ALLOW_UNFLUSHED_SYNCS", file.allow_unflushed_syncs),
            profile: self.profile.or(file.profile),
            timings: TimingChanges::over(self.timings, file.timings),
            tls_ca: self.tls_ca.or(file.tls_ca),
            tls_cert: self.tls_cert.or(file.tls_cert),
            tls_key: self.tls_key.or(file.tls_key),
            tls_mode: self.tls_mode.or(file.tls_mode),
            allow_anonymous: self.allow_anonymous
                || unless_set("PALISADE_ALLOW_ANONYMOUS", file.allow_anonymous),
            stop_within: self.stop_within.or(file.stop_within),
            ends_with_parent: self.ends_with_parent,
        }
    }
}

impl NodeRunArgs {
    pub(crate) fn security(&self) -> MemberSettings<'_> {
        let files = [&self.tls_ca, &self.tls_cert, &self.tls_key];
        MemberSettings { files, mode: self.tls_mode, allows_anonymous: self.allow_anonymous }
    }

    /// Fills in the settings that are not set here from `file`.
    pub fn over(self, file: NodeRunArgs) -> NodeRunArgs {
        NodeRunArgs {
            config: self.config,
            name: self.name.or(file.name),
            data_dir: self.data_dir.or(file.data_dir),
            listen: self.listen.or(file.listen),
            admin_listen: self.admin_listen.or(file.admin_listen),
            advertise: self.advertise.or(file.advertise),
            advertise_admin: self.advertise_admin.or(file.advertise_admin),
            sidecars: if self.sidecars.is_empty() { file.sidecars } else { self.sidecars },
            voters: if self.voters.is_empty() { file.voters } else { self.voters },
            voter_listen: self.voter_listen.or(file.voter_listen),
            voter_admin_listen: self.voter_admin_listen.or(file.voter_admin_listen),
            voter_advertise_admin: self.voter_advertise_admin.or(file.voter_advertise_admin),
            voter_join: self.voter_join || unless_set("PALISADE_VOTER_JOIN", file.voter_join),
            rack: self.rack.or(file.rack),
            host: self.host.or(file.host),
            cores: self.cores.or(file.cores),
            shards: self.shards.or(file.shards),
            unpinned: self.unpinned || unless_set("PALISADE_UNPINNED", file.unpinned),
            no_polling: self.no_polling || unless_set("PALISADE_NO_POLLING", file.no_polling),
            scrub_bytes_per_second: self.scrub_bytes_per_second.or(file.scrub_bytes_per_second),
            io: self.io.or(file.io),
            allow_unflushed_syncs: self.allow_unflushed_syncs
                || unless_set("PALISADE_ALLOW_UNFLUSHED_SYNCS", file.allow_unflushed_syncs),
            profile: self.profile.or(file.profile),
            timings: TimingChanges::over(self.timings, file.timings),
            tls_ca: self.tls_ca.or(file.tls_ca),
            tls_cert: self.tls_cert.or(file.tls_cert),
            tls_key: self.tls_key.or(file.tls_key),
            tls_mode: self.tls_mode.or(file.tls_mode),
            allow_anonymous: self.allow_anonymous
                || unless_set("PALISADE_ALLOW_ANONYMOUS", file.allow_anonymous),
            stop_within: self.stop_within.or(file.stop_within),
            ends_with_parent: self.ends_with_parent,
        }
    }
}

/// The engine's I/O backends.
#[derive(Clone, Copy, Debug, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Io {
    /// Use io_uring. Fail with the reason if it is unavailable.
    Uring,
    /// Use blocking system calls on a thread pool.
    Blocking,
    /// Use io_uring if it is available. Otherwise, print a warning and use blocking I/O.
    Auto,
}

impl Io {
    /// Returns the value as it is written on the command line.
    pub fn word(self) -> &'static str {
        match self {
            Io::Uring => "uring",
            Io::Blocking => "blocking",
            Io::Auto => "auto",
        }
    }
}

impl From<Io> for IoChoice {
    fn from(io: Io) -> IoChoice {
        match io {
            Io::Uring => IoChoice::Uring,
            Io::Blocking => IoChoice::Blocking,
            Io::Auto => IoChoice::Auto,
        }
    }
}

/// The presets for timeouts and intervals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Profile {
    /// For machines that are shared with other work. The lease is 4 s.
    #[default]
    Default,
    /// For quiet machines. The lease is 1 s.
    Fast,
}

/// The name and address of a voter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Peer {
    pub name: String,
    /// `host:port`. The host is resolved again for each connection.
    pub address: String,
}

impl FromStr for Peer {
    type Err = String;

    fn from_str(text: &str) -> Result<Peer, String> {
        let (name, address) = text.split_once('=').ok_or("expected NAME=HOST:PORT")?;
        Ok(Peer { name: name.to_owned(), address: parse_address(address)? })
    }
}

impl TryFrom<String> for Peer {
    type Error = String;

    fn try_from(text: String) -> Result<Peer, String> {
        text.parse()
    }
}

/// Returns a switch of the configuration file, unless its environment variable overrides it. The
/// parsed arguments cannot tell a variable that is `false` from one that is absent.
fn unless_set(variable: &str, is_on_in_file: bool) -> bool {
    is_on_in_file && std::env::var_os(variable).is_none_or(|value| value.is_empty())
}

/// Checks the syntax of `HOST:PORT`. The host is resolved later, when a connection is made.
pub fn parse_address(text: &str) -> Result<String, String> {
    let is_host = |host: &str| !host.is_empty() && (!host.contains(':') || host.ends_with(']'));
    match text.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok() => Ok(text.to_owned()),
        _ => Err("expected HOST:PORT, for example 127.0.0.1:7410".to_owned()),
    }
}

/// Parses a listen address. The error explains which flag takes a host name.
fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|error| {
        format!(
            "{error}; write IP:PORT here, and give a host name to --advertise or --advertise-admin"
        )
    })
}

fn parse_memory_size(text: &str) -> Result<usize, String> {
    usize::try_from(parse_bytes(text)?).map_err(|error| format!("{text:?}: {error}"))
}

/// Deserializes a size from the configuration file, where it may be a number or a string.
fn size<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<usize>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a size such as 4096 or \"8M\"")]
    enum Written {
        Number(usize),
        Text(String),
    }
    match Written::deserialize(deserializer)? {
        Written::Number(bytes) => Ok(Some(bytes)),
        Written::Text(text) => parse_memory_size(&text).map(Some).map_err(serde::de::Error::custom),
    }
}

fn path<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<PathBuf>, D::Error> {
    expand_home(PathBuf::deserialize(deserializer)?).map(Some).map_err(serde::de::Error::custom)
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(deserializer)?;
    parse_duration(&text).map(Some).map_err(serde::de::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_a_port() {
        for good in ["127.0.0.1:7410", "n1.example:7410", "[::1]:7410"] {
            assert_eq!(parse_address(good).as_deref(), Ok(good));
        }
        for bad in ["127.0.0.1", "::1", "n1:", ":7410", "n1:http"] {
            assert!(parse_address(bad).is_err(), "{bad}");
        }
    }
}
