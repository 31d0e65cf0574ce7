//! Maps a key to a partition, in Palisade's way or in that of a Kafka client.

use std::time::Duration;

use futures_util::future::select_ok;
use palisade_cli::Partitioner;
use palisade_sidecar::client::{ClientError, DataClient};
use tokio::time::timeout;

use super::classify;
use crate::outcome::AnsweredRefusal;

/// The owners of this many partitions are asked about a stream, because some may be down.
const OWNERS_ASKED_MAX: u32 = 8;
/// Without a voter, a node answers at once or never. A broker has the answer from before.
const ANSWER_WITHOUT_VOTERS_WITHIN: Duration = Duration::from_secs(1);

/// Refuses the default partitioner for a Kafka topic. Java's client and librdkafka hash keys
/// differently, so no default fits.
pub(super) async fn check_default(
    client: &DataClient,
    stream: &str,
    partitions: u32,
    has_voter: bool,
) -> anyhow::Result<()> {
    let ask = |partition| Box::pin(client.is_kafka_topic(stream, partition));
    let asking = select_ok((0..partitions.min(OWNERS_ASKED_MAX)).map(ask));
    let answer = if has_voter {
        asking.await
    } else {
        // Appends must go on without the voters.
        let Ok(Ok(answer)) = timeout(ANSWER_WITHOUT_VOTERS_WITHIN, asking).await else {
            return Ok(());
        };
        Ok(answer)
    };
    match answer {
        Ok((false, _)) | Err(ClientError::NodeTooOld { .. }) => Ok(()),
        Ok((true, _)) => {
            let text = format!(
                "{stream} is a Kafka topic, so keyed input needs the partitioner of its other \
                 producers: pass --partitioner murmur2 for Java's client, crc32 for librdkafka, or \
                 palisade if only this command writes to it"
            );
            Err(AnsweredRefusal::new("partitioner_needed", &text).into())
        }
        Err(error) => Err(classify(error)),
    }
}

pub(super) fn partition_of(partitioner: Partitioner, key: &[u8], partitions: u32) -> u32 {
    match partitioner {
        Partitioner::Palisade => palisade_sidecar::client::partition_of(key, partitions),
        // Java clears the sign bit.
        Partitioner::Murmur2 => {
            (murmur2::murmur2(key, murmur2::KAFKA_SEED) & 0x7fff_ffff) % partitions
        }
        Partitioner::Crc32 => crc32fast::hash(key) % partitions,
    }
}
