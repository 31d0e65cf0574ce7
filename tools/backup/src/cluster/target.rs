//! Restores streams to a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::BoxFuture;
use palisade_engine::WallTime;
use palisade_sidecar::admin::{Catalog, CatalogEntry, NodeEntry, RESTORING_LABEL};
use palisade_sidecar::types::{AUTOMATIC_POLICY_LABEL, Duty, Policy, REPLICAS_TARGET_LABEL};
use tokio::time::{Instant, sleep};

use super::new_stream::NewStream;
use super::space::Shares;
use super::{Cluster, dead_letters, replication_of};
use crate::error::Context;
use crate::manifest::{Replication, SavedStream};
use crate::restore::fill::Destination;
use crate::restore::{Mark, SiteClock};
use crate::site::{Existing, Target, check_space};
use crate::{BackupError, LOGS_AT_ONCE, RestoreOptions, Result, run_all};

/// How often a restore asks whether the voters have decided about a silent node.
const SILENCE_POLL: Duration = Duration::from_millis(250);

impl Target for Cluster {
    fn existing<'a>(
        &'a self,
        names: &'a [String],
    ) -> BoxFuture<'a, Result<BTreeMap<String, Existing>>> {
        Box::pin(async move {
            let streams = self.catalog().await?.streams.into_iter();
            let existing = streams.filter(|it| names.binary_search(&it.stream.name).is_ok());
            let describe = |entry: CatalogEntry| {
                let mark = entry.labels.get(RESTORING_LABEL).and_then(|it| Mark::parse(it));
                (entry.stream.name, Existing { mark, stream_id: entry.stream.uuid.as_u128() })
            };
            Ok(existing.map(describe).collect())
        })
    }

    fn fit<'a>(
        &'a self,
        streams: &'a mut Vec<SavedStream>,
        _existing: &'a BTreeMap<String, Existing>,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async move {
            // Afterwards, each node has reported its room.
            let hosts = Hosts::of(self).await?;
            let catalog = self.catalog().await?;
            let entries: BTreeMap<_, _> =
                catalog.streams.iter().map(|it| (&it.stream.name, it)).collect();
            let logs_and_queues = catalog.streams.iter().filter(|it| !it.stores_groups);
            let is_compacted = |it| super::settings_of(it).is_compacted();
            let in_cluster = logs_and_queues.map(|it| (it.stream.name.clone(), is_compacted(it)));
            let mut notes = dead_letters::arrange(streams, in_cluster.collect(), options)?;
            let fits = streams.iter_mut().map(|saved| {
                let entry = entries.get(&saved.name).copied();
                fit_stream(self, saved, entry, options.replicas, &hosts)
            });
            notes.extend(run_all(fits.collect(), LOGS_AT_ONCE).await?.into_iter().flatten());
            // A queue counts with its whole log, which is little more than its unfinished jobs.
            let new = streams.iter().filter(|saved| !entries.contains_key(&saved.name));
            let partitions = Vec::from_iter(new.flat_map(|saved| {
                let replicas = saved.replication().replicas;
                saved.partitions.iter().map(move |log| (log.bytes_from(0), replicas))
            }));
            let needed =
                partitions.iter().map(|(bytes, replicas)| bytes.saturating_mul((*replicas).into()));
            check_space(
                needed.fold(0, u64::saturating_add),
                catalog.free_bytes.unwrap_or(u64::MAX),
            )?;
            let shares = Shares::estimate(partitions, hosts.serving_nodes, &catalog.room_bytes);
            let remedy = "add space, or choose fewer streams or replicas";
            shares.check(&catalog.room_bytes, &catalog.file_systems, remedy)?;
            Ok(notes)
        })
    }

    fn clock(&self) -> BoxFuture<'_, Result<SiteClock>> {
        Box::pin(async move {
            let time_ms = self.catalog().await?.time_ms;
            Ok(SiteClock::showing(WallTime(time_ms.saturating_mul(1000))))
        })
    }

    fn create<'a>(
        &'a self,
        saved: &'a SavedStream,
        mark: Mark,
        existing: Option<Existing>,
    ) -> BoxFuture<'a, Result<Vec<Destination>>> {
        Box::pin(async move {
            let name = &saved.name;
            let stream_id = NewStream::new(self, saved).create(mark, existing).await?;
            let destinations = saved.partitions.iter().map(|log| match saved.queue {
                None => Destination::Log(self.log(name, stream_id, log.index)),
                Some(_) => Destination::Queue {
                    queue: self.partition(name, stream_id, log.index),
                    producer_id: mark.producer_id(),
                },
            });
            Ok(destinations.collect())
        })
    }

    fn check_placement<'a>(
        &'a self,
        streams: Vec<(&'a SavedStream, &'a [Destination])>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let Catalog { room_bytes, file_systems, .. } = self.catalog().await?;
            let bytes = streams.iter().map(|(saved, _)| saved.bytes()).fold(0, u64::saturating_add);
            let bytes_max = bytes.saturating_mul(room_bytes.len() as u64);
            if room_bytes.values().all(|room| bytes_max <= *room) {
                return Ok(());
            }
            let mut lookups = Vec::new();
            for (saved, destinations) in streams {
                lookups.push(lacking_bytes(self, saved, destinations));
            }
            let mut shares = Shares::default();
            for (nodes, bytes) in run_all(lookups, LOGS_AT_ONCE).await?.into_iter().flatten() {
                nodes.iter().for_each(|node| shares.add(node, bytes));
            }
            let remedy = "add space, or move replicas away with `palisade partition replicas`";
            shares.check(&room_bytes, &file_systems, remedy)
        })
    }

    fn remark<'a>(&'a self, saved: &'a SavedStream, mark: Mark) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { NewStream::new(self, saved).set_mark(mark).await })
    }

    fn finish<'a>(
        &'a self,
        saved: &'a SavedStream,
        _destinations: Vec<Destination>,
        has_expired_records: bool,
    ) -> BoxFuture<'a, Result<Option<String>>> {
        Box::pin(async move {
            NewStream::new(self, saved).open(has_expired_records).await?;
            Ok(has_expired_records.then(|| {
                format!(
                    "the limit of age of {} is paused, because it would delete restored records at \
                     once; `palisade recover retention` applies it",
                    saved.name
                )
            }))
        })
    }
}

