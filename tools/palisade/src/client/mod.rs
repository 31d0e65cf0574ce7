//! The commands that append to and read from a running cluster, through `palisade_sidecar::client`.

mod backup;
mod batcher;
mod consume;
mod framing;
mod group;
mod partitioner;
mod positions;
mod produce;
mod queue;
mod shared_transaction;
mod work;

use std::time::Duration;

use anyhow::{Context, bail};
use palisade_engine::error::AppendError;
use palisade_sidecar::admin::{AdminClient, AdminError};
use palisade_sidecar::client::{ClientError, DataClient, DataClientConfig, DataError};
use palisade_sidecar::types::HelloRefusal;
use tokio::time::{Instant, sleep};

pub(crate) use backup::{backup, restore};
pub(crate) use consume::run as consume;
pub(crate) use group::run as group;
pub(crate) use produce::run as produce;
pub(crate) use queue::run as queue;

use crate::outcome::{AnsweredRefusal, Refusal};
use palisade_cli::{ClientArgs, ProduceArgs};
use palisade_process::quantities::counted;

/// The pause before unreachable nodes are tried again.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(100);
/// The time limit for one pass over the admin addresses, so that an unresponsive one does not use
/// up the deadline.
const LISTED_WITHIN: Duration = Duration::from_secs(5);
/// How often a running command checks whether its stream has new partitions.
const GROWTH_PAUSE: Duration = Duration::from_secs(2);

/// Creates a client, and waits until a node has responded to a lookup of `stream`.
async fn connect(args: &ClientArgs, stream: &str) -> anyhow::Result<DataClient> {
    let credentials = args.credentials.load()?;
    let admin = AdminClient::with_credentials(args.admin.clone(), credentials.clone());
    let nodes = if args.nodes.is_empty() {
        listed_nodes(&admin, args.deadline).await?
    } else {
        args.nodes.clone()
    };
    let asked = format!("asking {} about {stream}", nodes.join(", "));
    let config = DataClientConfig { deadline: args.deadline, ..DataClientConfig::new(nodes) };
    let client = DataClient::with_credentials(config, credentials);
    if args.nodes.is_empty() {
        client.find_nodes_through(admin.clone());
    }
    match count(&client, args, stream).await {
        Ok(_count) => {}
        Err(error @ ClientError::Unreachable { .. }) => return Err(classify(error).context(asked)),
        Err(error) => return Err(classify(error)),
    }
    // When --nodes is given, PALISADE_ADMIN may point to a different cluster. That is harmless from
    // here on, because the client now knows the stream's UUID and ignores other streams of the same
    // name.
    if !args.admin.is_empty() {
        client.find_nodes_through(admin);
    }
    Ok(client)
}

/// Gets the data addresses of the nodes from the admin API. Waits for voters and nodes that are
/// still starting.
async fn listed_nodes(admin: &AdminClient, deadline: Duration) -> anyhow::Result<Vec<String>> {
    let give_up_at = Instant::now() + deadline;
    loop {
        let listed = admin.nodes(deadline.min(LISTED_WITHIN)).await;
        let may_wait = Instant::now() + UNREACHABLE_PAUSE < give_up_at;
        match listed {
            Ok(nodes) if !nodes.is_empty() => {
                // If all nodes are gone, any of them may return before the deadline.
                let are_all_gone = nodes.iter().all(|node| node.gone);
                let wanted = nodes.into_iter().filter(|node| are_all_gone || !node.gone);
                return Ok(wanted.map(|node| node.data_address).collect());
            }
            Err(error) if error.is_denied() => return Err(palisade_admin::classify(error)),
            Ok(_) | Err(AdminError::Unreachable { .. } | AdminError::Refused { .. })
                if may_wait =>
            {
                sleep(UNREACHABLE_PAUSE).await;
            }
            Ok(_) => bail!(Refusal("the cluster has no node".to_owned())),
            Err(error) => return Err(error).context("asking for the nodes"),
        }
    }
}

/// Returns the partitions that a command works on: the chosen one, or all.
async fn partitions(
    client: &DataClient,
    args: &ClientArgs,
    stream: &str,
    chosen: Option<u32>,
) -> anyhow::Result<Vec<u32>> {
    match (count(client, args, stream).await.map_err(classify)?, chosen) {
        (Some(count), Some(chosen)) if chosen >= count => {
            let count = counted(count, "partition");
            let text = format!("stream {stream:?} has {count}; there is no partition {chosen}");
            Err(Refusal(text).into())
        }
        (_, Some(chosen)) => Ok(vec![chosen]),
        (Some(count), None) => Ok((0..count).collect()),
        (None, None) => {
            eprintln!(
                "no voter is reachable: using only the partitions of {stream} that a node \
                 currently serves"
            );
            let owners = client.owners(stream).await.map_err(classify)?.owners;
            Ok(owners.into_iter().map(|owner| owner.index).collect())
        }
    }
}

