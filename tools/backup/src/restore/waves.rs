//! Divides the streams of a restore into waves, whose streams are created and opened in parallel.
//! The waves depend only on the plan, so every attempt has the same ones. No I/O.

use crate::manifest::SavedStream;

/// The most streams in a wave.
const STREAMS_MAX: usize = 32;
/// The most partitions in a wave of several streams.
const PARTITIONS_MAX: usize = 1_024;

/// Returns the number of each stream's wave. A queue comes in a later wave than its dead-letter
/// stream. The last stream has a wave of its own, because its mark must outlast all others.
pub(super) fn of_all(streams: &[SavedStream]) -> Vec<usize> {
    let mut numbers = Vec::new();
    let mut start = 0;
    for (at, stream) in streams.iter().enumerate() {
        let wave = &streams[start..=at];
        let letters = stream.queue.as_ref().and_then(|queue| queue.dead_letter.as_ref());
        let partitions: usize = wave.iter().map(|member| member.partitions.len()).sum();
        if wave.len() > STREAMS_MAX
            || partitions > PARTITIONS_MAX
            || wave.iter().any(|member| Some(&member.name) == letters)
            || at + 1 == streams.len()
        {
            start = at;
        }
        numbers.push(start);
    }
    numbers
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::state::QueueConfig;

    use super::*;
    use crate::manifest::SavedLog;

    fn stream(name: &str, partitions: usize) -> SavedStream {
        let partitions = vec![SavedLog::default(); partitions];
        SavedStream { name: name.to_owned(), partitions, ..SavedStream::default() }
    }

    #[test]
    fn wave_ends_at_its_limits_before_a_dependent_queue_and_before_the_last_stream() {
        let mut streams = vec![stream("small", 1); STREAMS_MAX + 1];
        let mut config = QueueConfig::default();
        config.dead_letter = Some("letters".to_owned());
        let queue = SavedStream { queue: Some(config), ..stream("queue", 1) };
        streams.extend([stream("large", PARTITIONS_MAX), stream("letters", 1), queue]);
        streams.extend([stream("other", 1), stream("last", 1)]);

        let waves = of_all(&streams);

        let sizes: Vec<_> = waves.chunk_by(usize::eq).map(<[usize]>::len).collect();
        assert_eq!(sizes, [STREAMS_MAX, 1, 1, 1, 2, 1]);
    }
}
