//! `palisade node run`: runs a node, and also a voter if the node is listed in `--voters`.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::Context;
use palisade_engine::EngineConfig;

use palisade_sidecar::security::Security;
use palisade_sidecar::{IdentityError, NodeAgent, NodeConfig, NodeError};
use palisade_sidecar::{StartError, VoterConfig};

use crate::advertised::{advertised, advertised_admin};
use crate::args::{Io, NodeRunArgs, SidecarRunArgs};
use crate::inner_voter::InnerVoter;
use crate::outcome::{self, Outcome, Refusal, UsageError};
use crate::security::admin_url;
use crate::signals::{StopSignals, end_with_parent, ignore_harmless_signals};
use crate::timings::timings_of;
use crate::{configuration, cores, required, sidecar};

/// The default address of the data port.
const LISTEN: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 7410);
/// The default address of a node's admin API.
const ADMIN_LISTEN: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 7411);
const RESTART_PAUSE_MIN: Duration = Duration::from_secs(60);

/// Runs a node until a signal arrives or the node fails.
pub async fn run(args: NodeRunArgs, json: bool) -> anyhow::Result<Outcome> {
    run_with(args, &[], json, async |_node| std::future::pending().await).await
}

/// Like [`run`], and runs `serve` beside the node. `serve` starts again if the node does, is
/// dropped before the node stops, and ends the process if it returns. It opens the `ports`.
pub async fn run_with(
    args: NodeRunArgs,
    ports: &[SocketAddr],
    json: bool,
    serve: impl AsyncFn(&NodeAgent) -> anyhow::Error,
) -> anyhow::Result<Outcome> {
    let mut signals = StopSignals::listen()?;
    ignore_harmless_signals()?;
    if args.ends_with_parent {
        end_with_parent()?;
    }
    let file = configuration(args.config.as_deref())?;
    let args = args.over(file);
    args.cores.as_deref().map_or(Ok(()), cores::restrict_to)?;
    let stop_within = args.stop_within;
    let security = args.security().load()?;
    let own_voter = voter_of(&args, &security)?;
    let mut config = config_of(args)?;
    let name = config.name.clone();
    config.security = security;
    config.other_ports.extend(ports);
    // The voter must not form a cluster for a node that cannot start.
    NodeAgent::check(&config).map_err(|error| UsageError(error.to_string()))?;
    let mut voter = match own_voter {
        Some(config) => Some(InnerVoter::start(config, json).await.map_err(explain_voter_error)?),
        None => None,
    };
    let start = async || {
        let agent = NodeAgent::start(config.clone()).await.map_err(classify_start_error);
        agent.with_context(|| format!("starting node {name}"))
    };
    let mut agent = start().await?;
    announce(&config, &agent, json);
    let mut restart_pause = Duration::ZERO;
    let failed = loop {
        let advised = async {
            tokio::time::sleep(restart_pause).await;
            agent.restart_advised().await;
            print_to_stderr!(
                "palisade: restarting node {name}, whose disk has space for its recovery now"
            );
        };
        let reason = tokio::select! {
            () = advised => StopReason::Restart,
            reason = wait_for_stop(&name, &agent, voter.as_mut(), &mut signals) => reason,
            error = serve(&agent) => StopReason::Ended(Some(error)),
        };
        match reason {
            StopReason::Ended(failed) => break failed,
            StopReason::Restart => {
                agent.stop().await.with_context(|| format!("stopping node {name}"))?;
                drop(agent);
                // A quota can fail the recovery again, although the disk has space.
                restart_pause = RESTART_PAUSE_MIN.max(restart_pause.saturating_mul(2));
                agent = start().await?;
            }
        }
    };
    let stop = async {
        // Stop the node first, because it needs the voters to hand over its partitions.
        let stopped = agent.stop().await.with_context(|| format!("stopping node {name}"));
        if let Some(voter) = voter {
            voter.stop().await?;
        }
        stopped
    };
    signals.shut_down(stop_within, failed, stop).await
}

/// Prints the addresses of a node that has started.
fn announce(config: &NodeConfig, agent: &NodeAgent, json: bool) {
    let name = &config.name;
    let directory = config.data_directory.display().to_string();
    let listen = agent.data_address().unwrap_or(config.listen);
    let admin = admin_url(agent.admin_address(), &config.security);
    if json {
        let started = serde_json::json!({
            "event": "started", "node": name, "listen": listen, "admin": admin,
            "data_dir": directory, "version": palisade_sidecar::RELEASE,
            "advertise": config.advertise, "advertise_admin": config.advertise_admin,
        });
        println!("{started}");
    } else {
        println!("node {name} at {listen}, admin API at {admin}, data in {directory}");
        if let Some(advertise) = &config.advertise {
            println!("node {name} advertises {advertise}");
        }
    }
}

fn explain_voter_error(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(StartError::Listen { .. }) => error.context(
            "the voter of this node cannot listen; if no other instance is running, change \
             --voter-listen or --voter-admin-listen",
        ),
        _ => error,
    }
}

