//! A fault together with the role or group in which its nodes are chosen, as in `kill leader of
//! shard1`.

use std::{collections::BTreeSet, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use super::{
    DiskFaultKind, Fault, FaultAction, FaultKind, FaultTextError, InvalidFault, PlannedFault,
    Targets, notation::NotationError,
};
use crate::{crash_point::PointTrigger, node::Node, text::stored_as_text};

/// Any fault that a plan can contain. It extends the released [`Fault`], which cannot grow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FaultSpec {
    /// The fault.
    pub action: FaultAction,
    /// The role or group to which words such as `leader` and `all` refer, or `None` for the whole
    /// cluster.
    pub scope: Option<String>,
    /// The crash point that the fault waits for, if any.
    pub trigger: Option<PointTrigger>,
}

impl FaultSpec {
    /// Returns the class that this fault counts toward.
    pub fn class(&self) -> FaultKind {
        self.action.class()
    }

    /// Returns the fault if it is one of the released ones.
    pub fn basic(&self) -> Option<&Fault> {
        match &self.action {
            FaultAction::Basic(fault) => Some(fault),
            _ => None,
        }
    }

    /// See [`Fault::targets`].
    pub fn targets(&self) -> Option<&Targets> {
        self.action.parameters().targets()
    }

    /// See [`Fault::hits_processes`].
    pub fn hits_processes(&self) -> bool {
        self.action.parameters().hits_processes()
    }

    /// See [`Fault::needs_leader`].
    pub fn needs_leader(&self) -> bool {
        self.action.parameters().needs_leader()
    }

    /// See [`Fault::is_background_latency`].
    pub fn is_background_latency(&self) -> bool {
        self.basic().is_some_and(Fault::is_background_latency)
    }

    pub(crate) fn disk_fault_kind(&self) -> Option<DiskFaultKind> {
        self.basic()?.disk_fault_kind()
    }

    pub(crate) fn named(&self) -> BTreeSet<Node> {
        self.action.parameters().named()
    }

    pub(crate) fn validate(&self, count: u16) -> Result<(), InvalidFault> {
        self.action.parameters().validate(count)
    }

    /// Returns the fault with each named node replaced by `rename`, which may also drop it. Returns
    /// `None` if the remaining nodes do not make a fault.
    pub(crate) fn renamed(&self, rename: impl Fn(Node) -> Option<Node>) -> Option<Self> {
        let text = self.to_string();
        let (text, trigger) = PointTrigger::split(&text);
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

impl From<Fault> for FaultSpec {
    fn from(fault: Fault) -> Self {
        Self {
            action: FaultAction::Basic(fault),
            scope: None,
            trigger: None,
        }
    }
}

impl fmt::Display for FaultSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.action.to_string();
        let end = text.find(" ->").or_else(|| text.find(':'));
        let (nodes, rest) = text.split_at(end.unwrap_or(text.len()));
        let scope = self.scope.as_ref().map(|scope| format!(" of {scope}"));
        write!(f, "{nodes}{}{rest}", scope.unwrap_or_default())?;
        self.trigger.iter().try_for_each(|it| write!(f, " {it}"))
    }
}

impl FromStr for FaultSpec {
    type Err = FaultTextError;

    fn from_str(text: &str) -> Result<Self, FaultTextError> {
        let (fault, trigger) = PointTrigger::split(text);
        let (action, scope) = match fault.split_once(" of ") {
            None => (fault.parse()?, None),
            Some((before, after)) => {
                let after = after.trim_start();
                let (scope, rest) = after.split_at(after.find([' ', ':']).unwrap_or(after.len()));
                (format!("{before}{rest}").parse()?, Some(scope.to_owned()))
            }
        };
        let trigger = (!trigger.is_empty()).then(|| parse_trigger(&action, trigger));
        let trigger = trigger.transpose().map_err(|problem| FaultTextError {
            text: text.to_owned(),
            problem,
        })?;
        Ok(Self {
            action,
            scope,
            trigger,
        })
    }
}

fn parse_trigger(action: &FaultAction, text: &str) -> Result<PointTrigger, NotationError> {
    use DiskFaultKind::{FsyncError, Full, WriteError};
    match action {
        FaultAction::Basic(Fault::Kill(_) | Fault::PowerLoss(_)) => {}
        FaultAction::Basic(Fault::Disk(fault))
            if matches!(fault.ailment, WriteError | FsyncError | Full) => {}
        _ => return Err(NotationError::Untriggered),
    }
    PointTrigger::parse(text).ok_or(NotationError::Point)
}

stored_as_text!(FaultSpec);

/// One entry of a plan's schedule. The fields are those of the released [`PlannedFault`].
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

    /// Returns a released entry with the same id and times for `fault`.
    pub(crate) fn planned(&self, fault: Fault) -> PlannedFault {
        PlannedFault {
            id: self.id,
            at_ms: self.at_ms,
            for_ms: self.for_ms,
            fault,
        }
    }
}

impl From<PlannedFault> for ScheduledFault {
    fn from(planned: PlannedFault) -> Self {
        Self {
            id: planned.id,
            at_ms: planned.at_ms,
            for_ms: planned.for_ms,
            fault: planned.fault.into(),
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
        ] {
            assert_eq!(text.parse::<FaultSpec>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn invalid_crash_points_are_rejected() {
        for (text, problem) in [
            ("kill n1 after", None),
            ("kill n1 after sync wal", Some(NotationError::Point)),
            ("kill n1 after fsync /wal", Some(NotationError::Point)),
            ("kill n1 after fsync wal #0", Some(NotationError::Point)),
            ("kill n1 at random", Some(NotationError::Point)),
            ("pause n1 after fsync wal", Some(NotationError::Untriggered)),
        ] {
            let error = text.parse::<FaultSpec>().unwrap_err();
            assert!(problem.is_none_or(|it| it == error.problem), "{error}");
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
