//! The rules that a search can break on purpose, to show that the invariants notice.

/// Declares each mutation once, with the name that the command line takes.
macro_rules! mutations {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// One departure from `docs/PROTOCOL.md`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mutation {
            $($(#[$doc])* $variant,)*
        }

        impl Mutation {
            /// Every mutation, with its name.
            pub const ALL: &[(Mutation, &str)] = &[$((Mutation::$variant, $name),)*];
        }
    };
}

mutations! {
    /// A crash forgets the promise (rule 5).
    VolatilePromise = "volatile-promise",
    /// An owner commits older entries before its marker is on `w` members (rule 10).
    CommitBeforeMarker = "commit-before-marker",
    /// One answer too few seals a set (rule 7).
    SmallSealQuorum = "small-seal-quorum",
    /// Answers are matched by node alone, whatever the storage id (rule 7).
    AnswerByNode = "answer-by-node",
    /// A set changes while the last change has not settled (rule 18).
    OverlappingChanges = "overlapping-changes",
    /// The term of a change seals the new set only (rule 20).
    ChangeSealsNewOnly = "change-seals-new-only",
    /// A later term seals the new set only while a change is open (rule 20).
    ElectionSealsNewOnly = "election-seals-new-only",
    /// A later term seals the old set only while a change is open (rule 20).
    ElectionSealsOldOnly = "election-seals-old-only",
    /// A successor seals the term's own set only (rule 22).
    SuccessorSealsNewOnly = "successor-seals-new-only",
    /// A successor does not seal the term's own set (rule 22).
    SuccessorSealsOldOnly = "successor-seals-old-only",
    /// A successor stands as soon as it misses the owner itself (rule 22).
    StandWithoutPreVote = "stand-without-pre-vote",
    /// A pre-vote asks about the owner that the successor knows, not the member's (rule 22).
    PreVoteOnOwnPromise = "pre-vote-on-own-promise",
    /// A report of an earlier term settles the current change (rule 19).
    LateSettledReport = "late-settled-report",
    /// The first owner after a change counts `w` on the old set (rule 19).
    CountOnOldSet = "count-on-old-set",
    /// An owner counts `w` on the newest set that it has heard of (rule 4).
    CountOnLatestSet = "count-on-latest-set",
    /// A promise is stored without the descriptor of its term (rule 2).
    PromiseWithoutDescriptor = "promise-without-descriptor",
    /// The metadata names another owner without a new term (rule 1).
    SecondOwnerInTerm = "second-owner-in-term",
    /// An owner continues in its epoch after a restart (rule 3).
    ResumeEpoch = "resume-epoch",
    /// An owner's sync counts although it has promised a higher epoch (rule 6).
    CountLateSync = "count-late-sync",
    /// An owner counts itself before its own sync (rule 13).
    CountUnsyncedOwner = "count-unsynced-owner",
    /// A new owner starts from its own log, not from the winning point (rule 9).
    StartFromOwnLog = "start-from-own-log",
    /// A removed replica forgets its promise and keeps its storage id (rule 8).
    RemovedCopyForgets = "removed-copy-forgets",
    /// A follower moves `committed` over entries that it has not matched (rule 14).
    CommitUnmatched = "commit-unmatched",
    /// A duplicate append truncates the entries after it (rule 12).
    CutBehindDuplicate = "cut-behind-duplicate",
    /// The longest log wins an election, whatever its epoch (rule 7).
    CompareEndOnly = "compare-end-only",
    /// The reports of learners count for `w` (rule 13).
    CountLearner = "count-learner",
    /// A seal quorum confirms a linearizable read (rule 25).
    ReadBySealQuorum = "read-by-seal-quorum",
    /// An owner answers a linearizable read before its marker is on `w` members (rule 25).
    ReadBeforeReady = "read-before-ready",
    /// A stale directory keeps its storage id (rule 29).
    RestoreKeepsStorageId = "restore-keeps-storage-id",
    /// The metadata mistakes a clone for the registered incarnation (rule 31).
    CloneSharesIncarnation = "clone-shares-incarnation",
}
