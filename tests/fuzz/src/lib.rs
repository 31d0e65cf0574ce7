//! The fuzz targets. Each takes any bytes, and panics on a finding.
//!
//! `tests/fuzz/run` drives them with libFuzzer. `cargo test` replays their seeds and `corpus/`, and
//! mutates both from a fixed seed.

mod directory;
mod edits;
mod parsers;
mod seeds;

use std::path::Path;

use directory::Part;
use palisade_sidecar::fuzzing as sidecar;

/// One fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    /// Returns valid inputs to start from.
    seeds: fn() -> Vec<Vec<u8>>,
    /// How many mutated inputs `cargo test` runs.
    pub mutations: usize,
}

const fn parser(name: &'static str, run: fn(&[u8]), seeds: fn() -> Vec<Vec<u8>>) -> Target {
    Target { name, run, seeds, mutations: 3_000 }
}

const fn recovery(name: &'static str, run: fn(&[u8])) -> Target {
    Target { name, run, seeds: edits::seeds, mutations: 40 }
}

pub const TARGETS: [Target; 15] = [
    parser("batches", parsers::batch, seeds::batches),
    parser("structures", parsers::structure, seeds::structures),
    parser("replica_frames", palisade_engine::fuzzing::replica_frame, seeds::replica_frames),
    parser("data_frames", sidecar::data_frame, seeds::wire_frames),
    parser("session_frames", sidecar::session_frame, seeds::wire_frames),
    parser("voter_frames", sidecar::voter_frame, seeds::voter_frames),
    parser("commands", parsers::command, seeds::log_entries),
    parser("snapshots", parsers::snapshot, seeds::snapshots),
    parser("kafka_requests", parsers::kafka_request, seeds::kafka_requests),
    parser("kafka_batches", parsers::kafka_batch, seeds::kafka_batches),
    recovery("segments", |input| directory::recover(Part::Segments, input)),
    recovery("journals", |input| directory::recover(Part::Journals, input)),
    recovery("packs", |input| directory::recover(Part::Packs, input)),
    recovery("tables", |input| directory::recover(Part::Tables, input)),
    recovery("directory", |input| directory::recover(Part::Everything, input)),
];

impl Target {
    /// Returns the seeds, and the inputs in `corpus/NAME`, which have found faults before.
    #[must_use]
    pub fn corpus(&self) -> Vec<Vec<u8>> {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(self.name);
        let found = directory.exists().then(|| seeds::files(&directory, ""));
        (self.seeds)().into_iter().chain(found.into_iter().flatten()).collect()
    }
}

#[cfg(test)]
mod tests {
    use palisade_tests::FailureContext;

    use super::*;

    fn mutate(input: &mut Vec<u8>, random: &mut fastrand::Rng) {
        for _ in 0..random.usize(1..4) {
            let at = random.usize(..=input.len().min(2_000));
            match (random.u8(..8), input.get_mut(at)) {
                (0, _) => input.truncate(at),
                (1, _) | (_, None) => input.insert(at, random.u8(..)),
                (2 | 3, Some(byte)) => *byte = [0, 1, 0x7f, 0x80, 0xff][random.usize(..5)],
                (_, Some(byte)) => *byte ^= 1 << random.u8(..8),
            }
        }
    }

    #[test]
    fn corpus_and_its_mutations_find_no_fault() {
        for target in TARGETS {
            let (corpus, mut random) = (target.corpus(), fastrand::Rng::with_seed(1));
            assert!(!corpus.is_empty(), "{}", target.name);
            let mutated = corpus.iter().cycle().take(target.mutations).cloned().map(|mut input| {
                mutate(&mut input, &mut random);
                input
            });

            for input in corpus.iter().cloned().chain(mutated) {
                let _name = FailureContext::new(format!("{}: {input:02x?}", target.name));
                (target.run)(&input);
            }
        }
    }
}
