//! The actions on consumer groups, whose model is a map of positions. A method returns `None` if
//! the disk is full.

use std::collections::BTreeMap;

use bytes::Bytes;
use fastrand::Rng;
use palisade_engine::groups::{GroupError, Groups};
use palisade_engine::{Engine, Offset};
use palisade_tests::world::name;

use super::context::Context;
use super::plan::one_of;
use super::possible::Possible;

/// The committed offset of each group and partition.
type Offsets = BTreeMap<(String, u32), Offset>;

pub(super) struct Positions {
    random: Rng,
    model: Possible<Offsets>,
    generation_last: u64,
    groups: Option<Groups>,
}

impl Positions {
    pub(super) fn new(random: Rng) -> Positions {
        Positions {
            random,
            model: Possible::only(Offsets::new()),
            generation_last: 0,
            groups: None,
        }
    }

    pub(super) fn detach(&mut self) {
        self.groups = None;
    }

    /// Compares all positions with the model, joins a group, and changes one position.
    pub(super) async fn act(&mut self, cx: &Context, engine: &Engine) -> Option<()> {
        if self.groups.as_ref().is_none_or(Groups::is_closed) {
            cx.budget.add_change();
            let partition = cx.accept(engine.open_partition(&name("groups/0")).await)?;
            self.groups = cx.accept(Groups::open(partition).await);
        }
        let groups = self.groups.clone()?;
        let all = cx.accept(groups.positions(None, None, 100).await)?.into_iter();
        let mut next: Offsets =
            all.filter_map(|it| Some(((it.group, it.partition), it.offset?))).collect();
        self.model.observe(next.clone());

        let group = one_of(&mut self.random, &["a", "ab"]);
        let partition = self.random.u32(..3);
        let key = (group.to_owned(), partition);
        let offset = Offset(self.random.u64(..1000));
        cx.budget.add_append(4096);
        let joined = cx.accept(groups.join(group, vec![partition]).await)?;
        assert_eq!(joined.offsets, [next.get(&key).copied()]);
        let earlier = std::mem::replace(&mut self.generation_last, joined.generation);
        assert!(earlier < joined.generation, "generation {earlier} was used again");
        match groups.commit(group, earlier, vec![(partition, offset)]).await {
            Err(GroupError::Fenced { .. }) => {}
            answer => assert_eq!(cx.accept(answer), None, "a fenced consumer has committed"),
        }

        let kind = self.random.u8(..8);
        next.insert(key, offset);
        next.retain(|(name, _), _| kind != 0 || name != group);
        cx.trace(format_args!("groups/0 writes {next:?}"));
        self.model.allow(next.clone());
        cx.accept(match kind {
            0 => groups.delete(group).await,
            1 => groups.reset(group, vec![(partition, offset)]).await,
            2 => groups.store(group, vec![(partition, Some((offset, Bytes::new())))]).await,
            _ => groups.commit(group, joined.generation, vec![(partition, offset)]).await,
        })?;
        self.model.observe(next);
        Some(())
    }
}
