//! For each rule of compaction, a script that passes with the rule and breaks safety without it.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use palisade_engine::compaction::TOMBSTONE_HEADER;
use palisade_engine::{AppendOptions, RecordBatch};
use palisade_engine_format::rules::{CompactionRule, Rules};
use palisade_sidecar::NodeConfig;
use palisade_sidecar::client::Record;
use palisade_sidecar::types::Policy;
use palisade_testkit::{Check, Cluster, Fault, Member, Report, Simulation};
use tokio::time::{sleep, timeout};

use super::STREAM;
use super::scripted_stream::{ROUNDS, ScriptedStream};
use crate::{kafka, node};

/// Every script begins with this key at offset 0.
const KEY: &[u8] = b"k";

/// A script fixes the faults but not the timing, and under some timings a mutation does no harm.
const SEEDS_TRIED: u64 = 3;

/// Runs each rule's script with and without the rule. An error describes a mutation that was not
/// caught, or a script that fails anyway.
pub fn mutate_compaction(seed: u64) -> impl Iterator<Item = Result<(), String>> {
    CompactionRule::ALL.iter().map(move |&rule| {
        let mut missed = String::new();
        for seed in (0..SEEDS_TRIED).map(|later| seed.wrapping_add(later)) {
            let describe = |what, Report { violations, events, .. }| {
                format!("{what} {rule:?}, seed {seed}: {violations:?} after {events:#?}")
            };
            let enabled = run(rule, Rules::default(), seed);
            if !enabled.violations.is_empty() {
                return Err(describe("with", enabled));
            }
            let disabled = run(rule, rule.disabled(), seed);
            if disabled.violations.iter().any(|it| it.check == Check::Safety) {
                return Ok(());
            }
            missed = describe("without", disabled);
        }
        Err(missed)
    })
}

fn run(rule: CompactionRule, rules: Rules, seed: u64) -> Report {
    // A directory with a damaged pack opens only with its own number of shards.
    let shards = 1 + usize::from(seed.is_multiple_of(2));
    Simulation::new(
        move |config| node::run(NodeConfig { shards, ..config }, rules),
        kafka::LogClient::default,
    )
    .stream(kafka::TOPIC, Policy::SelfElect)
    .script(async move |cluster| {
        let (mut stream, [owner, follower, last]) = ScriptedStream::create(cluster).await?;
        stream.write(Record::new(b"1").with_key(KEY)).await?;
        Ok(Script { cluster, stream, owner, follower, last }.run(rule).await?)
    })
    .run_seed(seed)
}

struct Script<'a> {
    cluster: &'a Cluster,
    stream: ScriptedStream<'a>,
    owner: Member,
    follower: Member,
    /// The other follower, which most scripts leave behind.
    last: Member,
}

