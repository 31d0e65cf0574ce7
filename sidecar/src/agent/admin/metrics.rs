//! The node's metrics in `/metrics`.

use palisade_engine::Engine;
use palisade_engine::status::ShardMetrics;
use palisade_sidecar_metadata::wire::session::health::PeerLag;

use super::status::{
    count_partitions, group_commit_bytes, group_commits, status_without_partitions,
};
use crate::admin::{MetricsText, seconds};
use crate::agent::wiring::Components;

pub(crate) fn write(node: &Components, text: &mut MetricsText) {
    let status = status_without_partitions(node);
    let lease = status.lease;
    text.gauge("lease_usable", "1 if the lease is valid", u8::from(lease.is_usable));
    text.gauge("lease_left_seconds", "Remaining time of the lease", seconds(lease.left_ms));
    text.counter("lease_renewals_total", "Confirmed lease renewals", lease.renewals);
    text.counter("node_sessions_total", "Sessions opened with a voter", status.sessions);
    let help = "Session attempts that were delayed by backoff";
    let held_back = node.session.backoffs();
    text.counter("sessions_held_back_total", help, held_back);
    text.counter("pushes_dropped_total", "Stale pushes that were dropped", status.pushes_dropped);
    let counts = count_partitions(node);
    text.gauge("partitions_owned", "Partitions that this node owns", counts.owned);
    text.gauge("partitions_kept", "Partitions on disk that are not granted", counts.selected);
    text.gauge("partitions_stopped", "Partitions stopped by a device error", counts.stopped);
    let help = "Partitions that reject appends because the disk is full";
    text.gauge("partitions_disk_full", help, counts.disk_full);
    let help = "Owned partitions that reach too few replicas to acknowledge";
    text.gauge("partitions_cut_off", help, counts.cut_off);
    let help = "Segments with records that cannot be read";
    text.gauge("segments_damaged", help, counts.damaged_segments);
    text.gauge(
        "files_set_aside",
        "Files that the engine could not use at open",
        status.set_aside.len(),
    );
    text.gauge("copies_missing", "Replicas whose files are missing", status.missing.len());
    let load = node.load.latest();
    text.gauge("connections", "Open client connections", load.connections);
    text.gauge("connections_max", "Limit on client connections", load.connections_max);
    text.ports(node.health.ports());
    let help = "Client requests that reached another shard than their partition's";
    text.counter("requests_forwarded_total", help, node.connections.forwarded());
    text.gauge("stored_bytes", "Bytes of segments on disk", load.stored_bytes);
    text.gauge("disk_size_bytes", "Size of the data directory's file system", load.disk_bytes);
    text.gauge("disk_free_bytes", "Free space on that file system", load.disk_free_bytes);
    let read = node.connections.read_bytes();
    text.counter("read_bytes_total", "Bytes of batches sent to clients", read);
    let shards = node.context.engine().map(Engine::metrics).unwrap_or_default().shards;
    of_shards(&shards, text);
    let refused =
        shards.iter().map(|it| it.disk_full).sum::<u64>() + node.load.queue_reserve.refusals();
    text.counter("appends_disk_full_total", "Appends rejected for lack of disk space", refused);
    let waiting = shards.iter().map(|shard| shard.too_many_producers).sum::<u64>();
    let help = "Appends of new producers rejected because a partition remembers too many";
    text.counter("appends_too_many_producers_total", help, waiting);
    of_packs(&shards, text);
    of_health(node, text);
}

/// Writes the metrics for the clock, the disk and each follower's lag.
fn of_health(node: &Components, text: &mut MetricsText) {
    let report = node.health.report();
    text.clock_offset(node.health.clock_ahead_ms());
    let help = "1 if other clocks have confirmed this node's time, so that retention uses it";
    text.gauge("clock_confirmed", help, u8::from(node.health.is_clock_confirmed()));
    let stalled = seconds(report.disk_stalled_ms.unwrap_or(0));
    text.gauge("disk_stalled_seconds", "How long the disk has been stalled", stalled);
    let help = "Files with records that were dropped after an accepted loss";
    text.gauge("kept_record_files", help, node.health.kept_files());
    let held_back = node.health.held_back();
    let help = "Owned partitions whose readers wait for an open transaction";
    text.gauge("partitions_held_back", help, held_back.partitions());
    let help = "Consumer groups whose new consumers wait for an open transaction";
    text.gauge("groups_held_back", help, held_back.groups());
    let help = "The longest time for which one transaction has held back such a partition or group";
    text.gauge("held_back_seconds", help, held_back.longest().as_secs());
    drop(held_back);
    let by_peer = |of: fn(&PeerLag) -> String| {
        report.lagging.iter().map(move |peer| (node.peers.name_of(peer.node), of(peer)))
    };
    let help = "Replicas of partitions owned here that are not in sync, by their node";
    text.gauges("replicas_behind", help, "node", by_peer(|peer| peer.replicas.to_string()));
    let help = "Records that those replicas lack";
    text.gauges("replica_lag_records", help, "node", by_peer(|peer| peer.lag_records.to_string()));
    let help = "The longest lag among those replicas";
    text.gauges("replica_lag_seconds", help, "node", by_peer(|peer| seconds(peer.lag_ms)));
}