/// Returns the nodes of each partition of a stream, and the size of the records that it lacks.
async fn lacking_bytes(
    cluster: &Cluster,
    saved: &SavedStream,
    destinations: &[Destination],
) -> Result<Vec<(Vec<String>, u64)>> {
    let name = &saved.name;
    let placed = cluster.admin.partitions(Some(name), cluster.deadline).await;
    let placed = placed.cannot("list the partitions of", name)?;
    let mut nodes =
        BTreeMap::from_iter(placed.into_iter().map(|entry| (entry.index, entry.replicas)));
    let mut lacking = Vec::new();
    for (log, destination) in saved.partitions.iter().zip(destinations) {
        let done = match destination {
            Destination::Log(copy) => copy.bounds().await?.watermarks.committed.0,
            // Jobs get new offsets, so this assumes that the queue has only restored ones.
            Destination::Queue { queue, .. } => {
                let bounds = queue.bounds().await.cannot("read", name)?;
                log.start.saturating_add(bounds.watermarks.committed.0)
            }
        };
        lacking.push((nodes.remove(&log.index).unwrap_or_default(), log.bytes_from(done)));
    }
    Ok(lacking)
}

/// The hosts of the cluster, counted as for a creation.
struct Hosts {
    /// A host that is down or drained counts, so that an outage never lowers an ack quorum.
    count: u8,
    /// The names of the nodes that are down, drained or not admitted.
    absent_nodes: Vec<String>,
    /// The other nodes, each with the number of its replicas.
    serving_nodes: Vec<(String, u32)>,
}

impl Hosts {
    /// The voters take a silent node for live, so this first waits until each is back or has been
    /// declared gone.
    async fn of(cluster: &Cluster) -> Result<Hosts> {
        let Cluster { admin, deadline, .. } = cluster;
        let until = Instant::now() + *deadline;
        while let silent @ [_, ..] = &cluster.catalog().await?.silent_nodes[..] {
            if Instant::now() >= until {
                return Err(BackupError::Refused(format!(
                    "these nodes do not answer, but would get replicas: {}; start them, or run \
                     `palisade node drain` for each",
                    silent.join(", ")
                )));
            }
            sleep(SILENCE_POLL).await;
        }
        let mut nodes = admin.nodes(*deadline).await.cannot("list", "the nodes")?;
        nodes.retain(NodeEntry::is_lasting);
        let hosts = admin.hosts(*deadline).await.cannot("list", "the hosts")?;
        let count = NodeEntry::count_hosts(&nodes, &hosts).try_into().unwrap_or(u8::MAX);
        let serving = nodes.extract_if(.., |node| !node.gone && node.duty == Duty::Serving);
        let serving_nodes = serving.map(|node| (node.name, node.replicas)).collect();
        let absent_nodes = nodes.into_iter().map(|node| node.name).collect();
        Ok(Hosts { count, absent_nodes, serving_nodes })
    }

