//! `palisade sidecar run` and `palisade node run`. Every setting can be a flag, a `PALISADE_*` variable or a key of the
//! configuration file, under one name; the flag wins over the variable, the variable over the file.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use serde::{Deserialize, Deserializer};

use super::{Io, parse_address, parse_duration};
use crate::input::{expand_home, parse_bytes};
use crate::processes::{Advertised, TimingChanges};

#[derive(Debug, Subcommand)]
pub(crate) enum SidecarCommand {
    /// Run one voter until SIGTERM or SIGINT.
    Run(SidecarRunArgs),
}

#[derive(Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct SidecarRunArgs {
    /// A TOML file with any of these settings, each under the name of its flag.
    #[arg(long, env = "PALISADE_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// This voter's name; one of --peers.
    #[arg(long, env = "PALISADE_NAME")]
    pub(crate) name: Option<String>,
    /// Where it keeps its log, vote and snapshots.
    #[arg(long, env = "PALISADE_DATA_DIR", value_name = "D")]
    #[serde(deserialize_with = "path")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Where it listens for voters and nodes; its address among --peers by default.
    #[arg(long, env = "PALISADE_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub(crate) listen: Option<SocketAddr>,
    /// The name or address at which voters and nodes reach it; the other voters try it when the
    /// address that they know fails.
    #[arg(long, env = "PALISADE_ADVERTISE", value_name = "HOST[:PORT]")]
    pub(crate) advertise: Option<Advertised>,
    /// Where the admin API answers [default: 127.0.0.1:7401].
    #[arg(long, env = "PALISADE_ADMIN_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub(crate) admin_listen: Option<SocketAddr>,
    /// The name or address at which others reach its admin API [default: as --admin-listen; for
    /// 0.0.0.0, the host of --advertise].
    #[arg(long, env = "PALISADE_ADVERTISE_ADMIN", value_name = "HOST[:PORT]")]
    pub(crate) advertise_admin: Option<Advertised>,
    /// The first voters, this one included: `v1=HOST:PORT,v2=HOST:PORT,v3=HOST:PORT`.
    #[arg(long, env = "PALISADE_PEERS", value_delimiter = ',', value_name = "NAME=HOST:PORT")]
    pub(crate) peers: Vec<Peer>,
    /// Instead of --peers: wait on an empty directory for `palisade voter add`. May stay set for good.
    #[arg(long, env = "PALISADE_JOIN")]
    pub(crate) join: bool,
    /// What this voter fails together with: a rack, a zone, a host.
    #[arg(long, env = "PALISADE_FAILURE_DOMAIN", value_name = "F")]
    pub(crate) failure_domain: Option<String>,
    /// The clock values to start from; the same on all voters and nodes.
    #[arg(long, env = "PALISADE_PROFILE", value_enum)]
    pub(crate) profile: Option<Profile>,
    /// Single clock values instead of the profile's: `lease=4s,renew=500ms`.
    #[arg(long, env = "PALISADE_TIMINGS", value_name = "NAME=TIME")]
    pub(crate) timings: Option<TimingChanges>,
    /// How long an orderly stop may take [default: 20s].
    #[arg(long, env = "PALISADE_STOP_WITHIN", value_parser = parse_duration, value_name = "TIME")]
    #[serde(deserialize_with = "duration")]
    pub(crate) stop_within: Option<Duration>,
}

