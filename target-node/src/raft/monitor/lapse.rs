//! The rules that one node can break alone, and the words for each.

use std::fmt;

use crate::invariant::Invariant;
use crate::raft::{Index, NodeId, Term};

/// A broken rule. Its kind says which of the numbers mean something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lapse {
    pub(crate) kind: LapseKind,
    pub(crate) peer: NodeId,
    pub(crate) term: Term,
    pub(crate) index: Index,
}

impl fmt::Display for Lapse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self.kind.words().replace("PEER", &self.peer.to_string());
        let words = words.replace("TERM", &self.term.to_string());
        f.write_str(&words.replace("INDEX", &self.index.to_string()))
    }
}

/// Declares the list: of each kind its name in a trace, the invariant it breaks, and its words.
macro_rules! lapses {
    ($($variant:ident $name:literal $invariant:ident $words:literal)*) => {
        /// What a node did, or failed to do.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum LapseKind {
            $(#[doc = $words] $variant,)*
        }

        impl LapseKind {
            pub(crate) const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            pub(crate) fn named(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }

            pub(crate) const fn invariant(self) -> Invariant {
                match self { $(Self::$variant => Invariant::$invariant,)* }
            }

            const fn words(self) -> &'static str {
                match self { $(Self::$variant => $words,)* }
            }
        }
    };
}

lapses! {
    AcknowledgedUncompared "acknowledged_uncompared" AcknowledgeTheSame
        "acknowledges up to INDEX in term TERM, further than node PEER has compared"
    AnswerIgnored "answer_ignored" Replicate
        "leads term TERM, and does not go by what node PEER answers about INDEX"
    CampaignUncalledFor "campaign_uncalled_for" KeepLeader
        "campaigns in term TERM before its time, without a won pre-vote, or without a vote"
    ChangesOverlap "changes_overlap" MajoritiesOverlap
        "changes the members in term TERM before the change at INDEX is committed"
    ClientForgotten "client_forgotten" AnswerRequests
        "never answers the client of entry INDEX, and is in term TERM by now"
    CommitBehind "commit_behind" Replicate
        "knows in term TERM that INDEX is committed, and holds or tells a lower commit index"
    CommittedUnacknowledged "committed_unacknowledged" CommitOnQuorum
        "commits INDEX, which is no entry of term TERM that a majority has acknowledged"
    CommittedUncompared "committed_uncompared" StateMachineSafety
        "commits up to INDEX in term TERM, further than node PEER has compared"
    ConfigurationNotInLog "configuration_not_in_log" ConfigurationOfLog
        "goes by a configuration at INDEX in term TERM that is not the one of its log"
    Disrupted "disrupted" KeepLeader
        "lets node PEER, which only asks or has no reason to campaign, move it to term TERM"
    FollowerNeglected "follower_neglected" Replicate
        "leads term TERM, and leaves node PEER without heartbeats or without what it lacks"
    LeaseAfterTransfer "lease_after_transfer" LeaseEnds
        "keeps its lease in term TERM, and asks node PEER to take over"
    LeaseOutlived "lease_outlived" LeaseEnds
        "holds a lease in term TERM that ends later than another node may lead"
    LedAlone "led_alone" StepDown
        "leads term TERM on, two election timeouts after it last heard a majority"
    LedAsOutsider "led_as_outsider" StepDown
        "leads term TERM on, although entry INDEX, which removes it, is applied"
    LeftEarly "left_early" KeepLeader
        "steps down in term TERM before entry INDEX, which removes it, is committed"
    MatchUnacknowledged "match_unacknowledged" CommitOnQuorum
        "counts INDEX for node PEER, which has not acknowledged so much in term TERM"
    Miscounted "miscounted" MovesOn
        "gives up an election in term TERM that is open, or waits in one that is won"
    NoCampaign "no_campaign" MovesOn
        "does not campaign in term TERM, although its time is up or its leader asks it to"
    NoOwnEntry "no_own_entry" MovesOn
        "begins to lead term TERM without an entry of that term"
    NotApplied "not_applied" ApplyCommitted
        "does not apply entry INDEX, which is committed and on its disk, in term TERM"
    NotDurableYet "not_durable_yet" PersistBeforePromise
        "relies in term TERM on a batch that is not durable yet"
    NotWritten "not_written" PersistBeforePromise
        "has a vote, a snapshot or a log up to INDEX in term TERM that it does not write so"
    ReadForgotten "read_forgotten" AnswerRequests
        "neither answers a read in term TERM, with INDEX applied, nor asks its leader about it"
    ReadUnproven "read_unproven" FreshRead
        "lets node PEER read at INDEX in term TERM, with no proof that this is new enough"
    SentOtherLog "sent_other_log" LogMatching
        "tells node PEER something about INDEX in term TERM that its own log does not bear out"
    SnapshotDiffers "snapshot_differs" StateMachineSafety
        "keeps a snapshot at INDEX in term TERM that is not what its log or its leader says"
    StaleHeeded "stale_heeded" FollowTerms
        "heeds in term TERM what node PEER said in an earlier one"
    StaysJoint "stays_joint" MovesOn
        "leads term TERM, and does not leave the joint configuration at INDEX, which is applied"
    SteppedDown "stepped_down" KeepLeader
        "steps down in term TERM, although a majority answers"
    TermIgnored "term_ignored" FollowTerms
        "goes on in term TERM as before, although node PEER tells of a later one"
    TransferEndless "transfer_endless" MovesOn
        "takes no writes in term TERM, an election timeout after it began to hand over to node PEER"
    TransferUnready "transfer_unready" KeepLeader
        "hands term TERM over to node PEER, which need not have entry INDEX"
    Unanswered "unanswered" AnswerRequests
        "does not answer a request of node PEER in term TERM"
    VoteRefused "vote_refused" AnswerRequests
        "refuses node PEER its vote in term TERM, with no leader to keep and no better log"
    VoteTakenBack "vote_taken_back" Monotonic
        "forgets a term or a vote, and is in term TERM"
    VoteUndeserved "vote_undeserved" VoteForComplete
        "says yes to node PEER in term TERM, against its own log, vote or leader"
    VoterUnasked "voter_unasked" ElectedByMajority
        "campaigns in term TERM, and does not truly tell node PEER why, with a log up to INDEX"
    WonTooSoon "won_too_soon" ElectedByMajority
        "leads term TERM before a majority's votes have come and are free"
    WrongAnswer "wrong_answer" Replicate
        "gives node PEER an answer in term TERM that does not fit its message"
    WrongLeader "wrong_leader" FollowTerms
        "is wrong about whether node PEER leads term TERM"
    WrongLog "wrong_log" LogMatching
        "has not the log up to INDEX that a message of node PEER in term TERM leads to"
}
