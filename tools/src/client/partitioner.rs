//! Maps a key to a partition, in Palisade's way or in that of a Kafka client.

use palisade_cli::Partitioner;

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
