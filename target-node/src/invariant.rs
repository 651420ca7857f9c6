//! The Raft invariants that the trace audit and each node's monitor check.

/// Declares [`Invariant`] from rows of variant, name in reports, [`Rule`] and summary.
macro_rules! invariants {
    ($($variant:ident $name:literal $rule:ident $summary:literal)*) => {
        /// A property that every execution of a correct Raft cluster satisfies.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Invariant {
            $(#[doc = $summary] $variant,)*
        }

        impl Invariant {
            /// All invariants, in declaration order.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name under which a violation of this invariant is reported.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns a one-line statement of the invariant.
            #[must_use]
            pub const fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }

            /// Returns the coarser rule under which this invariant is grouped.
            #[must_use]
            pub const fn rule(self) -> Rule {
                match self { $(Self::$variant => Rule::$rule,)* }
            }
        }
    };
}

invariants! {
    ElectionSafety "two_leaders_in_a_term" ElectionSafety
        "Each term has at most one leader."
    ElectedByMajority "led_without_a_majority" ElectionSafety
        "A leader has received votes from a majority in its own term."
    OneVote "two_votes_in_a_term" OneVote
        "A node votes for at most one candidate per term, even across restarts."
    VoteForComplete "voted_for_a_log_behind_its_own" LeaderCompleteness
        "A node votes only for a candidate whose log is at least as up to date as its own."
    Monotonic "term_fell" Monotonic
        "A node's persisted term and applied index never decrease, and it never loses its vote."
    DurableStays "lost_what_was_durable" Monotonic
        "Log entries that a node has persisted survive a restart."
    PersistBeforePromise "promised_before_it_was_durable" PersistBeforePromise
        "A node sends a vote or an acknowledgment only after persisting the vote or the entries."
    KeepAcknowledged "dropped_what_it_acknowledged" PersistBeforePromise
        "A follower does not truncate entries that it has acknowledged in the current term."
    AcknowledgeTheSame "acknowledged_another_log" LogMatching
        "The entries that a follower acknowledges match the leader's log."
    LeaderAppendOnly "leader_cut_its_log" LeaderAppendOnly
        "A leader never truncates its own log."
    LogMatching "logs_do_not_match" LogMatching
        "If two logs contain the same entry, all preceding entries are identical."
    LeaderCompleteness "leader_without_a_committed_entry" LeaderCompleteness
        "A committed entry is in the log of every later leader."
    StateMachineSafety "states_differ" StateMachineSafety
        "All nodes apply the same entries in the same order and reach the same states."
    PersistBeforeApply "applied_before_it_was_durable" StateMachineSafety
        "A node applies only entries that it has persisted."
    CommitOnQuorum "committed_without_a_majority" CommitOnQuorum
        "A leader commits only entries that a majority has persisted."
    CommitOwnTerm "committed_an_earlier_term" CommitOnQuorum
        "A leader commits by counting replicas only for entries from its own term."
    ChangeAfterCommit "changed_the_members_too_early" CommitOnQuorum
        "A leader changes the voters only after it has committed an entry in its term."
    FreshRead "answered_a_read_too_early" StateMachineSafety
        "A linearizable read reflects every entry that was committed before the read began."
    TrueAnswer "answered_for_another_entry" StateMachineSafety
        "A client gets its own entry's result once applied; a definite failure never takes effect."
    AnswerRequests "left_a_request_unanswered" ElectionSafety
        "Candidates, stale leaders and clients get responses; a vote is granted if the rules allow."
    KeepLeader "gave_up_a_leader" ElectionSafety
        "A leader that is in contact with a quorum is not deposed without cause."
    StepDown "did_not_step_down" ElectionSafety
        "A leader steps down if it is removed, or if check-quorum finds that it has no quorum."
    MovesOn "stood_still" ElectionSafety
        "A voter with no leader campaigns; a leader finishes transfers and joint configurations."
    Replicate "stopped_replicating" LogMatching
        "A responsive follower receives the log and the commit index, and its responses count."
    FollowTerms "mistook_the_term" ElectionSafety
        "A node adopts higher terms, follows only its term's leader, and ignores stale messages."
    LeaseEnds "kept_its_lease" StateMachineSafety
        "A leader's lease expires before another node can become the leader."
    ApplyCommitted "stopped_applying" StateMachineSafety
        "A node applies every entry that is committed and that it has persisted."
    ConfigurationOfLog "members_not_from_the_log" CommitOnQuorum
        "A node's active configuration comes from its own log."
    MajoritiesOverlap "changed_too_many_members" CommitOnQuorum
        "Membership changes do not overlap, and each changes one voter or uses joint consensus."
    TermsRise "terms_fall_along_the_log" LogMatching
        "Terms never decrease along a log."
    Complete "incomplete_trace" Complete
        "No record is missing from any node's trace."
}

impl Invariant {
    /// Returns true for a liveness invariant: a violation can stall the cluster, but cannot give a
    /// client an incorrect result.
    #[must_use]
    pub const fn is_liveness(self) -> bool {
        matches!(
            self,
            Self::AnswerRequests
                | Self::KeepLeader
                | Self::StepDown
                | Self::MovesOn
                | Self::Replicate
        )
    }
}

/// A group of [`Invariant`]s, based on the properties in figure 3 of the Raft paper.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Each term has at most one leader.
    ElectionSafety,
    /// A node votes for at most one candidate per term, even across restarts.
    OneVote,
    /// A node's persisted term and applied index never decrease.
    Monotonic,
    /// A node sends a vote or an acknowledgment only after persisting the vote or the entries.
    PersistBeforePromise,
    /// A leader never truncates its own log.
    LeaderAppendOnly,
    /// If two logs contain the same entry, all preceding entries are identical.
    LogMatching,
    /// A committed entry is in the log of every later leader.
    LeaderCompleteness,
    /// All nodes apply the same entries in the same order and reach the same states.
    StateMachineSafety,
    /// A leader commits only entries that a majority has persisted.
    CommitOnQuorum,
    /// No record is missing from any node's trace.
    Complete,
}

impl Rule {
    /// Returns the name under which a violation of this rule is reported.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::ElectionSafety => "two_leaders_in_a_term",
            Self::OneVote => "two_votes_in_a_term",
            Self::Monotonic => "term_fell",
            Self::PersistBeforePromise => "promised_before_it_was_durable",
            Self::LeaderAppendOnly => "leader_cut_its_log",
            Self::LogMatching => "logs_do_not_match",
            Self::LeaderCompleteness => "leader_without_a_committed_entry",
            Self::StateMachineSafety => "states_differ",
            Self::CommitOnQuorum => "committed_without_a_majority",
            Self::Complete => "incomplete_trace",
        }
    }
}
