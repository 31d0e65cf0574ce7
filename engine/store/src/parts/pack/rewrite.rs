//! Copies the live batches of neighbouring packs into one new pack.
//!
//! Batches are copied without being checked. They keep their checksums, so a damaged one stays
//! damaged and is never dropped in silence.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::pack::{PackEntry, Run};
use palisade_engine_format::{FormatError, Structure};

use super::reader::{PackReader, RunCursor};
use super::run_parts::narrow;
use super::writer::{NewPack, PackWriter};
use super::{Pacer, Pack};
use crate::parts::device::gate::{ReadPermit, ReadPriority};
use crate::parts::files::error::SharedError;
use crate::parts::table::state::LiveSegments;

/// A merge of several packs, or the removal of one pack's garbage.
pub(crate) struct Rewrite<'a> {
    /// At most 256 packs, in order.
    pub(crate) inputs: &'a [Rc<Pack>],
    pub(crate) live: &'a LiveSegments,
    pub(crate) output: NewPack,
    pub(crate) is_cancelled: &'a dyn Fn() -> bool,
}

pub(crate) enum Rewritten {
    /// The new pack is durable.
    Pack(PackEntry),
    /// The inputs have no live run.
    Nothing,
    Cancelled,
}

/// The live runs of each input, and the order in which to copy them.
#[derive(Default)]
struct Plan {
    runs: Vec<Vec<Run>>,
    /// For each run of the output, its input.
    order: Vec<u8>,
    stretches: usize,
    bytes: u64,
}

impl<'a> Rewrite<'a> {
    /// Leaves no file unless it returns a pack.
    pub(crate) fn run(
        self,
        reader: &'a PackReader,
    ) -> LocalBoxFuture<'a, Result<Rewritten, SharedError>> {
        Box::pin(async move {
            let plan = self.plan(reader).await?;
            if plan.order.is_empty() {
                return Ok(Rewritten::Nothing);
            }
            let io = &reader.io;
            let writer = PackWriter::create(io, &self.output, plan.stretches, plan.bytes).await?;
            let copied = self.copy(reader, &plan, writer).await;
            if !matches!(copied, Ok(Rewritten::Pack(_)))
                && let Err(error) = io.remove(&self.output.path).await
            {
                tracing::warn!(%error, "cannot delete an unfinished pack; the next open will retry");
            }
            copied
        })
    }

    async fn plan(&self, reader: &PackReader) -> Result<Plan, SharedError> {
        let mut plan = Plan::default();
        for pack in self.inputs {
            let mut runs = Vec::new();
            let keep = |run| runs.extend(self.live.needs(pack, &run).then_some(run));
            reader.for_each_run(pack, keep).await?;
            plan.runs.push(runs);
        }
        let head = |input: u8, index: usize| {
            let run = plan.runs[usize::from(input)].get(index)?;
            Some(Reverse((run.segment, run.base_offset, run.next_offset, input, index)))
        };
        let inputs = (0..=u8::MAX).take(self.inputs.len());
        let mut heads: BinaryHeap<_> = inputs.filter_map(|input| head(input, 0)).collect();
        let mut end = None;
        let mut pacer = Pacer::new(reader.io.runtime.as_ref());
        while let Some(Reverse((segment, _, _, input, index))) = heads.pop() {
            let run = &plan.runs[usize::from(input)][index];
            if end > Some((segment, run.base_offset)) {
                let what = Structure::PackIndex;
                let value = run.base_offset.0;
                let source = FormatError::Field { what, field: "order of the runs", value };
                return Err(SharedError::invalid(
                    &self.inputs[usize::from(input)].path,
                    0..0,
                    source,
                ));
            }
            plan.stretches += usize::from(end != Some((segment, run.base_offset)));
            plan.bytes += u64::from(run.bytes);
            plan.order.push(input);
            end = Some((segment, run.next_offset));
            heads.extend(head(input, index + 1));
            pacer.step(1).await;
        }
        Ok(plan)
    }

    /// A lower priority would let busy readers keep a full disk from being freed.
    async fn take_turn(&self, reader: &PackReader) -> Option<ReadPermit> {
        Some(reader.io.gate.as_ref()?.acquire(reader.io.chunk_bytes(), ReadPriority::Demand).await)
    }

    async fn copy(
        &self,
        reader: &PackReader,
        plan: &Plan,
        mut writer: PackWriter<'_>,
    ) -> Result<Rewritten, SharedError> {
        let cursors = plan.runs.iter().map(|runs| (runs.iter(), RunCursor::default()));
        let mut cursors: Vec<_> = cursors.collect();
        let mut pacer = Pacer::new(reader.io.runtime.as_ref());
        let mut turn = self.take_turn(reader).await;
        for input in plan.order.iter().copied().map(usize::from) {
            let pack = &self.inputs[input];
            let (runs, cursor) = &mut cursors[input];
            let run = runs.next().expect("the plan counts every run");
            let batches = cursor.read(reader, pack, run).await?;
            let bytes = batches.len();
            let needed = run.bytes as usize;
            if bytes < needed {
                let source = FormatError::Truncated { what: Structure::Batch, bytes, needed };
                let positions = run.position.0..run.positions().end.0;
                return Err(SharedError::invalid(&pack.path, positions, source));
            }
            let needed = self.live.needed_offsets(pack, run).expect("the plan has only live runs");
            let (run, batches) = narrow(run, batches, &needed);
            writer.push(&run, batches);
            if writer.is_write_due() {
                if (self.is_cancelled)() {
                    return Ok(Rewritten::Cancelled);
                }
                writer.write().await?;
                drop(turn);
                turn = self.take_turn(reader).await;
            }
            pacer.step(1).await;
        }
        drop(turn);
        let is_covered = self.inputs.iter().all(|pack| pack.is_covered());
        Ok(Rewritten::Pack(writer.finish(is_covered).await?))
    }
}