impl Script<'_> {
    async fn run(mut self, rule: CompactionRule) -> anyhow::Result<()> {
        match rule {
            CompactionRule::OnlyCommittedReplaces => self.truncate_an_overwrite().await?,
            CompactionRule::TombstonesWait => self.delete_without_a_member().await?,
            CompactionRule::MarksAdopted => self.restore_after_a_purge().await?,
            CompactionRule::CatchUpChecked => {
                self.cluster.back_up(self.last);
                self.restore_after_a_purge().await?;
            }
            CompactionRule::RepairChecked => self.damage_a_purged_tombstone().await?,
            CompactionRule::OwnHorizonChecked => self.lose_an_overwrite().await?,
            CompactionRule::OwnersHorizonChecked => self.elect_during_a_catch_up().await?,
            _ => bail!("{rule:?} has no script"),
        }
        self.cluster.heal_all();
        self.stream.write(Record::new(b"1").with_key(b"z")).await?;
        for node in [self.last, self.follower, self.owner] {
            self.stream.check(node).await?;
        }
        Ok(())
    }

    async fn kill(&self, nodes: &[Member]) {
        for node in nodes {
            self.cluster.inject(Fault::Kill, *node).await;
        }
    }

    async fn truncate_an_overwrite(&mut self) -> anyhow::Result<()> {
        self.stream.set_passes(true).await?;
        self.kill(&[self.follower, self.last]).await;
        let mut batch = RecordBatch::builder();
        batch.push_record(&Record::new(b"2").with_key(KEY))?;
        let owner = node::replica(self.owner, STREAM).context("the owner is down")?;
        let appended =
            timeout(Duration::from_secs(1), owner.append(batch.finish(), AppendOptions::default()))
                .await;
        ensure!(owner.watermarks().log_end.0 == 2, "the owner has no overwrite: {appended:?}");
        drop(owner);
        sleep(ROUNDS).await;
        self.kill(&[self.owner]).await;
        self.cluster.heal(self.follower);
        self.cluster.heal(self.last);
        self.cluster.wait_until_served(ROUNDS).await.map_err(anyhow::Error::from_boxed)?;
        self.stream.write(Record::new(b"1").with_key(b"a")).await
    }

    /// Without the tombstone, the member would have to drop records that it has acknowledged.
    async fn delete_without_a_member(&mut self) -> anyhow::Result<()> {
        self.kill(&[self.last]).await;
        self.stream.write(Record::tombstone(KEY)).await?;
        self.stream.compact().await?;
        if self.stream.check(self.owner).await? > 1 {
            self.cluster
                .fail(Check::Safety, format!("a tombstone has not waited for {}", self.last));
        }
        Ok(())
    }

    /// The node gets an empty disk unless it has a backup.
    async fn restore_after_a_purge(&mut self) -> anyhow::Result<()> {
        self.stream.write(Record::tombstone(KEY)).await?;
        self.purge_and_restore().await?;
        self.stream.check(self.last).await.map(drop)
    }

    async fn purge_and_restore(&self) -> anyhow::Result<()> {
        self.stream.compact().await?;
        ensure!(self.stream.check(self.owner).await? > 1, "the tombstone was not purged");
        self.cluster.inject(Fault::Restore, self.last).await;
        Ok(())
    }

    async fn damage_a_purged_tombstone(&mut self) -> anyhow::Result<()> {
        self.stream.write(Record::tombstone(KEY)).await?;
        self.stream.write(Record::new(b"1").with_key(b"a")).await?;
        // After a clean stop, recovery does not take the damage for the end of the log.
        node::stop(self.last);
        sleep(Duration::from_secs(5)).await;
        ensure!(
            self.cluster.corrupt(self.last, TOMBSTONE_HEADER.as_bytes()) > 0,
            "the tombstone is not on the disk"
        );
        self.cluster.back_up(self.last);
        self.stream.check(self.last).await?;
        self.purge_and_restore().await
    }

    async fn lose_an_overwrite(&mut self) -> anyhow::Result<()> {
        self.kill(&[self.last]).await;
        self.stream.write(Record::new(b"2").with_key(KEY)).await?;
        self.stream.compact().await?;
        self.continue_from_last().await
    }

    /// The winner has the first value and a gap, where the follower still has a tombstone.
    async fn elect_during_a_catch_up(&mut self) -> anyhow::Result<()> {
        self.kill(&[self.last]).await;
        self.stream.write(Record::tombstone(KEY)).await?;
        for key in 0..32 {
            self.stream.write(Record::new(&vec![1; 256 << 10]).with_key(&[key])).await?;
        }
        self.stream.write(Record::new(b"2").with_key(KEY)).await?;
        self.kill(&[self.follower]).await;
        self.stream.compact().await?;
        self.cluster.inject(Fault::SlowLinks, self.owner).await;
        self.cluster.heal(self.last);
        timeout(ROUNDS, async {
            while node::replica(self.last, STREAM).is_none_or(|it| it.watermarks().durable.0 < 2) {
                sleep(Duration::from_millis(1)).await;
            }
        })
        .await?;
        self.cluster.cut(self.owner, self.last);
        self.kill(&[self.last]).await;
        self.continue_from_last().await
    }

    async fn continue_from_last(&mut self) -> anyhow::Result<()> {
        self.kill(&[self.owner, self.follower]).await;
        self.cluster.heal(self.last);
        self.stream.accept_loss(self.last).await?;
        self.cluster.heal_all();
        self.stream.set_replicas(&[self.last, self.follower, self.owner]).await
    }
}
