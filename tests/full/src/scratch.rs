//! A stream that is grown, trimmed, deleted and created again, and whose limit comes and goes.
//!
//! One task changes, writes and reads it, and so knows which records must still be there.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_sidecar::admin::{AdminAnswer, AdminChange, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{
    BatchingOptions, BatchingProducer, ClientError, DataClient, DataError, ProducerClient, Record,
};
use palisade_sidecar::types::Policy;
use palisade_testkit::{Check, Cluster};
use palisade_workload::pace::Pace;
use palisade_workload::target::ADMIN_DEADLINE;
use uuid::Uuid;

use crate::operator::insist;
use crate::{deletions, node};

pub(crate) const STREAM: &str = "scratch";
const SEGMENT_BYTES: u64 = 64 << 10;
const RECORD_BYTES: usize = 8 << 10;

pub(crate) struct Scratch<'a> {
    cluster: &'a Cluster,
    pace: Pace,
    client: DataClient,
    /// The id of the stream, while it exists.
    id: Option<u128>,
    /// The ids of the earlier streams, whose deletion has succeeded.
    deleted: Vec<u128>,
    partitions: u32,
    is_limited: bool,
    /// The first byte of each record that must be readable, by partition and offset.
    kept: BTreeMap<(u32, u64), u8>,
}

impl Scratch<'_> {
    pub(crate) fn new(cluster: &Cluster, pace: Pace) -> Scratch<'_> {
        let client = node::new_client(cluster);
        let kept = BTreeMap::new();
        let deleted = Vec::new();
        Scratch { cluster, pace, client, id: None, deleted, partitions: 1, is_limited: false, kept }
    }

    /// Works until it is dropped.
    pub(crate) async fn run(&mut self) {
        loop {
            match fastrand::u8(..24) {
                _ if self.id.is_none() => self.create().await,
                0 => self.delete().await,
                1 if self.partitions < 3 => self.grow().await,
                2 => self.set_limited(true).await,
                3..12 if self.is_limited => self.set_limited(false).await,
                12 => self.trim().await,
                // Errors are expected during a fault. The last check finds a record that is gone.
                _ => drop(self.append().await),
            }
            for id in &self.deleted {
                deletions::check_not_served(self.cluster, STREAM, *id).await;
            }
            self.pace.wait().await;
        }
    }

    /// Reads every record that must be there.
    pub(crate) async fn check(&self) -> Result<(), ClientError> {
        for (&(partition, offset), &byte) in &self.kept {
            let found = match self.client.read(STREAM, partition, offset, 1, Duration::ZERO).await {
                Ok(read) => {
                    let mut records = read.batches.iter().flat_map(|batch| batch.records());
                    match records.find(|(at, _)| *at == offset) {
                        Some((_, record)) if record == [byte; RECORD_BYTES] => continue,
                        Some(_) => "another record is there".to_owned(),
                        None => return Err(DataError::BeyondEnd { committed: offset }.into()),
                    }
                }
                Err(ClientError::Data(error @ DataError::BelowLogStart { .. })) => {
                    error.to_string()
                }
                Err(error) => return Err(error),
            };
            let text =
                format!("{STREAM}/{partition} has no limit, but lost offset {offset}: {found}");
            self.cluster.fail(Check::Safety, text);
            break;
        }
        Ok(())
    }

    async fn append(&mut self) -> Result<(), ClientError> {
        // A node that has missed the deletion may still serve the previous stream of this name.
        if !self.client.owners(STREAM).await.is_ok_and(|found| Some(found.stream) == self.id) {
            self.client = node::new_client(self.cluster);
            return Ok(());
        }
        let partition = fastrand::u32(..self.partitions);
        let producer = ProducerClient::new(self.client.clone(), STREAM, partition);
        let mut options = BatchingOptions::default();
        options.batch_bytes = RECORD_BYTES;
        let mut producer = BatchingProducer::new(producer, options)?;
        let mut sent = Vec::new();
        for byte in (0..fastrand::u8(1..=4)).map(|_| fastrand::u8(..)) {
            sent.push((byte, producer.send(&Record::new(&[byte; RECORD_BYTES])).await?));
        }
        for (byte, delivery) in sent {
            let offset = delivery.offset().await?;
            if !self.is_limited && self.kept.insert((partition, offset), byte).is_some() {
                let text = format!("{STREAM}/{partition} has acknowledged offset {offset} twice");
                self.cluster.fail(Check::Safety, text);
            }
        }
        producer.close().await
    }

    async fn create(&mut self) {
        (self.partitions, self.is_limited) = (1, fastrand::bool());
        let request = CreateStreamRequest {
            name: STREAM.to_owned(),
            replicas: 3,
            policy: Some(Policy::SelfElect),
            segment_bytes: SEGMENT_BYTES,
            retention_bytes: Some(self.is_limited.into()),
            ..Default::default()
        };
        if let Some(AdminAnswer::Admitted { stream, .. }) =
            insist(self.cluster, &self.pace, AdminChange::CreateStream(request)).await
        {
            self.id = stream.map(|id| id.as_u128());
        }
    }

    async fn delete(&mut self) {
        let delete = AdminChange::DeleteStream { name: STREAM.to_owned(), expected_version: None };
        if self.give_up_records(delete).await {
            self.deleted.extend(self.id.take());
        }
    }

    async fn grow(&mut self) {
        let name = STREAM.to_owned();
        let partitions = self.partitions + 1;
        let grow = AdminChange::GrowStream { name, partitions, expected_version: None };
        self.partitions += u32::from(insist(self.cluster, &self.pace, grow).await.is_some());
    }

    /// Asks any node to trim up to a known record. Only the owner does it.
    async fn trim(&mut self) {
        let (Some(id), Some(&(index, before))) = (self.id, fastrand::choice(self.kept.keys()))
        else {
            return;
        };
        let Some(asked) = fastrand::choice(node::all(self.cluster)) else { return };
        // The task may be dropped while the outcome is unknown.
        self.kept.retain(|&(partition, offset), _| partition != index || offset >= before);
        let admin = AdminClient::new(vec![format!("http://{}", asked.admin_address())]);
        let trimmed = admin.trim(Uuid::from_u128(id), index, before, ADMIN_DEADLINE).await;
        self.cluster.note(format!("{asked} trims {STREAM}/{index} to {before}: {trimmed:?}"));
        if trimmed.is_ok_and(|start| start != before) {
            self.cluster.fail(Check::Safety, format!("the trim of {STREAM}/{index} has missed"));
        }
    }

    async fn set_limited(&mut self, is_limited: bool) {
        let change = AdminChange::AlterStream {
            name: STREAM.to_owned(),
            expected_version: None,
            policy: None,
            segment_bytes: None,
            retention_bytes: Some(is_limited.into()),
            retention_ms: None,
        };
        if self.give_up_records(change).await {
            self.is_limited = is_limited;
        }
    }

    /// Makes a change after which the records need not stay. Returns whether it was admitted.
    async fn give_up_records(&mut self, change: AdminChange) -> bool {
        if self.check().await.is_err() {
            return false;
        }
        // The task may be dropped while the outcome is unknown.
        let kept = std::mem::take(&mut self.kept);
        let is_admitted = insist(self.cluster, &self.pace, change).await.is_some();
        if !is_admitted {
            self.kept = kept;
        }
        is_admitted
    }
}
