//! Broken rules that a node's driver has seen itself, each told in one line of its trace.

use super::Invariant;
use crate::raft::{Index, NodeId, Term};

/// Declares the list: of each lapse its kind in a trace, the invariant that it breaks, its words.
macro_rules! lapses {
    ($($variant:ident $kind:literal $invariant:ident $words:literal)*) => {
        /// What a core did, or failed to do.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Lapse {
            $(#[doc = $words] $variant,)*
        }

        impl Lapse {
            /// The `kind` of its line.
            pub(crate) const fn kind(self) -> &'static str {
                match self { $(Self::$variant => $kind,)* }
            }
        }

        fn of_kind(kind: &str) -> Option<(Invariant, &'static str)> {
            match kind {
                $($kind => Some((Invariant::$invariant, $words)),)*
                _ => None,
            }
        }
    };
}

lapses! {
    Unanswered "unanswered" AnswerRequests
        "does not answer a request of node PEER in term TERM"
    VoteRefused "vote_refused" AnswerRequests
        "refuses node PEER its vote in term TERM, with no leader to keep and no better log"
    Disrupted "disrupted" KeepLeader
        "lets node PEER, which only asks or has no reason to campaign, move it to term TERM"
    LedAlone "led_alone" StepDown
        "leads term TERM on, three election timeouts after it last heard a majority"
    LedAsOutsider "led_as_outsider" StepDown
        "leads term TERM on, although entry INDEX, which removes it, is applied"
    LeftEarly "left_early" KeepLeader
        "steps down in term TERM before entry INDEX, which removes it, is committed"
    LeaseOutlived "lease_outlived" LeaseEnds
        "holds a lease in term TERM, an election timeout after it last heard a majority"
    LeaseAfterTransfer "lease_after_transfer" LeaseEnds
        "keeps its lease in term TERM, and asks node PEER to take over"
    AcknowledgedUncompared "acknowledged_uncompared" AcknowledgeTheSame
        "acknowledges up to INDEX in term TERM, further than node PEER has compared"
    CommittedUncompared "committed_uncompared" StateMachineSafety
        "commits up to INDEX in term TERM, further than node PEER has compared"
    NotApplied "not_applied" ApplyCommitted
        "does not apply entry INDEX, which is committed and on its disk, in term TERM"
    ClientForgotten "client_forgotten" AnswerRequests
        "never answers the client of entry INDEX, and is in term TERM by now"
    ConfigurationNotInLog "configuration_not_in_log" ConfigurationOfLog
        "has a configuration in effect in term TERM that its log does not have at INDEX"
    StaysJoint "stays_joint" MovesOn
        "leads term TERM, and does not leave the joint configuration at INDEX, which is applied"
    NoCampaign "no_campaign" MovesOn
        "does not campaign in term TERM, three election timeouts after its last leader or vote"
    ChangesOverlap "changes_overlap" MajoritiesOverlap
        "changes the members in term TERM before the change at INDEX is committed"
}

/// What a line of this kind proves, in words; none where it tells of no lapse.
pub(super) fn read(
    kind: &str,
    peer: NodeId,
    term: Term,
    index: Index,
) -> Option<(Invariant, String)> {
    let (invariant, words) = of_kind(kind)?;
    let words = words
        .replace("PEER", &peer.to_string())
        .replace("TERM", &term.to_string());
    Some((invariant, words.replace("INDEX", &index.to_string())))
}
