//! A crowd of short-lived Kafka producers.

use std::net::IpAddr;

use anyhow::ensure;
use futures_util::future::join_all;
use palisade_kafka::messages::{PartitionProduceData, ProduceRequest, Records, TopicProduceData};
use palisade_kafka_records::{BatchBuilder, Producer};
use palisade_testkit::Error;
use palisade_workload::target::until;

use super::connection::{Connection, any_broker, check};
use super::loads::LOADS;

const CROWD_CONNECTIONS: usize = 20;
/// No broker hands out this producer id, or those after it, within a run.
const CROWD_FIRST_ID: i64 = 1 << 40;

/// Lets `count` idempotent producers append one batch each to the topic of the loads.
pub(crate) async fn send_crowd(count: usize) -> Result<(), Error> {
    let send_share = async |first| {
        let mut connection = Connection::default();
        let mut leader = None;
        for id in (CROWD_FIRST_ID..).take(count).skip(first).step_by(CROWD_CONNECTIONS) {
            until(async || {
                let sent = send_once(&mut connection, &mut leader, id).await;
                ensure!(sent.is_ok(), "a producer of the crowd is refused: {sent:?}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    };
    join_all((0..CROWD_CONNECTIONS).map(send_share)).await.into_iter().collect()
}

/// Sends the only batch of the producer `id`. A failure forgets the `leader`.
async fn send_once(
    connection: &mut Connection,
    leader: &mut Option<IpAddr>,
    id: i64,
) -> Result<(), Error> {
    let broker = match leader.take() {
        Some(broker) => broker,
        None => connection.find_leader(any_broker(), LOADS).await?,
    };
    let mut batch = BatchBuilder::of(Producer { id, epoch: 0, sequence: 0 });
    batch.push(0, None, Some(b"crowd"), [].into_iter());
    let partition_data =
        vec![PartitionProduceData { index: 0, records: Records(vec![batch.finish().into()]) }];
    let topic_data = vec![TopicProduceData { name: LOADS.into(), partition_data }];
    let request = ProduceRequest { acks: -1, timeout_ms: 8_000, topic_data, ..Default::default() };
    check(connection.call(broker, &request).await?.responses[0].partition_responses[0].error_code)?;
    *leader = Some(broker);
    Ok(())
}