/// Turns a directory that is in use or belongs to another node into a refusal, as `palisade log`
/// does.
fn classify_start_error(error: NodeError) -> anyhow::Error {
    let is_refusal = match &error {
        NodeError::Identity(error) => {
            matches!(**error, IdentityError::Locked { .. } | IdentityError::OtherNode { .. })
        }
        NodeError::UnflushedSyncs(unflushed) => return Refusal::of_unflushed(unflushed).into(),
        NodeError::Open(error) => outcome::is_refusal(error),
        _ => false,
    };
    if is_refusal { Refusal(error.to_string()).into() } else { error.into() }
}

/// The reason why a node stops running.
enum StopReason {
    /// The process should exit. There is an error unless a signal asked for it.
    Ended(Option<anyhow::Error>),
    /// The directory was rolled back to an older state, or has space again for crash recovery.
    Restart,
}

/// Waits for a signal or for the node to fail. A voter outlives a failed node until the signal.
async fn wait_for_stop(
    name: &str,
    agent: &NodeAgent,
    voter: Option<&mut InnerVoter>,
    signals: &mut StopSignals,
) -> StopReason {
    let has_voter = voter.is_some();
    let stopping = async {
        let failed = tokio::select! {
            () = signals.next() => return StopReason::Ended(None),
            error = agent.failed() => error,
        };
        if matches!(failed, NodeError::DirectoryBehind { .. }) {
            return StopReason::Restart;
        }
        let failed = anyhow::Error::new(failed).context(format!("node {name} gave up"));
        if has_voter {
            print_to_stderr!(
                "palisade: {failed:#}; the rest of this process keeps running until SIGTERM or \
                 SIGINT"
            );
            signals.next().await;
        }
        StopReason::Ended(Some(failed))
    };
    let Some(voter) = voter else { return stopping.await };
    tokio::select! {
        reason = stopping => reason,
        never = voter.keep_open(agent) => match never {},
    }
}

/// Returns the configuration of this node's voter, if the node is listed in `--voters`.
fn voter_of(args: &NodeRunArgs, security: &Security) -> anyhow::Result<Option<VoterConfig>> {
    let voters = &args.voters;
    if !voters.is_empty() && voters.len().is_multiple_of(2) {
        let what = format!(
            "--voters lists {} nodes, which tolerates no more failures than one node fewer; list \
             an odd number",
            voters.len()
        );
        return Err(UsageError(what).into());
    }
    let own = voters.iter().find(|voter| Some(&voter.name) == args.name.as_ref());
    let Some(own) = own else { return Ok(None) };
    let data_dir = required(args.data_dir.clone(), "data-dir")?;
    let listen = args.voter_listen.or_else(|| own.address.parse().ok());
    let voter = SidecarRunArgs {
        name: args.name.clone(),
        data_dir: Some(data_dir.join("voter")),
        listen: Some(required(listen, "voter-listen")?),
        admin_listen: args.voter_admin_listen,
        // An entry of 0.0.0.0 does not parse here, which is intended: others cannot connect to it.
        advertise: own.address.parse().ok(),
        advertise_admin: args.voter_advertise_admin.clone(),
        peers: if args.voter_join { Vec::new() } else { voters.clone() },
        join: args.voter_join,
        failure_domain: args.rack.clone(),
        allow_unflushed_syncs: args.allow_unflushed_syncs,
        profile: args.profile,
        timings: args.timings.clone(),
        ..SidecarRunArgs::default()
    };
    Ok(Some(sidecar::config_of(voter, security.clone())?))
}

fn config_of(args: NodeRunArgs) -> anyhow::Result<NodeConfig> {
    let name = required(args.name, "name")?;
    let data_dir = required(args.data_dir, "data-dir")?;
    let mut sidecars = args.sidecars;
    if sidecars.is_empty() {
        sidecars = args.voters.into_iter().map(|voter| voter.address).collect();
    }
    required(sidecars.first(), "sidecars")?;
    let mut config = NodeConfig::new(&name, data_dir, sidecars);
    config.listen = args.listen.unwrap_or_else(|| LISTEN.into());
    config.admin_listen = args.admin_listen.unwrap_or_else(|| ADMIN_LISTEN.into());
    let advertise = args.advertise.as_ref();
    let advertise_admin = args.advertise_admin.as_ref();
    config.advertise = advertised(config.listen, advertise)?;
    config.advertise_admin = advertised_admin(config.admin_listen, advertise_admin, advertise)?;
    config.rack = args.rack.unwrap_or_default();
    config.host = args.host.filter(|host| !host.is_empty());
    config.shards =
        args.shards.unwrap_or_else(|| EngineConfig::new(&config.data_directory).shard_per_core());
    config.pin_shards = !args.unpinned;
    config.allows_unflushed_syncs = args.allow_unflushed_syncs;
    config.polling_gap = args.no_polling.then_some(Duration::ZERO);
    if let Some(rate) = args.scrub_bytes_per_second {
        config.scrub_bytes_per_second = rate;
    }
    config.io = args.io.unwrap_or(Io::Auto).into();
    config.timings = timings_of(args.profile, args.timings.as_ref()).map_err(UsageError)?;
    Ok(config)
}