/// Returns the partitions that `produce` starts with.
async fn partitions_to_produce_to(
    client: &DataClient,
    args: &ProduceArgs,
) -> anyhow::Result<Vec<u32>> {
    let stream = &args.stream;
    if args.delay.is_some() && !client.is_queue(stream).await.map_err(classify)? {
        return Err(classify(DataError::NotAQueue.into()).context("--delay needs a queue"));
    }
    let is_hashed = args.key.is_some() || args.key_separator.is_some() && args.partition.is_none();
    if !is_hashed && args.partitions.is_none() {
        // An earlier run may have stored the input in a partition that no node serves now.
        let may_repeat = args.producer.is_some() && args.partition.is_none();
        if may_repeat && count(client, &args.client, stream).await.map_err(classify)?.is_none() {
            bail!(Refusal(format!(
                "cannot look for repeated input, because no voter is reachable to report how many \
                 partitions {stream:?} has; choose a partition with --partition, or give the count \
                 with --partitions"
            )));
        }
        return partitions(client, &args.client, stream, args.partition).await;
    }
    let all = count(client, &args.client, stream).await.map_err(classify)?;
    let used = match (args.partitions, all) {
        (Some(used), Some(all)) if used > all => {
            bail!(Refusal(format!(
                "stream {stream:?} has {}, not {used}",
                counted(all, "partition")
            )))
        }
        (Some(used), _) | (None, Some(used)) => used,
        (None, None) => bail!(Refusal(format!(
            "cannot hash the key, because no voter is reachable to report how many partitions \
             {stream:?} has; choose a partition with --partition, or give the count with \
             --partitions"
        ))),
    };
    if is_hashed && used > 1 && args.partitioner.is_none() {
        partitioner::check_default(client, stream, used, all.is_some()).await?;
    }
    let chosen = args.partitioner.unwrap_or_default();
    Ok(match &args.key {
        Some(key) => vec![partitioner::partition_of(chosen, key.as_bytes(), used)],
        None => (0..used).collect(),
    })
}

/// Returns the stream's partition count, or `None` if no voter is reachable. Waits for nodes that
/// are starting or electing an owner.
async fn count(
    client: &DataClient,
    args: &ClientArgs,
    stream: &str,
) -> Result<Option<u32>, ClientError> {
    let give_up_at = Instant::now() + args.deadline;
    loop {
        match client.partitions(stream).await {
            Err(error) if is_transient(&error) && Instant::now() < give_up_at => {
                sleep(UNREACHABLE_PAUSE).await;
            }
            counted => return counted,
        }
    }
}

/// Returns whether the same request may succeed later.
fn is_transient(error: &ClientError) -> bool {
    match error {
        ClientError::NotServed { .. }
        | ClientError::Unreachable { .. }
        | ClientError::Unknown { .. } => true,
        ClientError::Refused { refusal, .. } => {
            matches!(refusal, HelloRefusal::TooMany { .. } | HelloRefusal::NotReady)
        }
        ClientError::Data(error) => matches!(
            error,
            DataError::LeaseExpired
                | DataError::Stopped { .. }
                | DataError::Unavailable { .. }
                | DataError::Busy { .. }
                | DataError::Stopping
        ),
        _ => false,
    }
}

/// Wraps a client error in the error type that selects its exit code.
fn classify(error: ClientError) -> anyhow::Error {
    let typed = |reason: &str| AnsweredRefusal::new(reason, &error.to_string()).into();
    match &error {
        ClientError::StaleReceipts { receipts } => {
            let receipts: Vec<_> = receipts.iter().map(ToString::to_string).collect();
            AnsweredRefusal::new(
                "stale_receipt",
                &format!(
                    "{error}. Any other receipt has taken effect. Stale: {}",
                    receipts.join(" ")
                ),
            )
            .into()
        }
        ClientError::Truncated { .. } => typed("records_lost"),
        ClientError::Data(DataError::ForeignReceipt { .. }) => typed("foreign_receipt"),
        ClientError::Data(DataError::NotAQueue) => typed("not_a_queue"),
        ClientError::Data(DataError::NotALog) => typed("not_a_log"),
        ClientError::Data(DataError::GroupFenced { .. }) => typed("group_fenced"),
        ClientError::Data(DataError::UnknownGroup) => typed("group_not_found"),
        ClientError::Data(DataError::PositionBeyondEnd { .. }) => typed("position_beyond_end"),
        ClientError::Data(
            DataError::GroupsNotCreated { code, .. }
            | DataError::TransactionsNotCreated { code, .. },
        ) => typed(code),
        ClientError::Data(DataError::TransactionFenced) => typed("producer_fenced"),
        ClientError::Data(DataError::TransactionUnfinished { .. }) => {
            typed("transaction_unfinished")
        }
        ClientError::Data(DataError::TransactionExpired) => typed("transaction_expired"),
        ClientError::Data(DataError::Invalid { .. }) => typed("invalid"),
        ClientError::Data(DataError::Denied { .. }) => typed("denied"),
        ClientError::Refused { refusal: HelloRefusal::Unauthenticated { .. }, .. } => {
            typed("unauthenticated")
        }
        ClientError::Wire(_)
        | ClientError::Data(DataError::Stopped { .. } | DataError::Corrupt { .. }) => {
            anyhow::Error::new(error)
        }
        ClientError::Data(DataError::ProducerForgotten { .. }) => {
            let what = "if this producer has never sent anything, pass --first";
            Refusal(format!("{error}; {what}")).into()
        }
        ClientError::Data(DataError::Malformed { reason }) if is_missing_key(&error) => {
            let what = "pass --key-separator, and put the separator into every record";
            Refusal(format!("{reason}; {what}")).into()
        }
        _ => Refusal(error.to_string()).into(),
    }
}

fn is_missing_key(error: &ClientError) -> bool {
    let missing = AppendError::MissingKey.to_string();
    matches!(error, ClientError::Data(DataError::Malformed { reason }) if *reason == missing)
}
