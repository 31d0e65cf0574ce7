//! Runs the target `PALISADE_FUZZ_TARGET` under libFuzzer, after writing its corpus into the
//! directory `PALISADE_FUZZ_CORPUS`. Without a target, it lists them all. Use `tests/fuzz/run`.

#![no_main]

use std::sync::LazyLock;

use palisade_fuzz::{TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let Ok(name) = std::env::var("PALISADE_FUZZ_TARGET") else {
        TARGETS.iter().for_each(|target| println!("{}", target.name));
        std::process::exit(0);
    };
    *TARGETS.iter().find(|target| target.name == name).expect("a target has this name")
});

libfuzzer_sys::fuzz_target!(
    init: {
        let corpus = TARGET.corpus();
        if let Ok(directory) = std::env::var("PALISADE_FUZZ_CORPUS") {
            for (number, input) in corpus.iter().enumerate() {
                std::fs::write(format!("{directory}/seed-{number}"), input).expect("free space");
            }
        }
    },
    |input: &[u8]| (TARGET.run)(input)
);
