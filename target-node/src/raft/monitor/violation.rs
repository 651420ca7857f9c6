//! The violations that the monitor can detect on a single node, and their messages.

use std::fmt;

use crate::invariant::Invariant;
use crate::raft::{Index, NodeId, Term};

/// A violation that the monitor detected. `kind` determines which other fields are meaningful.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lapse {
    pub(crate) kind: LapseKind,
    pub(crate) peer: NodeId,
    pub(crate) term: Term,
    pub(crate) index: Index,
}

impl fmt::Display for Lapse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = self.kind.template().replace("PEER", &self.peer.to_string());
        let message = message.replace("TERM", &self.term.to_string());
        f.write_str(&message.replace("INDEX", &self.index.to_string()))
    }
}

/// Declares [`LapseKind`] from rows of variant, name in traces, violated invariant and message
/// template. `PEER`, `TERM` and `INDEX` in a template are placeholders for the fields of [`Lapse`].
macro_rules! violations {
    ($($variant:ident $name:literal $invariant:ident $template:literal)*) => {
        /// The type of a violation that the monitor detected.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum LapseKind {
            $(#[doc = $template] $variant,)*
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

            const fn template(self) -> &'static str {
                match self { $(Self::$variant => $template,)* }
            }
        }
    };
}

// The monitor leaves `ChangesOverlap`, `CommittedUnacknowledged`, `VoteTakenBack` and `WonTooSoon`
// to the protocol checker, but stored traces have them.
violations! {
    AcknowledgedUncompared "acknowledged_uncompared" AcknowledgeTheSame
        "acknowledges index INDEX in term TERM, beyond the entries known to match node PEER"
    AnswerIgnored "answer_ignored" Replicate
        "ignores the response of node PEER for index INDEX as the leader of term TERM"
    CampaignUncalledFor "campaign_uncalled_for" KeepLeader
        "campaigns in term TERM before its timeout, without winning a pre-vote, or as a non-voter"
    ChangesOverlap "changes_overlap" MajoritiesOverlap
        "starts a membership change in term TERM before the one at index INDEX is committed"
    ClientForgotten "client_forgotten" AnswerRequests
        "has not responded to the client of entry INDEX in time (current term: TERM)"
    CommitBehind "commit_behind" Replicate
        "knows in term TERM that index INDEX is committed, but stores or sends a lower commit index"
    CommittedUnacknowledged "committed_unacknowledged" CommitOnQuorum
        "commits index INDEX, which is not an entry of term TERM acknowledged by a majority"
    CommittedUncompared "committed_uncompared" StateMachineSafety
        "commits index INDEX in term TERM, beyond the entries known to match node PEER"
    ConfigurationNotInLog "configuration_not_in_log" ConfigurationOfLog
        "uses a configuration at index INDEX in term TERM that differs from the one in its log"
    Disrupted "disrupted" KeepLeader
        "changes state (term TERM) on a pre-vote or a disruptive vote request from node PEER"
    FollowerNeglected "follower_neglected" Replicate
        "fails to send heartbeats or missing entries to node PEER as the leader of term TERM"
    LeaseAfterTransfer "lease_after_transfer" LeaseEnds
        "keeps its lease in term TERM after starting a leadership transfer to node PEER"
    LeaseOutlived "lease_outlived" LeaseEnds
        "holds a lease in term TERM that lasts beyond the time when another leader can be elected"
    LedAlone "led_alone" StepDown
        "is still the leader of term TERM after two election timeouts without a quorum"
    LedAsOutsider "led_as_outsider" StepDown
        "is still the leader of term TERM after applying its own removal at index INDEX"
    LeftEarly "left_early" KeepLeader
        "steps down in term TERM before its own removal at index INDEX is committed"
    MatchUnacknowledged "match_unacknowledged" CommitOnQuorum
        "has match index INDEX for node PEER, which has not acknowledged that index in term TERM"
    Miscounted "miscounted" MovesOn
        "abandons an undecided election in term TERM, or keeps waiting in one that it has won"
    NoCampaign "no_campaign" MovesOn
        "fails to campaign in term TERM after its election timeout or a leadership transfer"
    NoOwnEntry "no_own_entry" MovesOn
        "becomes the leader of term TERM without appending an entry in that term"
    NotApplied "not_applied" ApplyCommitted
        "fails to apply entry INDEX in term TERM, although it is committed and persisted"
    NotDurableYet "not_durable_yet" PersistBeforePromise
        "acts in term TERM on state that it has not persisted yet"
    NotWritten "not_written" PersistBeforePromise
        "fails to write its vote, its snapshot or its log up to index INDEX correctly in term TERM"
    ReadForgotten "read_forgotten" AnswerRequests
        "neither serves a read nor sends it to the leader in term TERM (applied index: INDEX)"
    ReadUnproven "read_unproven" FreshRead
        "lets node PEER read at index INDEX in term TERM without confirming that it is up to date"
    SentOtherLog "sent_other_log" LogMatching
        "sends node PEER a message in term TERM that contradicts its own log at index INDEX"
    SnapshotDiffers "snapshot_differs" StateMachineSafety
        "stores a snapshot at index INDEX in term TERM that differs from its log or the leader's"
    StaleHeeded "stale_heeded" FollowTerms
        "acts in term TERM on a message that node PEER sent in an earlier term"
    StaysJoint "stays_joint" MovesOn
        "fails to leave the applied joint configuration at index INDEX as the leader of term TERM"
    SteppedDown "stepped_down" KeepLeader
        "steps down in term TERM although it is in contact with a quorum"
    TermIgnored "term_ignored" FollowTerms
        "does not adopt the higher term in a message from node PEER (current term: TERM)"
    TransferEndless "transfer_endless" MovesOn
        "fails to abort the leadership transfer to node PEER in term TERM after an election timeout"
    TransferUnready "transfer_unready" KeepLeader
        "transfers leadership in term TERM to node PEER, which may not have entry INDEX"
    Unanswered "unanswered" AnswerRequests
        "does not respond to a request from node PEER in term TERM"
    VoteRefused "vote_refused" AnswerRequests
        "denies its vote to node PEER in term TERM, despite no active leader and no newer log"
    VoteTakenBack "vote_taken_back" Monotonic
        "loses its term or its vote (current term: TERM)"
    VoteUndeserved "vote_undeserved" VoteForComplete
        "votes for node PEER in term TERM despite a newer log, an earlier vote or an active leader"
    VoterUnasked "voter_unasked" ElectedByMajority
        "campaigns in term TERM without a correct vote request to node PEER (last index: INDEX)"
    WonTooSoon "won_too_soon" ElectedByMajority
        "becomes the leader of term TERM before it has valid votes from a majority"
    WrongAnswer "wrong_answer" Replicate
        "sends node PEER a response in term TERM that does not match the request"
    WrongLeader "wrong_leader" FollowTerms
        "is wrong about whether node PEER is the leader of term TERM"
    WrongLog "wrong_log" LogMatching
        "lacks the expected log up to index INDEX after a message from node PEER in term TERM"
}
