//! The actions on keyed state, whose model is a map. A method returns `None` if the disk is full.

use std::collections::BTreeMap;

use bytes::Bytes;
use fastrand::Rng;
use palisade_engine::Engine;
use palisade_engine::keyed::{KeyedState, StateBatch, StateError, VALUE_BYTES_MAX};
use palisade_tests::world::name;

use super::batches::noise;
use super::context::Context;
use super::costs::{Live, at_most};
use super::plan::one_of;
use super::possible::Possible;

const NAME: &str = "state/0";
const KEYS: u8 = 6;

/// The length and the checksum of each key's value.
type Summary = BTreeMap<Bytes, (usize, u32)>;

pub(super) struct Keyed {
    random: Rng,
    value_bytes_max: usize,
    model: Possible<Summary>,
    state: Option<KeyedState>,
}

impl Keyed {
    pub(super) fn new(mut random: Rng) -> Keyed {
        let value_bytes_max = one_of(&mut random, &[10, 2000, VALUE_BYTES_MAX]);
        Keyed { random, value_bytes_max, model: Possible::only(Summary::new()), state: None }
    }

    pub(super) fn detach(&mut self) {
        self.state = None;
    }

    /// Opens the state if necessary, and compares all of it with the model.
    async fn check(&mut self, cx: &Context, engine: &Engine) -> Option<(KeyedState, Summary)> {
        if self.state.as_ref().is_none_or(KeyedState::is_closed) {
            cx.budget.add_change();
            let partition = cx.accept(engine.open_partition(&name(NAME)).await)?;
            self.state = cx.accept(KeyedState::open(partition).await);
        }
        let state = self.state.clone()?;
        let pairs = cx.accept(state.scan("").await)?;
        let found: Summary = pairs.into_iter().map(|(key, it)| (key, summarize(&it))).collect();
        self.model.observe(found.clone());
        Some((state, found))
    }

    /// Writes a batch under a condition, which is sometimes false.
    pub(super) async fn act(&mut self, cx: &Context, engine: &Engine) -> Option<()> {
        let (state, mut next) = self.check(cx, engine).await?;
        let key = self.draw_key();
        let value = cx.accept(state.get(&key).await)?;
        assert_eq!(value.as_deref().map(summarize), next.get(&key).copied());
        if self.random.u8(..8) == 0 {
            match state.compare_and_set(&key, Some(b"never stored"), None).await {
                Err(StateError::Mismatch { found, .. }) => assert!(found == value),
                answer => assert_eq!(cx.accept(answer), None, "a false condition held"),
            }
        }
        let mut batch = StateBatch::new().expect(&key, value.as_deref());
        for _ in 0..self.random.usize(1..4) {
            let key = self.draw_key();
            let bytes = self.random.usize(..=self.value_bytes_max);
            cx.budget.add_append(2 * bytes);
            if self.random.u8(..4) == 0 {
                next.remove(&key);
                batch = batch.delete(key);
            } else {
                let value = noise(&mut self.random, bytes);
                next.insert(key.clone(), summarize(&value));
                batch = batch.put(key, value);
            }
        }
        cx.trace(format_args!("{NAME} writes {next:?}"));
        self.model.allow(next.clone());
        cx.accept(state.write(batch).await)?;
        self.model.observe(next);
        if self.random.u8(..16) == 0 {
            self.detach();
            state.close().await;
        }
        Some(())
    }

    /// Checks that the log holds little more than one snapshot and the changes up to the next.
    pub(super) async fn audit(&mut self, cx: &Context, engine: &Engine) {
        self.check(cx, engine).await.expect("the disk has space");
        let live = Live::of(&engine.find(&name(NAME)).expect("it is open")).await;
        let snapshot_bytes = u64::from(KEYS) * self.value_bytes_max as u64;
        at_most("the log of keyed state holds", live.bytes, 2 * snapshot_bytes + (768 << 10));
    }

    fn draw_key(&mut self) -> Bytes {
        vec![b'k', b'0' + self.random.u8(..KEYS)].into()
    }
}

fn summarize(value: &[u8]) -> (usize, u32) {
    (value.len(), crc32fast::hash(value))
}
