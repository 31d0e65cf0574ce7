//! What a node adds to `/metrics`.

use palisade_engine::engine::{Engine, ShardMetrics};

use super::status::node_status;
use crate::admin::{MetricsText, seconds};
use crate::agent::wiring::Components;
use crate::wire::session::health::PeerLag;

pub(crate) fn write(node: &Components, text: &mut MetricsText) {
    let status = node_status(node);
    let lease = status.lease;
    text.gauge("lease_usable", "1: the lease may be used", u8::from(lease.is_usable));
    text.gauge("lease_left_seconds", "What is left of the lease", seconds(lease.left_ms));
    text.counter("lease_renewals_total", "Renewals confirmed", lease.renewals);
    text.counter("node_sessions_total", "Sessions with a voter", status.sessions);
    let help = "Attempts at a session that were put off, to leave voters in need alone";
    let held_back = node.session.backoffs();
    text.counter("sessions_held_back_total", help, held_back);
    text.counter("pushes_dropped_total", "Pushes that came too late", status.pushes_dropped);
    let count = |is: fn(&crate::status::node::NodePartition) -> bool| {
        status.partitions.iter().filter(|partition| is(partition)).count()
    };
    text.gauge("partitions_owned", "Partitions this run owns", count(|p| p.epoch.is_some()));
    let kept = count(|partition| !partition.is_granted);
    text.gauge("partitions_kept", "Partitions on disk that are not granted", kept);
    let stopped = count(|partition| partition.stopped.is_some());
    text.gauge("partitions_stopped", "Partitions stopped by a device error", stopped);
    let full = count(|partition| partition.is_disk_full);
    text.gauge("partitions_disk_full", "Partitions that refuse appends for lack of room", full);
    let help = "Partitions owned here that reach too few copies to acknowledge";
    text.gauge("partitions_cut_off", help, count(|partition| partition.is_cut_off));
    let damaged = status.partitions.iter().map(|partition| partition.damaged_segments).sum::<u64>();
    text.gauge("segments_damaged", "Segments with records that cannot be read", damaged);
    text.gauge("files_set_aside", "Files not understood at open", status.set_aside.len());
    text.gauge("copies_missing", "Copies that were here and are gone", status.missing.len());
    let load = node.load.latest();
    text.gauge("connections", "Connections of clients", load.connections);
    text.gauge("connections_max", "How many are taken", load.connections_max);
    let given_way = node.connections.evicted();
    let help = "Connections that asked for nothing, closed because others came";
    text.counter("connections_given_way_total", help, given_way);
    let refused = node.connections.refused();
    text.counter("connections_refused_total", "Connections without a place", refused);
    text.gauge("stored_bytes", "Bytes of segments on disk", load.stored_bytes);
    text.gauge("disk_size_bytes", "The file system below the data directory", load.disk_bytes);
    text.gauge("disk_free_bytes", "What is free of it", load.disk_free_bytes);
    let read = node.connections.read_bytes();
    text.counter("read_bytes_total", "Bytes of batches sent to clients", read);
    let shards = node.context.engine().map(Engine::metrics).unwrap_or_default().shards;
    of_shards(&shards, text);
    of_health(node, text);
}

/// The clock, the disk, and the lag of each node that follows this one.
fn of_health(node: &Components, text: &mut MetricsText) {
    let report = node.health.report();
    text.clock_offset(node.health.clock_ahead_ms());
    let help = "1: other clocks have confirmed this node's time, and records expire by it";
    text.gauge("clock_confirmed", help, u8::from(node.health.clock().is_wall_trusted()));
    let stalled = seconds(report.disk_stalled_ms.unwrap_or(0));
    text.gauge("disk_stalled_seconds", "For how long the disk has not answered", stalled);
    let help = "Files with records that were dropped after an accepted loss";
    text.gauge("kept_record_files", help, node.health.kept_files());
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

/// Sums over the shards; the slowest one for times.
fn of_shards(shards: &[ShardMetrics], text: &mut MetricsText) {
    let sum = |of: fn(&ShardMetrics) -> u64| shards.iter().map(of).sum::<u64>();
    let counters: [(&str, &str, Counter); 18] = [
        ("append_batches_total", "Batches given an offset", |s| s.appends),
        ("append_records_total", "Records given an offset", |s| s.records),
        ("append_bytes_total", "Bytes of batches given an offset", |s| s.append_bytes),
        ("appends_acknowledged_total", "Appends acknowledged", |s| s.acknowledged),
        ("appends_withheld_total", "Acknowledgements the gate withheld", |s| s.withheld),
        ("appends_busy_total", "Appends refused at a limit", |s| s.busy),
        ("appends_refused_total", "Appends refused for another reason", |s| s.refused),
        ("appends_disk_full_total", "Appends refused for lack of room", |s| s.disk_full),
        ("groups_total", "Groups written", |s| s.groups),
        ("group_bytes_total", "Bytes of groups written", |s| s.group_bytes),
        ("tail_reads_total", "Reads answered from memory", |s| s.tail_reads),
        ("cold_reads_total", "Reads that went to the disk", |s| s.cold_reads),
        ("segments_found_damaged_total", "Segments found to be damaged", |s| s.damaged_segments),
        ("segments_repaired_total", "Damaged segments mended", |s| s.repaired_segments),
        ("records_repaired_total", "Records other copies had for them", |s| s.repaired_records),
        ("scrubbed_bytes_total", "Bytes read to find damage", |s| s.scrubbed_bytes),
        ("segments_shortened_total", "Segments shortened for lack of room", |s| {
            s.shortened_segments
        }),
        ("segments_allocated_total", "Segments made without zeros", |s| s.allocated_segments),
    ];
    for (name, help, of) in counters {
        text.counter(name, help, sum(of));
    }
    let damaged = sum(|shard| shard.damaged_segments);
    text.former_counter("segments_damaged_total", "segments_found_damaged_total", damaged);
    let waiting = sum(|shard| shard.appends_in_flight);
    text.gauge("appends_in_flight", "Appends not acknowledged yet", waiting);
    let preallocated = sum(ShardMetrics::preallocated_bytes);
    text.gauge("preallocated_bytes", "Bytes taken that hold no record yet", preallocated);
    let recycled = sum(|shard| shard.recycled_bytes);
    text.gauge("recycled_bytes", "Bytes of removed segments' files", recycled);
    let slowest = shards.iter().map(|shard| shard.turn_latency).max().unwrap_or_default();
    let help = "How long a no-op took through the slowest ring, last time";
    text.gauge("ring_latency_seconds", help, slowest.as_secs_f64());
}
