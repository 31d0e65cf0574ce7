//! The groups of one coordinator. It stores each change before it responds.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::Partition;
use palisade_engine::keyed::StateError;

use super::GroupName;
use super::group::{Group, Outcome, Summary};
use super::record::Record;
use super::store::Store;
use super::usage::{Retention, Usage};
use crate::cluster::Cluster;
use crate::lists::each;

/// The most groups that have members, or had some lately.
const GROUPS_MAX: usize = 20_000;
/// The most other groups whose last use is recorded. The offsets of further ones do not expire.
const DORMANT_MAX: usize = 100_000;

pub(super) struct GroupTable<'a> {
    cluster: &'a Cluster,
    store: Store,
    groups: BTreeMap<GroupName, Group>,
    /// The groups that have only offsets.
    dormant: BTreeMap<GroupName, Usage>,
}

impl<'a> GroupTable<'a> {
    pub(super) async fn open(
        cluster: &'a Cluster,
        partition: Partition,
    ) -> Result<GroupTable<'a>, StateError> {
        let store = Store::open(partition).await?;
        let mut table =
            GroupTable { cluster, store, groups: BTreeMap::new(), dormant: BTreeMap::new() };
        table.load(String::new()).await.map(|()| table)
    }

    async fn load(&mut self, prefix: String) -> Result<(), StateError> {
        for (name, records) in self.store.load(prefix).await? {
            self.insert(name, self.restore(records));
        }
        Ok(())
    }

    fn restore(&self, records: Vec<Record>) -> Group {
        Group::restore(records, &self.cluster.config, self.cluster.now())
    }

    fn insert(&mut self, name: GroupName, group: Group) {
        if group.exists() {
            self.groups.insert(name, group);
        } else if let Some(usage) = group.usage() {
            self.dormant.insert(name, usage.clone());
        }
    }

    fn retention(&self) -> Option<Retention> {
        self.cluster.config.offsets_retention.map(Retention)
    }

    pub(super) fn has_timeouts(&self) -> bool {
        !self.groups.is_empty()
    }

    pub(super) fn list(&self) -> Vec<(String, Summary)> {
        let dormant = self.dormant.iter().map(|(name, usage)| {
            (name, Summary::dormant(&usage.protocol_type, usage.topics.clone()))
        });
        let recent = self.groups.iter().map(|(name, group)| (name, group.summary()));
        each(recent.chain(dormant), |(name, summary)| (name.id(), summary))
    }

    /// Returns the groups whose expiry has a step to take.
    pub(super) fn due(&self) -> Vec<(GroupName, Usage)> {
        let (Some(retention), wall) = (self.retention(), self.cluster.wall()) else {
            return Vec::new();
        };
        let recent = self.groups.iter().filter_map(|(name, group)| Some((name, group.usage()?)));
        let due = recent.chain(&self.dormant).filter(|(_, usage)| usage.is_due(retention, wall));
        each(due, |(name, usage)| (name.clone(), usage.clone()))
    }

    pub(super) async fn call(
        &mut self,
        name: GroupName,
        work: impl FnOnce(&mut Group, Duration),
    ) -> Result<(), StateError> {
        let mut group = match self.groups.remove(&name) {
            Some(group) => group,
            None if self.groups.len() >= GROUPS_MAX => {
                tracing::warn!(
                    ?name,
                    "the coordinator refuses a group: it has {GROUPS_MAX} already"
                );
                return Ok(());
            }
            None => {
                let usage = self.dormant.remove(&name);
                self.restore(vec![Record::Usage(usage)])
            }
        };
        let now = self.cluster.now();
        group.tick(now);
        work(&mut group, now);
        if group.usage().is_some() || self.dormant.len() < DORMANT_MAX {
            group.note_use(self.retention(), self.cluster.wall());
        }
        let outcome = group.take_outcome();
        self.finish(name, group, outcome).await
    }

    pub(super) async fn tick(&mut self) -> Result<(), StateError> {
        let now = self.cluster.now();
        let mut changed = Vec::new();
        for (name, group) in &mut self.groups {
            group.tick(now);
            let outcome = group.take_outcome();
            if !outcome.records.is_empty() || !outcome.responses.is_empty() {
                changed.push((name.clone(), outcome));
            }
        }
        for (name, outcome) in changed {
            let group = self.groups.remove(&name).expect("it was just visited");
            self.finish(name, group, outcome).await?;
        }
        Ok(())
    }

    async fn finish(
        &mut self,
        name: GroupName,
        group: Group,
        mut outcome: Outcome,
    ) -> Result<(), StateError> {
        let stored = match outcome.records.is_empty() {
            true if outcome.must_confirm => self.store.confirm().await,
            true => Ok(()),
            false => self.store.write(&name, &outcome.records).await,
        };
        if let Err(error @ (StateError::TooLarge { .. } | StateError::Full { .. })) = stored {
            tracing::warn!(?name, %error, "cannot store a group");
            for record in &mut outcome.records {
                match record {
                    // A successor would give this member's partitions to another, so the call
                    // fails.
                    Record::Consumer(_, Some(_)) => {
                        return self.load(format!("/{}/", name.as_str())).await;
                    }
                    // Without these, a failover only causes a rebalance, and the offsets stay.
                    Record::Classic(stored) => *stored = None,
                    Record::Usage(stored) => *stored = None,
                    _ => {}
                }
            }
            self.store.write(&name, &outcome.records).await?;
        } else {
            stored?;
        }
        if outcome.has_rebalanced {
            self.cluster.metrics.count_rebalance(group.summary().protocol);
        }
        outcome.responses.into_iter().for_each(|respond| respond());
        self.insert(name, group);
        Ok(())
    }
}
