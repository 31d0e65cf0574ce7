//! Runs the target `PALISADE_FUZZ_TARGET` under libFuzzer, or lists the targets. Use
//! `tests/fuzz/run`.
//!
//! It adds the target's seeds to `./corpus`. A panic does not end the run: the shortest input for
//! each place that panics goes to `./findings`.

#![no_main]

use std::cell::RefCell;
use std::panic::PanicHookInfo;
use std::sync::LazyLock;

use libfuzzer_sys::Corpus;
use palisade_fuzz::{TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let Ok(name) = std::env::var("PALISADE_FUZZ_TARGET") else {
        TARGETS.iter().for_each(|target| println!("{}", target.name));
        std::process::exit(0);
    };
    *TARGETS.iter().find(|target| target.name == name).expect("a target has this name")
});

thread_local! {
    /// The running input, until it panics.
    static INPUT: RefCell<Option<Vec<u8>>> = const { RefCell::new(None) };
}

/// This also sees a panic that the engine catches in a task.
fn save_finding(panic: &PanicHookInfo<'_>) {
    let (Some(input), Some(place)) = (INPUT.take(), panic.location()) else { return };
    let path = format!("findings/{}-{}", place.file().replace('/', "-"), place.line());
    if !std::fs::read(&path).is_ok_and(|known| known.len() <= input.len()) {
        eprintln!("{panic}\n{}", std::backtrace::Backtrace::force_capture());
        std::fs::write(path, input).expect("./findings is writable");
    }
}

libfuzzer_sys::fuzz_target!(
    init: {
        for (number, input) in TARGET.corpus().iter().enumerate() {
            std::fs::write(format!("corpus/seed-{number}"), input).expect("./corpus is writable");
        }
        std::panic::set_hook(Box::new(save_finding));
    },
    |input: &[u8]| -> Corpus {
        INPUT.set(Some(input.to_vec()));
        drop(std::panic::catch_unwind(|| (TARGET.run)(input)));
        INPUT.take().map_or(Corpus::Reject, |_| Corpus::Keep)
    }
);

libfuzzer_sys::fuzz_mutator!(|data: &mut [u8], size: usize, size_max: usize, seed: u32| {
    let mut random = fastrand::Rng::with_seed(seed.into());
    if random.bool() {
        return libfuzzer_sys::fuzzer_mutate(data, size, size_max);
    }
    let mut input = data[..size].to_vec();
    (TARGET.mutate)(&mut input, &mut random);
    input.truncate(size_max);
    data[..input.len()].copy_from_slice(&input);
    input.len()
});
