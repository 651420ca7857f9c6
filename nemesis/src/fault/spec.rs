//! A complete fault: its action, and the optional parts that say where and when it happens.
//!
//! ```text
//!   KEYWORD NODES [of SCOPE][: PARAMETERS] [in AIM] [TRIGGER]
//! ```
//!
//! The *scope* is the role or group in which nodes are chosen, as in `kill leader of shard1`. The
//! *aim* selects the files to damage, as in `in wal/*.log tail`. The *trigger* is an event to wait
//! for, as in `after send`.

use std::{collections::BTreeSet, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use super::{
    ActionSpec, Damage, DiskFaultKind, FaultKind, FaultTextError, InvalidFault, Targets,
    notation::NotationError, properties::NetworkFeature,
};
use crate::{
    aim::Aim,
    node::Node,
    text::{named_enum, stored_as_text},
    trigger::Trigger,
};

/// A fault that can be injected into a cluster and later healed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FaultSpec {
    /// The fault.
    pub action: ActionSpec,
    /// The role or group to which words such as `leader` and `all` refer, or `None` for the whole
    /// cluster.
    pub scope: Option<String>,
    /// The event that the fault waits for, if any.
    pub trigger: Option<Trigger>,
    /// The selector, if the notation has `that` or `ahead`. `action` then stores `leader` in its
    /// place.
    pub selector: Option<Selector>,
    /// The files and the region to damage, if the notation names them.
    pub aim: Option<Aim>,
}

named_enum! {
    /// A word for nodes that are known only at run time. It is valid wherever `leader` is.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Selector {
        /// The node on which the fault's trigger fires.
        That = "that",
        /// The leader and its most advanced followers, which together are the largest minority.
        Ahead = "ahead",
    }
}

impl FaultSpec {
    /// Returns the class that this fault counts toward.
    pub fn class(&self) -> FaultKind {
        self.action.class()
    }

    /// Returns the nodes that the fault targets, or `None` if it has no node list.
    pub fn targets(&self) -> Option<&Targets> {
        self.action.parameters().targets()
    }

    /// Returns true if the fault may kill or stop a process. Two such faults must not be active on
    /// the same node at the same time.
    pub fn hits_processes(&self) -> bool {
        self.action.parameters().hits_processes()
    }

    /// Returns true if a correct process that hits this fault may report an error and exit.
    pub fn may_stop_nodes(&self) -> bool {
        self.action.may_stop_nodes()
    }

    /// Returns true if the current leader must be known before the fault can be injected.
    pub fn needs_leader(&self) -> bool {
        self.action.parameters().needs_leader() && self.selector != Some(Selector::That)
    }

    /// Returns the fault with `node` in place of the leader, and a majority in place of its
    /// followers. A fault that has no meaning without a leader stays as it is.
    #[must_use]
    pub fn aimed_at(&self, node: Node) -> Self {
        let unscoped = Self {
            scope: None,
            ..self.clone()
        }
        .to_string();

        // Editing the notation and parsing it again works for every kind of fault.
        let words = unscoped.split_inclusive([' ', ':']).map(|word| {
            match word.trim_end_matches([' ', ':']) {
                role @ ("leader" | "leaders") => word.replace(role, &node.to_string()),
                role @ "followers" => word.replace(role, "majority"),
                _ => word.to_owned(),
            }
        });

        match String::from_iter(words).parse() {
            Ok(fault) if self.needs_leader() => fault,
            _ => self.clone(),
        }
    }

    /// Returns true for a membership command that is sent once. Those can overlap each other.
    pub(crate) fn is_proposal(&self) -> bool {
        matches!(self.action, ActionSpec::Propose(_))
    }

    /// Returns true for a kill or a power loss.
    pub fn is_crash(&self) -> bool {
        matches!(self.class(), FaultKind::Kill | FaultKind::PowerLoss)
    }

    /// Returns true if the fault holds one thread. The node's other threads may keep it the
    /// leader, so a cluster need not serve meanwhile.
    pub fn is_stall(&self) -> bool {
        matches!(self.action, ActionSpec::Stall(_))
    }

    /// Returns true if the fault waits for a status change, a log line or a protocol event. That
    /// may never come, or only because of a later step.
    pub(crate) fn waits_for_event(&self) -> bool {
        matches!(
            self.trigger,
            Some(Trigger::Event(..) | Trigger::Protocol(..))
        )
    }

