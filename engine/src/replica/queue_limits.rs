//! Decides how many bytes of entries a shard queues for other nodes. No I/O.
//!
//! Queued entries pin the arena. With only a limit for each connection, a few nodes that stop
//! reading would take the memory that appends need.

/// The most that one connection queues. The next constant caps that at a fraction (1/n) of the
/// arena.
const CONNECTION_BYTES_MAX: usize = 8 << 20;
const CONNECTION_ARENA_SHARE: usize = 16;

/// All connections that lag may queue as much as this many full ones.
const FULL_CONNECTIONS_MAX: usize = 2;

/// A connection lags once it has queued this fraction (1/n) of its limit. Below that it takes
/// entries regardless of the others, so that slow nodes do not hold up a healthy one.
const LAGGING_SHARE: usize = 16;

#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueLimits {
    connection_bytes_max: usize,
}

impl QueueLimits {
    pub(crate) fn of(arena_bytes: usize) -> QueueLimits {
        let share = arena_bytes / CONNECTION_ARENA_SHARE;
        QueueLimits { connection_bytes_max: CONNECTION_BYTES_MAX.min(share) }
    }

    /// Returns whether a connection that has queued `own_bytes` takes no more, while all of the
    /// shard's connections have queued `shard_bytes`.
    pub(crate) fn is_full(self, own_bytes: usize, shard_bytes: usize) -> bool {
        let is_lagging = own_bytes >= self.connection_bytes_max / LAGGING_SHARE;
        own_bytes >= self.connection_bytes_max
            || (is_lagging && shard_bytes >= FULL_CONNECTIONS_MAX * self.connection_bytes_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twenty_stalled_nodes_pin_a_fifth_of_the_arena_and_a_healthy_one_goes_on() {
        const ARENA_BYTES: usize = 64 << 20;
        let limits = QueueLimits::of(ARENA_BYTES);
        let mut shard_bytes = 0;

        for _ in 0..20 {
            let mut own_bytes = 0;
            while !limits.is_full(own_bytes, shard_bytes) {
                own_bytes += 4096;
                shard_bytes += 4096;
            }
        }

        assert!(shard_bytes < ARENA_BYTES / 5, "{shard_bytes}");
        assert!(!limits.is_full(64 << 10, shard_bytes));
    }
}
