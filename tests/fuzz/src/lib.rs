//! The fuzz targets. Each takes any bytes, and panics on a finding.
//!
//! `tests/fuzz/run` drives them with libFuzzer. `cargo test` replays their seeds and `corpus/`, and
//! mutates both from a fixed seed.

mod directory;
mod logins;
mod parsers;
mod seeds;
mod state;

use std::path::Path;

use directory::{Part, edits};
use palisade_sidecar::fuzzing as sidecar;

/// One fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    /// Returns valid inputs to start from.
    seeds: fn() -> Vec<Vec<u8>>,
    /// Changes an input in a way that suits its format. libFuzzer adds its own mutations.
    pub mutate: fn(&mut Vec<u8>, &mut fastrand::Rng),
    /// How many mutated inputs `cargo test` runs.
    pub mutations: usize,
}

const fn parser(name: &'static str, run: fn(&[u8]), seeds: fn() -> Vec<Vec<u8>>) -> Target {
    Target { name, run, seeds, mutate: mutate_bytes, mutations: 3_000 }
}

const fn recovery(name: &'static str, run: fn(&[u8])) -> Target {
    Target { name, run, seeds: edits::seeds, mutate: edits::mutate, mutations: 200 }
}

pub const TARGETS: [Target; 21] = [
    parser("batches", parsers::batch, seeds::batches),
    parser("structures", parsers::structure, seeds::structures),
    parser("row_tails", parsers::row_tail, seeds::row_tails),
    parser("replica_frames", palisade_engine::fuzzing::replica_frame, seeds::replica_frames),
    parser("data_frames", sidecar::data_frame, seeds::wire_frames),
    parser("session_frames", sidecar::session_frame, seeds::wire_frames),
    parser("voter_frames", sidecar::voter_frame, seeds::voter_frames),
    parser("commands", parsers::command, seeds::log_entries),
    parser("snapshots", parsers::snapshot, seeds::snapshots),
    parser("kafka_requests", parsers::kafka_request, seeds::kafka_requests),
    parser("kafka_batches", parsers::kafka_batch, seeds::kafka_batches),
    parser("logins", logins::login, logins::seeds),
    parser("member_files", parsers::member_file, seeds::member_files),
    Target { mutations: 500, ..parser("state_entries", state::entry, state::seeds) },
    recovery("segments", |input| directory::recover(Part::Segments, input)),
    recovery("journals", |input| directory::recover(Part::Journals, input)),
    recovery("packs", |input| directory::recover(Part::Packs, input)),
    recovery("tables", |input| directory::recover(Part::Tables, input)),
    Target {
        mutations: 50,
        ..recovery("bulk_files", |input| directory::recover(Part::BulkFiles, input))
    },
    Target { mutations: 100, ..recovery("transactions", directory::transactions::recover) },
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

fn mutate_bytes(input: &mut Vec<u8>, random: &mut fastrand::Rng) {
    for _ in 0..random.usize(1..4) {
        let at = random.usize(..=input.len());
        match (random.u8(..10), input.get_mut(at)) {
            (0, _) => input.truncate(at),
            (1, _) | (_, None) => input.insert(at, random.u8(..)),
            // The largest integer, as a varint or in eight bytes.
            (4, _) => drop(input.splice(at..=at, [0xff; 9].into_iter().chain([1]))),
            (5, _) => input[at..].iter_mut().take(8).for_each(|byte| *byte = 0xff),
            (2 | 3, Some(byte)) => *byte = [0, 1, 0x7f, 0x80, 0xff][random.usize(..5)],
            (_, Some(byte)) => *byte ^= 1 << random.u8(..8),
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_tests::FailureContext;

    use super::*;

    #[test]
    fn corpus_and_its_mutations_find_no_fault() {
        for target in TARGETS {
            let corpus = target.corpus();
            let mut random = fastrand::Rng::with_seed(1);
            assert!(!corpus.is_empty(), "{}", target.name);
            let mutated = corpus.iter().cycle().take(target.mutations).cloned().map(|mut input| {
                (target.mutate)(&mut input, &mut random);
                input
            });

            for input in corpus.iter().cloned().chain(mutated) {
                let _name = FailureContext::new(format!("{}: {input:02x?}", target.name));
                (target.run)(&input);
            }
        }
    }
}