/// Reads one counter of a shard.
type Counter = fn(&ShardMetrics) -> u64;

/// Writes the shards' metrics: the sum for counts, and the maximum for latencies.
fn of_shards(shards: &[ShardMetrics], text: &mut MetricsText) {
    let sum = |of: fn(&ShardMetrics) -> u64| shards.iter().map(of).sum::<u64>();
    let counters: [(&str, &str, Counter); 17] = [
        ("append_batches_total", "Batches assigned an offset", |s| s.appends),
        ("append_records_total", "Records assigned an offset", |s| s.records),
        ("append_bytes_total", "Bytes of batches assigned an offset", |s| s.append_bytes),
        ("appends_acknowledged_total", "Appends acknowledged", |s| s.acknowledged),
        ("appends_withheld_total", "Acknowledgements the gate withheld", |s| s.withheld),
        ("appends_busy_total", "Appends rejected by backpressure", |s| s.busy),
        ("appends_refused_total", "Appends rejected for another reason", |s| s.refused),
        ("groups_total", "Group commits written", group_commits),
        ("group_bytes_total", "Bytes of group commits written", group_commit_bytes),
        ("tail_reads_total", "Reads answered from memory", |s| s.tail_reads),
        ("cold_reads_total", "Reads that went to the disk", |s| s.cold_reads),
        ("segments_found_damaged_total", "Segments found to be damaged", |s| s.damaged_segments),
        ("segments_repaired_total", "Damaged segments repaired", |s| s.repaired_segments),
        ("records_repaired_total", "Records repaired from other replicas", |s| s.repaired_records),
        ("scrubbed_bytes_total", "Bytes read by scrubbing", |s| s.scrubbed_bytes),
        ("segments_shortened_total", "Segments shortened to free disk space", |s| {
            s.shortened_segments
        }),
        ("segments_allocated_total", "Segments allocated without zero-fill", |s| {
            s.allocated_segments
        }),
    ];
    for (name, help, of) in counters {
        text.counter(name, help, sum(of));
    }
    let waiting = sum(|shard| shard.appends_in_flight);
    text.gauge("appends_in_flight", "Appends not acknowledged yet", waiting);
    let preallocated = sum(ShardMetrics::preallocated_bytes);
    text.gauge("preallocated_bytes", "Allocated bytes that hold no records yet", preallocated);
    let recycled = sum(|shard| shard.recycled_bytes);
    text.gauge("recycled_bytes", "Bytes in recycled segment files", recycled);
    let slowest = shards.iter().map(|shard| shard.turn_latency).max().unwrap_or_default();
    let help = "Latest no-op latency of the slowest ring";
    text.gauge("ring_latency_seconds", help, slowest.as_secs_f64());
}

fn of_packs(shards: &[ShardMetrics], text: &mut MetricsText) {
    let sum = |of: fn(&ShardMetrics) -> u64| shards.iter().map(of).sum::<u64>();
    text.gauge("packs", "Files that slow partitions share", sum(|shard| shard.packs));
    text.gauge("pack_bytes", "Bytes in packs, including garbage", sum(|shard| shard.pack_bytes));
    let help = "Garbage in packs that is freed when space is short";
    text.gauge("pack_reclaimable_bytes", help, sum(|shard| shard.reclaimable_bytes));
    let help = "Bytes that merges and garbage collection have copied";
    text.counter("pack_rewritten_bytes_total", help, sum(|shard| shard.rewritten_bytes));
    let help = "Bytes of medium batches that were written once";
    text.counter("pack_in_place_bytes_total", help, sum(|shard| shard.in_place_bytes));
    let help = "Partitions that moved from the packs to segment files";
    text.counter("pack_promotions_total", help, sum(|shard| shard.promotions));
}
