//! The safety rules that a test can disable, to prove that its checkers detect the resulting
//! violation (`PROTOCOL.md`, section 11).

/// A safety rule of the protocol. Section 11 of `PROTOCOL.md` lists what breaks without each
/// rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Rule {
    /// A promise is durable before it is answered.
    PromiseDurable,
    /// Nothing is committed before the epoch's marker is durable on `w`.
    MarkerFirst,
    /// A set is sealed by `|R| - w + 1` answers.
    SealQuorum,
    /// A replica counts only under the storage id in the set.
    StorageMatched,
    /// An epoch is not resumed after a restart.
    NeverResumed,
    /// Writes that an owner syncs after it has promised a higher epoch do not count towards a
    /// commit.
    LateWritesIgnored,
    /// A new owner starts from exactly the point that the seal selected.
    StartsFromWinner,
    /// A follower commits no further than it has matched in this epoch.
    CommittedOnlyMatched,
    /// A log is truncated only at the first conflicting entry.
    CutAtDifference,
    /// Logs are compared by epoch first, not by length.
    EpochBeforeLength,
    /// Learners do not count for `w`.
    LearnersIgnored,
    /// A linearizable read is confirmed by `w` members.
    FreshReadAsksQuorum,
}

impl Rule {
    /// All rules.
    pub const ALL: [Rule; 12] = [
        Rule::PromiseDurable,
        Rule::MarkerFirst,
        Rule::SealQuorum,
        Rule::StorageMatched,
        Rule::NeverResumed,
        Rule::LateWritesIgnored,
        Rule::StartsFromWinner,
        Rule::CommittedOnlyMatched,
        Rule::CutAtDifference,
        Rule::EpochBeforeLength,
        Rule::LearnersIgnored,
        Rule::FreshReadAsksQuorum,
    ];
}

/// A rule that keeps packed records from being lost. Source: `docs/STORAGE.md#shared-storage`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum StorageRule {
    /// A durable row names a segment before any pack has its batches.
    SegmentNamedFirst,
    /// A pack counts as covered only once the rows that include it are durable.
    RowsSavedBeforeCover,
    /// A pack is deleted only after a commit has removed it from the table.
    CommitBeforeDelete,
    /// A pack whose index cannot be read is never deleted.
    UnreadablePackKept,
    /// A bulk file stays in its journal until a durable frame has released its frames.
    BulkFileKept,
}

impl StorageRule {
    /// All rules.
    pub const ALL: &[StorageRule] = &[
        StorageRule::SegmentNamedFirst,
        StorageRule::RowsSavedBeforeCover,
        StorageRule::CommitBeforeDelete,
        StorageRule::UnreadablePackKept,
        StorageRule::BulkFileKept,
    ];
}

/// A rule that keeps deleted keys from returning. Source: `docs/PROTOCOL.md#compaction`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CompactionRule {
    /// Only a committed record replaces another.
    OnlyCommittedReplaces,
    /// A tombstone stays until every replica has cleaned past it.
    TombstonesWait,
    /// A follower adopts the marks of the batches that it takes.
    MarksAdopted,
    /// A follower that may have missed a tombstone copies the whole log.
    CatchUpChecked,
    /// A repair that may miss a tombstone also copies the segments before the damage.
    RepairChecked,
    /// After an unclean election, a replica does not truncate below its horizon.
    OwnHorizonChecked,
    /// After an unclean election, a replica keeps no log that ends within the owner's horizon.
    OwnersHorizonChecked,
}

impl CompactionRule {
    /// All rules.
    pub const ALL: &[CompactionRule] = &[
        CompactionRule::OnlyCommittedReplaces,
        CompactionRule::TombstonesWait,
        CompactionRule::MarksAdopted,
        CompactionRule::CatchUpChecked,
        CompactionRule::RepairChecked,
        CompactionRule::OwnHorizonChecked,
        CompactionRule::OwnersHorizonChecked,
    ];

    /// Returns all rules except this one.
    #[must_use]
    pub fn disabled(self) -> Rules {
        Rules { disabled_compaction_rule: Some(self), ..Rules::default() }
    }

    /// Returns whether `rules` enforces this rule.
    #[must_use]
    pub fn is_in(self, rules: Rules) -> bool {
        rules.disabled_compaction_rule != Some(self)
    }
}

/// The rules that an engine enforces. Only tests disable one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    disabled: Option<Rule>,
    disabled_storage_rule: Option<StorageRule>,
    disabled_compaction_rule: Option<CompactionRule>,
    packs_few_partitions: bool,
}

impl Rules {
    /// Returns all rules except `rule`.
    #[must_use]
    pub fn without(rule: Rule) -> Rules {
        Rules { disabled: Some(rule), ..Rules::default() }
    }

    /// Returns all rules except the storage rule `rule`.
    #[must_use]
    pub fn without_storage_rule(rule: StorageRule) -> Rules {
        Rules { disabled_storage_rule: Some(rule), ..Rules::default() }
    }

    /// Makes a shard pack its partitions however few it has, so that a small test covers packs.
    #[doc(hidden)]
    #[must_use]
    pub fn packing_few_partitions(self) -> Rules {
        Rules { packs_few_partitions: true, ..self }
    }

    #[doc(hidden)]
    pub fn packs_few_partitions(self) -> bool {
        self.packs_few_partitions
    }

    /// Returns whether the storage rule `rule` is enforced.
    #[must_use]
    pub fn keeps_storage_rule(self, rule: StorageRule) -> bool {
        self.disabled_storage_rule != Some(rule)
    }

    /// Returns whether `rule` is enforced.
    #[must_use]
    pub fn keeps(self, rule: Rule) -> bool {
        self.disabled != Some(rule)
    }
}