    /// Returns true if the fault holds the write of a protocol event, which needs FUSE.
    pub fn holds_event(&self) -> bool {
        matches!(self.trigger, Some(Trigger::Protocol(..)))
    }

    /// Returns true if the crashed nodes restart immediately instead of staying down. They do after
    /// a crash at an exact trigger: a disk operation, a packet or a protocol event. A crash of
    /// `ahead` is the exception, because the other nodes are meant to continue without them.
    pub(crate) fn restarts_at_once(&self) -> bool {
        let is_exact = !matches!(self.trigger, None | Some(Trigger::Event(..)));
        self.is_crash() && is_exact && self.selector != Some(Selector::Ahead)
    }

    /// Returns true if the fault may end much later than planned, because it waits for events.
    pub(crate) fn may_overrun(&self) -> bool {
        self.trigger.is_some() || self.action.may_overrun()
    }

    /// Returns true if the fault happens before the cluster first serves.
    pub fn is_in_first_start(&self) -> bool {
        matches!(self.trigger, Some(Trigger::FirstStart(_)))
    }

    /// Returns true if the fault's trigger needs the simulated disk.
    pub fn watches_disk(&self) -> bool {
        self.trigger.as_ref().is_some_and(Trigger::watches_disk)
    }

    /// Returns true if the fault looks at single packets, which iptables cannot do.
    pub fn needs_switch(&self) -> bool {
        let feature = self.action.network_feature();
        matches!(feature, Some(NetworkFeature::Tap | NetworkFeature::Gates))
            || matches!(self.trigger, Some(Trigger::Send(_)))
    }

    /// Returns the reason that the action cannot be combined with the fault's aim, trigger or
    /// selector, if there is one.
    fn conflict(&self) -> Option<&'static str> {
        use DiskFaultKind::{FsyncError, Full, WriteError};
        let is_disk_error = matches!(self.disk_fault_kind(), Some(WriteError | FsyncError | Full));
        let is_outage = self.action.is_instant_outage();
        let is_in_file = matches!(&self.action, ActionSpec::Damage(fault)
            if matches!(fault.damage, Damage::BitFlip(_) | Damage::Truncate));

        Some(match (&self.trigger, self.selector) {
            _ if self.aim.is_some() && !is_in_file => {
                "only the damage bit-flip and truncate can be aimed at files"
            }
            _ if self.is_stall() && !self.holds_event() => {
                "a stall holds the write of a protocol event; name one, such as `at event leader`"
            }
            (Some(Trigger::Protocol(..)), _) if !is_outage && !self.is_stall() => {
                "only kill, power-loss, pause, stall and partitions can wait for a protocol event"
            }
            (Some(Trigger::Point(_)), _) if !self.is_crash() && !is_disk_error => {
                "only kill, power-loss and the disk faults write-error, fsync-error and full can \
                 wait for a crash point"
            }
            (Some(Trigger::FirstStart(_)), _) if !self.is_crash() || self.needs_leader() => {
                "only kill and power-loss can happen in the first start, which has no leader"
            }
            (Some(Trigger::Send(_)), _) if !is_outage => {
                "only kill, power-loss, pause and partitions can wait for a packet"
            }
            (None, Some(Selector::That)) => {
                "`that` is the node on which a trigger fires; add one, such as `on new-leader`"
            }
            (_, Some(Selector::Ahead)) if !is_outage => {
                "only kill, power-loss, pause and isolate can target `ahead`"
            }
            _ => return None,
        })
    }

    /// Returns true if the fault only adds the normal latency of a real cluster, at most 10 ms.
    pub fn is_background_latency(&self) -> bool {
        matches!(&self.action, ActionSpec::Packets(packets) if packets.is_background_latency())
    }

    pub(crate) fn disk_fault_kind(&self) -> Option<DiskFaultKind> {
        match &self.action {
            ActionSpec::Disk(fault) => Some(fault.ailment),
            _ => None,
        }
    }

    /// Returns every node that the fault could target in a cluster of `count` nodes. A role such as
    /// `leader` can match any node.
    pub(crate) fn possible_targets(&self, count: u16) -> BTreeSet<Node> {
        let targets = self.targets();
        targets.map_or_else(BTreeSet::new, |targets| targets.possible(count))
    }

    /// Returns the nodes that the notation names explicitly, such as `n1`.
    pub(crate) fn named(&self) -> BTreeSet<Node> {
        self.action.parameters().named()
    }

    pub(crate) fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        self.action.parameters().validate(count)
    }

    /// Returns the fault with each named node replaced by `rename`, which may also drop it. Returns
    /// `None` if the remaining nodes do not make a fault.
    pub(crate) fn renamed(&self, rename: impl Fn(Node) -> Option<Node>) -> Option<Self> {
        // Edit the notation word by word, and keep the punctuation after each node's name. The
        // trigger is left alone, because its log text or path may look like a name.
        let text = self.to_string();
        let (text, trigger) = Trigger::split(&text);
        let words = text.split(' ').map(|word| {
            let name = word.trim_end_matches([':', ',']);
            match name.parse().map(&rename) {
                Ok(Some(node)) => format!("{node}{}", &word[name.len()..]),
                Ok(None) => word[name.len()..].to_owned(),
                Err(_) => word.to_owned(),
            }
        });
        let text = words.collect::<Vec<_>>().join(" ");
        (text.replace(" :", ":") + trigger).parse().ok()
    }
}

