//! The commands that append to and read from a running cluster, through `palisade_sidecar::client`.

mod consume;
mod framing;
mod produce;
mod start;

use std::time::Duration;

use anyhow::{Context, bail};
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::{
    ClientError, DataClient, DataClientConfig, DataError, partition_of,
};

pub(crate) use consume::run as consume;
pub(crate) use produce::run as produce;
pub(crate) use start::Start;

use crate::cli::{ClientArgs, ProduceArgs};
use crate::outcome::Refusal;
use crate::output::counted;

/// How long to pause before nodes that could not be reached are tried again.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(100);

/// Makes a client that knows at least one node.
async fn connect(args: &ClientArgs) -> anyhow::Result<DataClient> {
    let mut nodes = args.nodes.clone();
    if nodes.is_empty() {
        let admin = AdminClient::new(args.admin.clone());
        let known = admin.nodes(args.deadline).await.context("asking for the nodes")?;
        // If all are gone, any may be back before the deadline.
        let are_all_gone = known.iter().all(|node| node.gone);
        nodes = known
            .into_iter()
            .filter(|node| are_all_gone || !node.gone)
            .map(|node| node.data_address)
            .collect();
    }
    if nodes.is_empty() {
        bail!(Refusal("the cluster has no node".to_owned()));
    }
    let config = DataClientConfig { deadline: args.deadline, ..DataClientConfig::new(nodes) };
    Ok(DataClient::new(config))
}

/// The partitions of a stream that a command works on: the chosen one, or all.
async fn partitions(
    client: &DataClient,
    args: &ClientArgs,
    stream: &str,
    chosen: Option<u32>,
) -> anyhow::Result<Vec<u32>> {
    match (count(client, args, stream).await?, chosen) {
        (Some(count), Some(chosen)) if chosen >= count => {
            let count = counted(count, "partition");
            let text = format!("stream {stream:?} has {count}; there is no {chosen}");
            Err(Refusal(text).into())
        }
        (_, Some(chosen)) => Ok(vec![chosen]),
        (Some(count), None) => Ok((0..count).collect()),
        (None, None) => {
            eprintln!(
                "no voter answers: only those partitions of {stream} are known that a node serves now"
            );
            let owners = client.owners(stream).await.map_err(explained)?.owners;
            Ok(owners.into_iter().map(|owner| owner.index).collect())
        }
    }
}

/// The partition of a key, which depends on how many there are.
async fn partition_of_key(
    client: &DataClient,
    args: &ProduceArgs,
    key: &str,
) -> anyhow::Result<u32> {
    match count(client, &args.client, &args.stream).await? {
        Some(count) => Ok(partition_of(key.as_bytes(), count)),
        None => {
            let stream = &args.stream;
            bail!(Refusal(format!(
                "no voter answers how many partitions {stream:?} has, and the key's depends on that; \
                 name one with --partition"
            )))
        }
    }
}

/// How many partitions a stream has; `None`: no voter can be asked. Waits for nodes that are just starting, or electing themselves.
async fn count(
    client: &DataClient,
    args: &ClientArgs,
    stream: &str,
) -> anyhow::Result<Option<u32>> {
    let started = SystemClock.now();
    loop {
        match client.partitions(stream).await {
            Ok(count) => return Ok(count),
            Err(
                ClientError::Unreachable { .. } | ClientError::Data(DataError::Unavailable { .. }),
            ) if SystemClock.now().elapsed_for_holder(started) < args.deadline => {
                tokio::time::sleep(UNREACHABLE_PAUSE).await;
            }
            Err(error) => return Err(explained(error)),
        }
    }
}

/// Gives an error of the client the exit code it stands for: what was refused changed nothing.
fn explained(error: ClientError) -> anyhow::Error {
    match &error {
        ClientError::Wire(_)
        | ClientError::Data(DataError::Stopped { .. } | DataError::Corrupt { .. }) => {
            anyhow::Error::new(error)
        }
        ClientError::Data(DataError::ProducerForgotten { .. }) => {
            let what = "if nothing was ever sent as this producer, say --first";
            Refusal(format!("{error}; {what}")).into()
        }
        _ => Refusal(error.to_string()).into(),
    }
}