    /// Gives a stream as many as possible of `replicas_target`. It gains the rest as hosts join, but
    /// would not regain a raised ack quorum.
    fn fit(&self, name: &str, wanted: Replication, replicas_target: u8) -> Result<Replication> {
        let replicas = replicas_target.min(self.count.max(1));
        match wanted.raised_quorum() {
            Some(quorum) if quorum > replicas => Err(BackupError::Refused(format!(
                "{name} was saved with --ack-quorum {quorum}, but this cluster can hold only \
                 {replicas} of its replicas; add hosts, or lower the quorum with `--stream {name} \
                 --replicas {replicas}`"
            ))),
            _ => Ok(wanted.with_replicas(replicas)),
        }
    }
}

/// Labels a stream so that it gets, as hosts join, what `fitted` lacks of `wanted`.
fn keep_targets(saved: &mut SavedStream, wanted: Replication, fitted: Replication) {
    if fitted.replicas < wanted.replicas {
        saved.labels.insert(REPLICAS_TARGET_LABEL.to_owned(), wanted.replicas.to_string());
    }
    if wanted.policy == Policy::SelfElect && fitted.policy != Policy::SelfElect {
        saved.labels.insert(AUTOMATIC_POLICY_LABEL.to_owned(), String::new());
    }
}

/// Gives a stream as many of its replicas as fit onto the `hosts`, and returns how it will
/// differ from the original. `entry` is what an earlier attempt has created.
async fn fit_stream(
    cluster: &Cluster,
    saved: &mut SavedStream,
    entry: Option<&CatalogEntry>,
    replicas: Option<u8>,
    hosts: &Hosts,
) -> Result<Vec<String>> {
    let original = saved.replication;
    let mut wanted = saved.replication();
    if original.is_none() {
        // A standalone engine has named no policy.
        wanted.policy = Policy::SelfElect;
        saved.labels.insert(AUTOMATIC_POLICY_LABEL.to_owned(), String::new());
    }
    if replicas.is_some() {
        saved.labels.remove(REPLICAS_TARGET_LABEL);
    }
    let target = saved.labels.get(REPLICAS_TARGET_LABEL).and_then(|target| target.parse().ok());
    let count = replicas.unwrap_or(wanted.replicas.max(target.unwrap_or(0)));
    let mut fitted = match entry {
        Some(entry) => wanted.with_replicas(replication_of(entry).replicas),
        None => {
            let fitted = match replicas {
                Some(replicas) => wanted.with_replicas(replicas),
                None => hosts.fit(&saved.name, wanted, count)?,
            };
            saved.replication = Some(fitted);
            check_creation(cluster, saved, hosts).await?;
            fitted
        }
    };
    keep_targets(saved, Replication { replicas: count, ..wanted }, fitted);
    if saved.labels.contains_key(AUTOMATIC_POLICY_LABEL) && fitted.policy != Policy::FailClosed {
        fitted.policy = Policy::default_for(fitted.replicas, fitted.ack_quorum);
    }
    saved.replication = Some(fitted);
    let name = &saved.name;
    let mut notes = Vec::new();
    if original != Some(fitted) {
        let Replication { replicas, ack_quorum, policy, .. } = fitted;
        let policy = serde_json::json!(policy);
        let later = if replicas < count {
            format!(", and grows to {count} as hosts join")
        } else {
            String::new()
        };
        notes.push(format!(
            "to fit this cluster, {name} has --replicas {replicas} --ack-quorum {ack_quorum} \
             --policy {policy}{later}"
        ));
    }
    if let Some(minimum) = wanted.min_replicas.filter(|_| fitted.min_replicas.is_none()) {
        notes.push(format!(
            "{name} loses --min-replicas {minimum}, because its replicas differ; `palisade stream \
             set` sets it again"
        ));
    }
    if saved.common_settings().is_none() {
        notes.push(format!(
            "{name} has no retention or compaction, because its partitions had different settings"
        ));
    }
    Ok(notes)
}

async fn check_creation(cluster: &Cluster, saved: &SavedStream, hosts: &Hosts) -> Result<()> {
    let Some(refusal) = NewStream::new(cluster, saved).dry_run().await? else { return Ok(()) };
    let remedy = if refusal.is_for_replicas && !hosts.absent_nodes.is_empty() {
        format!(
            "; these nodes do not serve: {}; for each one that is lost, run `palisade node \
             drain NAME --replicas`",
            hosts.absent_nodes.join(", ")
        )
    } else {
        String::new()
    };
    Err(BackupError::Refused(format!("cannot create {}: {}{remedy}", saved.name, refusal.message)))
}