impl From<ActionSpec> for FaultSpec {
    fn from(action: ActionSpec) -> Self {
        Self {
            action,
            scope: None,
            trigger: None,
            selector: None,
            aim: None,
        }
    }
}

impl fmt::Display for FaultSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = self.action.to_string();
        if let Some(selector) = self.selector {
            // The action stores the selector as `leader`, so put the selector's word back.
            let (head, tail) = text.rsplit_once(" leader").unwrap_or((&text, ""));
            text = format!("{head} {}{tail}", selector.name());
        }

        // The scope follows the first list of nodes.
        let end = text.find(" ->").or_else(|| text.find(':'));
        let (nodes, rest) = text.split_at(end.unwrap_or(text.len()));
        let scope = self.scope.as_ref().map(|scope| format!(" of {scope}"));
        write!(f, "{nodes}{}{rest}", scope.unwrap_or_default())?;

        if let Some(aim) = &self.aim {
            write!(f, " {aim}")?;
        }
        if let Some(trigger) = &self.trigger {
            write!(f, " {trigger}")?;
        }
        Ok(())
    }
}

impl FromStr for FaultSpec {
    type Err = FaultTextError;

    fn from_str(text: &str) -> Result<Self, FaultTextError> {
        parse(text).map_err(|problem| FaultTextError {
            text: text.to_owned(),
            problem,
        })
    }
}

/// Splits the optional parts off `text`, and parses each. Of several errors, returns the one in the
/// action first, and then that in the trigger.
fn parse(text: &str) -> Result<FaultSpec, NotationError> {
    const AIM_FORM: &str = "damage n1: bit-flip 3 in wal/*.log tail` (head, middle or tail) or \
                            `damage n1: truncate in any-file";

    let (text, trigger) = Trigger::split(text);
    let (text, aim) = match text.split_once(" in ") {
        Some((text, aim)) => (text, Some(aim)),
        None => (text, None),
    };
    let (text, selector) = without_selector(text);
    let (text, scope) = without_scope(&text);

    let action = text.parse::<ActionSpec>();
    let action = action.map_err(|error| match error.problem {
        NotationError::Name(_) if selector.is_some() => {
            NotationError::Combination("`that` and `ahead` can stand only where `leader` can")
        }
        problem => problem,
    })?;
    let trigger = match trigger {
        "" => None,
        trigger => Some(Trigger::parse(trigger).ok_or(NotationError::Trigger)?),
    };
    let aim = match aim {
        None => None,
        Some(aim) => Some(Aim::parse(aim).ok_or(NotationError::Form(AIM_FORM))?),
    };

    let fault = FaultSpec {
        action,
        scope,
        trigger,
        selector,
        aim,
    };
    match fault.conflict() {
        Some(reason) => Err(NotationError::Combination(reason)),
        None => Ok(fault),
    }
}

/// Returns `text` without its `of SCOPE`, and that scope.
fn without_scope(text: &str) -> (String, Option<String>) {
    let Some((before, after)) = text.split_once(" of ") else {
        return (text.to_owned(), None);
    };
    let after = after.trim_start();
    let (scope, rest) = after.split_at(after.find([' ', ':']).unwrap_or(after.len()));
    (format!("{before}{rest}"), Some(scope.to_owned()))
}

