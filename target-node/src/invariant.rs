//! What must always hold in Raft: what the audit of traces and the monitor in each node check.

/// Declares the list: one line an invariant, with its name in a report, and the rule of figure 3
/// of the Raft paper that it serves.
macro_rules! invariants {
    ($($variant:ident $name:literal $rule:ident $summary:literal)*) => {
        /// One invariant.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Invariant {
            $(#[doc = $summary] $variant,)*
        }

        impl Invariant {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Its name in a report.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// What holds, in a line.
            #[must_use]
            pub const fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }

            /// The rule that it serves.
            #[must_use]
            pub const fn rule(self) -> Rule {
                match self { $(Self::$variant => Rule::$rule,)* }
            }
        }
    };
}

invariants! {
    ElectionSafety "two_leaders_in_a_term" ElectionSafety
        "At most one node leads in a term."
    ElectedByMajority "led_without_a_majority" ElectionSafety
        "Who leads has the votes of a majority in that very term."
    OneVote "two_votes_in_a_term" OneVote
        "A node votes for one candidate in a term, across its lives."
    VoteForComplete "voted_for_a_log_behind_its_own" LeaderCompleteness
        "Who gets a vote has a log that is at least as up to date as the voter's."
    Monotonic "term_fell" Monotonic
        "Neither the term on a node's disk, nor its vote in it, nor what it applied is forgotten."
    DurableStays "lost_what_was_durable" Monotonic
        "What a node's disk has of its log is there in its next life."
    PersistBeforePromise "promised_before_it_was_durable" PersistBeforePromise
        "A vote or an acknowledgement leaves only when the disk has what it says."
    KeepAcknowledged "dropped_what_it_acknowledged" PersistBeforePromise
        "What a follower acknowledged stays in its log for as long as that term lasts."
    AcknowledgeTheSame "acknowledged_another_log" LogMatching
        "What a follower acknowledges is what the leader has there."
    LeaderAppendOnly "leader_cut_its_log" LeaderAppendOnly
        "A leader does not cut its own log."
    LogMatching "logs_do_not_match" LogMatching
        "Two logs with the same entry have the same before it."
    LeaderCompleteness "leader_without_a_committed_entry" LeaderCompleteness
        "What was committed is in the log of every later leader."
    StateMachineSafety "states_differ" StateMachineSafety
        "All nodes apply the same entries, in order, and have the same state after each."
    PersistBeforeApply "applied_before_it_was_durable" StateMachineSafety
        "What a node applies is on its own disk."
    CommitOnQuorum "committed_without_a_majority" CommitOnQuorum
        "What a leader commits is on the disks of a majority."
    CommitOwnTerm "committed_an_earlier_term" CommitOnQuorum
        "A leader commits by counting only entries of its own term."
    ChangeAfterCommit "changed_the_members_too_early" CommitOnQuorum
        "A leader changes who votes only once an entry of its own term is committed."
    FreshRead "answered_a_read_too_early" StateMachineSafety
        "A linearizable read shows all that was committed anywhere before it was asked."
    TrueAnswer "answered_for_another_entry" StateMachineSafety
        "Clients are told of their own entries once applied; what is said never to be, never is."
    AnswerRequests "left_a_request_unanswered" ElectionSafety
        "Candidates, deposed leaders and clients get their answers; a free vote is granted."
    KeepLeader "gave_up_a_leader" ElectionSafety
        "A leader that is heard and still needed is not given up."
    StepDown "did_not_step_down" ElectionSafety
        "A leader steps down when it is removed, or checks its quorum and has none."
    MovesOn "stood_still" ElectionSafety
        "A voter without a leader campaigns; a leader ends its transfers and joint configurations."
    Replicate "stopped_replicating" LogMatching
        "A follower that answers gets the log and the commit index, and its answers count."
    FollowTerms "mistook_the_term" ElectionSafety
        "A node enters a later term, follows only its leader, and heeds nothing of an earlier one."
    LeaseEnds "kept_its_lease" StateMachineSafety
        "A lease ends before another node can lead."
    ApplyCommitted "stopped_applying" StateMachineSafety
        "What is committed and on a node's disk is applied there."
    ConfigurationOfLog "members_not_from_the_log" CommitOnQuorum
        "The configuration in effect on a node is one that its log has."
    MajoritiesOverlap "changed_too_many_members" CommitOnQuorum
        "Voters change one at a time or through a joint configuration, one change after another."
    TermsRise "terms_fall_along_the_log" LogMatching
        "No entry has an earlier term than the one before it."
    Complete "incomplete_trace" Complete
        "Every node writes every line."
}

impl Invariant {
    /// Whether a cluster that breaks it may stand still, but tells no client anything wrong.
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

/// The rules of figure 3 of the Raft paper, by which [`Invariant`]s are grouped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// At most one leader in a term.
    ElectionSafety,
    /// A node votes for one candidate in a term, across its lives.
    OneVote,
    /// Neither the term on a node's disk nor what it applied falls.
    Monotonic,
    /// A vote or an acknowledgement leaves only when the disk has what it says.
    PersistBeforePromise,
    /// A leader does not cut its own log.
    LeaderAppendOnly,
    /// Two logs with the same entry have the same before it.
    LogMatching,
    /// What was committed is in the log of every later leader.
    LeaderCompleteness,
    /// All nodes apply the same entries, in order, and have the same state after each.
    StateMachineSafety,
    /// What a leader commits is on the disks of a majority.
    CommitOnQuorum,
    /// Every node writes every line.
    Complete,
}

impl Rule {
    /// Its name in a report.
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
