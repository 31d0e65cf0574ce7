//! `palisade sidecar run`: runs a voter. Nodes with an embedded voter use the same functions.

use std::net::Ipv4Addr;

use anyhow::Context;
use palisade_sidecar::Voter;
use palisade_sidecar::security::Security;
use palisade_sidecar::{StartError, VoterConfig};

use crate::advertised::{advertised, advertised_admin};
use crate::args::SidecarRunArgs;
use crate::outcome::{Outcome, Refusal, UsageError};
use crate::security::admin_url;
use crate::signals::{StopSignals, end_with_parent, ignore_harmless_signals};
use crate::timings::timings_of;
use crate::{configuration, required};

/// The default address of a voter's admin API.
const ADMIN_LISTEN: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 7401);

/// Runs a voter until a signal arrives or the voter fails.
pub async fn run(args: SidecarRunArgs, json: bool) -> anyhow::Result<Outcome> {
    let mut signals = StopSignals::listen()?;
    ignore_harmless_signals()?;
    if args.ends_with_parent {
        end_with_parent()?;
    }
    let file = configuration(args.config.as_deref())?;
    let args = args.over(file);
    let stop_within = args.stop_within;
    let security = args.security().load()?;
    let config = config_of(args, security)?;
    let name = config.name.clone();
    let voter = start(config, json).await?;
    let failure = tokio::select! {
        () = signals.next() => None,
        failure = voter.failed() => Some(failure),
    };
    let failed =
        failure.map(|why| anyhow::Error::msg(why).context(format!("voter {name} has stopped")));
    signals.shut_down(stop_within, failed, stop(voter)).await
}

/// Starts a voter and prints its addresses.
pub(crate) async fn start(config: VoterConfig, json: bool) -> anyhow::Result<Voter> {
    let name = config.name.clone();
    let listen = config.listen;
    let directory = config.data_directory.display().to_string();
    let VoterConfig { advertise, advertise_admin, security, .. } = config.clone();
    let voter = Voter::start(config).await.map_err(|error| match error {
        StartError::Locked { .. } => Refusal(error.to_string()).into(),
        StartError::UnflushedSyncs(unflushed) => Refusal::of_unflushed(&unflushed).into(),
        StartError::Certificate { .. }
        | StartError::BadName { .. }
        | StartError::BadFailureDomain { .. }
        | StartError::BadAddress { .. }
        | StartError::DuplicatePeer { .. }
        | StartError::OpenPort(_) => UsageError(error.to_string()).into(),
        error => anyhow::Error::new(error),
    });
    let voter = voter.with_context(|| format!("starting voter {}", name.escape_debug()))?;
    let admin = admin_url(voter.admin_address(), &security);
    if json {
        let started = serde_json::json!({
            "event": "started", "voter": name, "listen": listen, "admin": admin,
            "data_dir": directory, "version": palisade_sidecar::RELEASE,
            "advertise": advertise, "advertise_admin": advertise_admin,
        });
        println!("{started}");
    } else {
        println!("voter {name} at {listen}, admin API at {admin}, data in {directory}");
        if let Some(advertise) = advertise {
            println!("voter {name} advertises {advertise}");
        }
    }
    Ok(voter)
}

/// Stops a voter gracefully.
pub(crate) async fn stop(voter: Voter) -> anyhow::Result<()> {
    voter.hand_over().await;
    voter.stop().await;
    Ok(())
}

pub(crate) fn config_of(
    args: SidecarRunArgs,
    security: Security,
) -> Result<VoterConfig, UsageError> {
    let name = required(args.name, "name")?;
    if args.join && !args.peers.is_empty() {
        let what =
            "use either --peers, to form a new cluster, or --join, to be added to a running one";
        return Err(UsageError(what.to_owned()));
    }
    let peers: Vec<(String, String)> =
        args.peers.into_iter().map(|peer| (peer.name, peer.address)).collect();
    let own = peers.iter().find(|(peer, _)| *peer == name).map(|(_, address)| address);
    if !args.join {
        required(peers.first(), "peers")?;
        own.ok_or_else(|| UsageError(format!("{name:?} is not listed in --peers")))?;
    }
    // A host name in `--peers` does not say which local address to bind.
    let own = own.and_then(|address| address.parse().ok());
    let listen = required(args.listen.or(own), "listen")?;
    let admin_listen = args.admin_listen.unwrap_or_else(|| ADMIN_LISTEN.into());
    let advertise = args.advertise.as_ref();
    let advertise_admin = args.advertise_admin.as_ref();
    Ok(VoterConfig {
        // Without `--advertise`, the others know the address from `--peers` or `voter add`,
        // whatever is bound.
        advertise: if advertise.is_some() { advertised(listen, advertise)? } else { None },
        advertise_admin: advertised_admin(admin_listen, advertise_admin, advertise)?,
        data_directory: required(args.data_dir, "data-dir")?,
        listen,
        admin_listen,
        failure_domain: args.failure_domain.unwrap_or_default(),
        timings: timings_of(args.profile, args.timings.as_ref()).map_err(UsageError)?,
        peers,
        name,
        security,
        allows_unflushed_syncs: args.allow_unflushed_syncs,
    })
}