/// Returns `text` with `leader` in place of its selector, and that selector.
fn without_selector(text: &str) -> (String, Option<Selector>) {
    for selector in Selector::ALL {
        if let Some((head, tail)) = text.rsplit_once(&format!(" {}", selector.name()))
            && (tail.is_empty() || tail.starts_with([' ', ':']))
        {
            return (format!("{head} leader{tail}"), Some(selector));
        }
    }
    (text.to_owned(), None)
}

stored_as_text!(FaultSpec);

/// One entry of a plan's schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduledFault<F = FaultSpec> {
    /// The identifier used in events and reports.
    pub id: u32,
    /// The injection time, in milliseconds from the start of the main phase.
    pub at_ms: u64,
    /// The time from injection to healing, in milliseconds.
    pub for_ms: u64,
    /// The fault to inject.
    pub fault: F,
}

impl<F> ScheduledFault<F> {
    /// Returns the healing time, in milliseconds from the start of the main phase.
    pub fn heal_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.for_ms)
    }

    /// Returns an entry with the same id and times for another `fault`.
    pub fn with<G>(&self, fault: G) -> ScheduledFault<G> {
        ScheduledFault {
            id: self.id,
            at_ms: self.at_ms,
            for_ms: self.for_ms,
            fault,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scoped_and_declared_faults_round_trip() {
        for text in [
            "kill leader of shard1",
            "power-loss all of db: torn",
            "replace leader of db -> n7",
            "step-down of db",
            "custom vacuum n1 n2",
            "custom crash leader of db: may-stop",
            "downgrade one",
            "power-loss all of db: torn before fsync wal/* #3",
            "kill one at new-point",
            "disk n1: full after 64kb",
            "disk n1: full after write n1",
            "kill all after rename wal.tmp in first-start",
            "power-loss that of db: torn after send with unsynced wal/* #2",
            "isolate ahead after reply",
            "stall that of db at event got_vote #2",
            "stall n1 n2 at event save",
            "power-loss leader: torn at event synced",
            "isolate that at event leader",
            "kill n1 on log worker #2 #1",
            "pause that on log became leader at term * #3",
            "packets that: loss 20% on event snapshot-saved",
            "isolate leader on new-leader",
            "damage n1: bit-flip 3 in wal/*.log tail on role candidate",
            "damage n1: truncate in any-file",
            "hold n1 -> n2: 3",
            "gate n1 -> n2 n3, n4",
            "propose n1: change n1 n2",
            "chase 4 of db: delay 20ms",
        ] {
            assert_eq!(text.parse::<FaultSpec>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn invalid_triggers_and_combinations_are_rejected() {
        for (text, problem) in [
            ("kill n1 after", "after"),
            ("kill n1 after sync wal", "expected a trigger"),
            ("kill n1 after fsync /wal", "expected a trigger"),
            ("kill n1 after fsync wal #0", "expected a trigger"),
            ("kill n1 at random", "expected a trigger"),
            ("kill n1 on log", "expected a trigger"),
            ("kill n1 after send in first-start", "expected a trigger"),
            ("pause n1 after fsync wal", "wait for a crash point"),
            ("clock n1: +1s after send", "wait for a packet"),
            ("kill leader at new-point in first-start", "has no leader"),
            ("kill n1 at event wiped", "expected a trigger"),
            ("stall n1", "at event leader"),
            ("stall that after send", "at event leader"),
            ("stop n1 at event vote", "wait for a protocol event"),
            ("kill that", "add one"),
            ("transfer that on new-leader", "only where `leader` can"),
            ("damage ahead: wipe", "can target `ahead`"),
            ("damage n1: wipe in wal/*", "aimed at files"),
            ("damage n1: truncate in wal/* end", "head, middle or tail"),
        ] {
            let error = text.parse::<FaultSpec>().unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn renaming_drops_nodes_and_empty_faults() {
        let renamed = |text: &str| {
            let fault: FaultSpec = text.parse().unwrap();
            let fault = fault.renamed(|node| node.0.checked_sub(3).filter(|n| *n > 0).map(Node));
            fault.map(|fault| fault.to_string())
        };
        assert_eq!(renamed("damage n1 n4: wipe").unwrap(), "damage n1: wipe");
        assert_eq!(renamed("damage n2: wipe"), None);
    }
}
