//! The rules that one node can break alone, and the words for each.

use std::fmt;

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

/// Declares the list: of each kind its name in a trace, and its words.
macro_rules! lapses {
    ($($variant:ident $name:literal $words:literal)*) => {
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

            const fn words(self) -> &'static str {
                match self { $(Self::$variant => $words,)* }
            }
        }
    };
}

lapses! {
    AcknowledgedUncompared "acknowledged_uncompared"
        "acknowledges up to INDEX in term TERM, further than node PEER has compared"
    AnswerIgnored "answer_ignored"
        "leads term TERM, and does not go by what node PEER answers about INDEX"
    CampaignUncalledFor "campaign_uncalled_for"
        "campaigns in term TERM before its time, without a won pre-vote, or without a vote"
    ChangesOverlap "changes_overlap"
        "changes the members in term TERM before the change at INDEX is committed"
    ClientForgotten "client_forgotten"
        "never answers the client of entry INDEX, and is in term TERM by now"
    CommitBehind "commit_behind"
        "knows in term TERM that INDEX is committed, and holds or tells a lower commit index"
    CommittedUnacknowledged "committed_unacknowledged"
        "commits INDEX, which is no entry of term TERM that a majority has acknowledged"
    CommittedUncompared "committed_uncompared"
        "commits up to INDEX in term TERM, further than node PEER has compared"
    ConfigurationNotInLog "configuration_not_in_log"
        "goes by a configuration at INDEX in term TERM that is not the one of its log"
    Disrupted "disrupted"
        "lets node PEER, which only asks or has no reason to campaign, move it to term TERM"
    FollowerNeglected "follower_neglected"
        "leads term TERM, and leaves node PEER without heartbeats or without what it lacks"
    LeaseAfterTransfer "lease_after_transfer"
        "keeps its lease in term TERM, and asks node PEER to take over"
    LeaseOutlived "lease_outlived"
        "holds a lease in term TERM that ends later than another node may lead"
    LedAlone "led_alone"
        "leads term TERM on, two election timeouts after it last heard a majority"
    LedAsOutsider "led_as_outsider"
        "leads term TERM on, although entry INDEX, which removes it, is applied"
    LeftEarly "left_early"
        "steps down in term TERM before entry INDEX, which removes it, is committed"
    MatchUnacknowledged "match_unacknowledged"
        "counts INDEX for node PEER, which has not acknowledged so much in term TERM"
    Miscounted "miscounted"
        "gives up an election in term TERM that is open, or waits in one that is won"
    NoCampaign "no_campaign"
        "does not campaign in term TERM, although its time is up or its leader asks it to"
    NoOwnEntry "no_own_entry"
        "begins to lead term TERM without an entry of that term"
    NotApplied "not_applied"
        "does not apply entry INDEX, which is committed and on its disk, in term TERM"
    NotDurableYet "not_durable_yet"
        "relies in term TERM on a batch that is not durable yet"
    NotWritten "not_written"
        "has a vote, a snapshot or a log up to INDEX in term TERM that it does not write so"
    ReadForgotten "read_forgotten"
        "neither answers a read in term TERM, with INDEX applied, nor asks its leader about it"
    ReadUnproven "read_unproven"
        "lets node PEER read at INDEX in term TERM, with no proof that this is new enough"
    SentOtherLog "sent_other_log"
        "tells node PEER something about INDEX in term TERM that its own log does not bear out"
    SnapshotDiffers "snapshot_differs"
        "keeps a snapshot at INDEX in term TERM that is not what its log or its leader says"
    StaleHeeded "stale_heeded"
        "heeds in term TERM what node PEER said in an earlier one"
    StaysJoint "stays_joint"
        "leads term TERM, and does not leave the joint configuration at INDEX, which is applied"
    SteppedDown "stepped_down"
        "steps down in term TERM, although a majority answers"
    TermIgnored "term_ignored"
        "goes on in term TERM as before, although node PEER tells of a later one"
    TransferEndless "transfer_endless"
        "takes no writes in term TERM, an election timeout after it began to hand over to node PEER"
    TransferUnready "transfer_unready"
        "hands term TERM over to node PEER, which need not have entry INDEX"
    Unanswered "unanswered"
        "does not answer a request of node PEER in term TERM"
    VoteRefused "vote_refused"
        "refuses node PEER its vote in term TERM, with no leader to keep and no better log"
    VoteTakenBack "vote_taken_back"
        "forgets a term or a vote, and is in term TERM"
    VoteUndeserved "vote_undeserved"
        "says yes to node PEER in term TERM, against its own log, vote or leader"
    VoterUnasked "voter_unasked"
        "campaigns in term TERM, and does not truly tell node PEER why, with a log up to INDEX"
    WonTooSoon "won_too_soon"
        "leads term TERM before a majority's votes have come and are free"
    WrongAnswer "wrong_answer"
        "gives node PEER an answer in term TERM that does not fit its message"
    WrongLeader "wrong_leader"
        "is wrong about whether node PEER leads term TERM"
    WrongLog "wrong_log"
        "has not the log up to INDEX that a message of node PEER in term TERM leads to"
}