#[derive(Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct NodeRunArgs {
    /// A TOML file with any of these settings, each under the name of its flag.
    #[arg(long, env = "PALISADE_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// This node's name.
    #[arg(long, env = "PALISADE_NAME")]
    pub(crate) name: Option<String>,
    /// Where it keeps its partitions.
    #[arg(long, env = "PALISADE_DATA_DIR", value_name = "D")]
    #[serde(deserialize_with = "path")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Where it listens for clients and other nodes; 0.0.0.0 needs --advertise [default:
    /// 127.0.0.1:7410].
    #[arg(long, env = "PALISADE_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub(crate) listen: Option<SocketAddr>,
    /// The name or address at which clients and other nodes reach it [default: as --listen].
    #[arg(long, env = "PALISADE_ADVERTISE", value_name = "HOST[:PORT]")]
    pub(crate) advertise: Option<Advertised>,
    /// Where its admin API answers [default: 127.0.0.1:7411].
    #[arg(long, env = "PALISADE_ADMIN_LISTEN", value_parser = parse_listen, value_name = "IP:PORT")]
    pub(crate) admin_listen: Option<SocketAddr>,
    /// The name or address at which others reach its admin API [default: as --admin-listen; for
    /// 0.0.0.0, the host of --advertise].
    #[arg(long, env = "PALISADE_ADVERTISE_ADMIN", value_name = "HOST[:PORT]")]
    pub(crate) advertise_admin: Option<Advertised>,
    /// The voters; names are resolved anew at each attempt.
    #[arg(long, env = "PALISADE_SIDECARS", value_delimiter = ',', value_parser = parse_address, value_name = "HOST:PORT")]
    pub(crate) sidecars: Vec<String>,
    /// In place of --sidecars: the nodes that have a vote as well, an odd few of them, the same list on each node. A node
    /// that is in it runs its voter at that address.
    #[arg(long, env = "PALISADE_VOTERS", value_delimiter = ',', value_name = "NODE=HOST:PORT")]
    pub(crate) voters: Vec<Peer>,
    /// Where this node's voter listens, if --voters names a host and not an address.
    #[arg(long, env = "PALISADE_VOTER_LISTEN", value_name = "IP:PORT")]
    pub(crate) voter_listen: Option<SocketAddr>,
    /// Where the admin API of this node's voter answers [default: 127.0.0.1:7401].
    #[arg(long, env = "PALISADE_VOTER_ADMIN_LISTEN", value_name = "IP:PORT")]
    pub(crate) voter_admin_listen: Option<SocketAddr>,
    /// The name or address at which others reach the admin API of this node's voter [default: as
    /// --voter-admin-listen; for 0.0.0.0, its host in --voters].
    #[arg(long, env = "PALISADE_VOTER_ADVERTISE_ADMIN", value_name = "HOST[:PORT]")]
    pub(crate) voter_advertise_admin: Option<Advertised>,
    /// This node's voter waits on an empty directory for `palisade voter add`. May stay set for good.
    #[arg(long, env = "PALISADE_VOTER_JOIN")]
    pub(crate) voter_join: bool,
    /// What this node fails together with.
    #[arg(long, env = "PALISADE_RACK", value_name = "R")]
    pub(crate) rack: Option<String>,
    /// Shards; one a core by default.
    #[arg(long, env = "PALISADE_SHARDS", value_name = "N")]
    pub(crate) shards: Option<usize>,
    /// Let the system place the shards: for nodes that share a machine, which would all keep to the same cores.
    #[arg(long, env = "PALISADE_UNPINNED")]
    pub(crate) unpinned: bool,
    /// Bytes a second that each shard reads of closed segments, once a day, to find damage; 0: none
    /// [default: 8M].
    #[arg(long, env = "PALISADE_SCRUB_BYTES_PER_SECOND", value_parser = parse_memory_size,
        value_name = "SIZE")]
    #[serde(deserialize_with = "size")]
    pub(crate) scrub_bytes_per_second: Option<usize>,
    /// How to do I/O [default: auto].
    #[arg(long, env = "PALISADE_IO", value_enum)]
    pub(crate) io: Option<Io>,
    /// The clock values to start from; the same on all voters and nodes.
    #[arg(long, env = "PALISADE_PROFILE", value_enum)]
    pub(crate) profile: Option<Profile>,
    /// Single clock values instead of the profile's: `lease=4s,renew=500ms`.
    #[arg(long, env = "PALISADE_TIMINGS", value_name = "NAME=TIME")]
    pub(crate) timings: Option<TimingChanges>,
    /// How long an orderly stop may take [default: 20s].
    #[arg(long, env = "PALISADE_STOP_WITHIN", value_parser = parse_duration, value_name = "TIME")]
    #[serde(deserialize_with = "duration")]
    pub(crate) stop_within: Option<Duration>,
    /// End when the process that started this one ends.
    #[arg(long, hide = true)]
    #[serde(skip)]
    pub(crate) ends_with_parent: bool,
}

impl SidecarRunArgs {
    /// What is set here, and from `file` what is not.
    pub(crate) fn over(self, file: SidecarRunArgs) -> SidecarRunArgs {
        SidecarRunArgs {
            config: self.config,
            name: self.name.or(file.name),
            data_dir: self.data_dir.or(file.data_dir),
            listen: self.listen.or(file.listen),
            admin_listen: self.admin_listen.or(file.admin_listen),
            advertise: self.advertise.or(file.advertise),
            advertise_admin: self.advertise_admin.or(file.advertise_admin),
            peers: if self.peers.is_empty() { file.peers } else { self.peers },
            join: self.join || file.join,
            failure_domain: self.failure_domain.or(file.failure_domain),
            profile: self.profile.or(file.profile),
            timings: TimingChanges::over(self.timings, file.timings),
            stop_within: self.stop_within.or(file.stop_within),
        }
    }
}

impl NodeRunArgs {
    /// What is set here, and from `file` what is not.
    pub(crate) fn over(self, file: NodeRunArgs) -> NodeRunArgs {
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
            voter_join: self.voter_join || file.voter_join,
            rack: self.rack.or(file.rack),
            shards: self.shards.or(file.shards),
            unpinned: self.unpinned || file.unpinned,
            scrub_bytes_per_second: self.scrub_bytes_per_second.or(file.scrub_bytes_per_second),
            io: self.io.or(file.io),
            profile: self.profile.or(file.profile),
            timings: TimingChanges::over(self.timings, file.timings),
            stop_within: self.stop_within.or(file.stop_within),
            ends_with_parent: self.ends_with_parent,
        }
    }
}

/// Sets of clock values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Profile {
    /// For machines that others use too: a lease of 4 s.
    #[default]
    Default,
    /// For quiet machines: a lease of 1 s.
    Fast,
}

/// A voter by name and address.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Peer {
    pub(crate) name: String,
    /// `host:port`; the host is resolved anew for each connection.
    pub(crate) address: String,
}

impl FromStr for Peer {
    type Err = String;

    fn from_str(text: &str) -> Result<Peer, String> {
        let (name, address) = text.split_once('=').ok_or("a peer is written NAME=HOST:PORT")?;
        Ok(Peer { name: name.to_owned(), address: parse_address(address)? })
    }
}

impl TryFrom<String> for Peer {
    type Error = String;

    fn try_from(text: String) -> Result<Peer, String> {
        text.parse()
    }
}

/// Parses an address to bind, and says where a host name belongs.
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

/// Reads a size from a file, where it may be a number or text.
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
