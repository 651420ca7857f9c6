//! Parses faults for one particular cluster, whose target may declare roles, groups and faults.
//!
//! Users may write those names in a fault, as in `isolate router`. This module rewrites them to the
//! stored notation, and works out the fault's *scope*: the role or group within which words such as
//! `leader` are resolved, as in `kill leader of shard1`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ActionSpec, FaultSpec, Targets, target::is_selector};
use crate::{
    backend::AdminCommandKind,
    node::Node,
    text::{joined, spaced},
    topology::Topology,
    trigger::{Trigger, events::Occurrence},
};

/// A cluster's topology, and the faults that its target declares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterModel {
    /// The roles and groups.
    pub topology: Topology,
    /// The kinds of admin commands that the admin role supports.
    pub admin: BTreeSet<AdminCommandKind>,
    /// The custom faults, by name.
    pub custom: BTreeMap<String, CustomDeclaration>,
    /// The roles that can be upgraded, and whether each can also be downgraded.
    pub upgrades: BTreeMap<String, bool>,
    /// The names of the target's log events.
    pub events: BTreeSet<String>,
}

/// The properties of a custom fault that schedules depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CustomDeclaration {
    /// The role whose nodes the fault affects.
    pub role: String,
    /// The nodes that generated schedules choose, such as `one` or `leader`.
    pub nodes: String,
    /// Whether the nodes may exit or stop serving.
    pub may_stop: bool,
    /// The effect on the stored data, if this is an operation that other faults should interrupt.
    pub kind: Option<DataOperation>,
}

/// An operation of the target that rearranges its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DataOperation {
    /// Moves data or replicas between groups or nodes.
    Move,
    /// Discards old data, such as versions or tombstones.
    Discard,
}

/// Returns true if `word` has a meaning in the notation of faults or scenarios, and so cannot name
/// a role, a group or a custom fault.
pub fn is_reserved(word: &str) -> bool {
    const OTHERS: &str =
        "of in on at after before any that ahead clients leaders follower rest partition";
    // This list must not grow, because existing targets may use a newer keyword as a name. A custom
    // fault with such a name hides the built-in one.
    const FAULTS: &str = "\
        kill pause stop restart crash-loop kill-starting slow-cpu memory halves isolate bridge \
        ring one-way clients cut chase packets hold gate power-loss disk damage clock grow \
        shrink replace propose transfer campaign step-down snapshot compact upgrade downgrade \
        custom";

    let mut keywords = OTHERS.split(' ').chain(FAULTS.split(' '));
    is_selector(word) || keywords.any(|keyword| keyword == word) || word.parse::<Node>().is_ok()
}

impl ClusterModel {
    pub(crate) fn has_data_operations(&self) -> bool {
        self.custom.values().any(|fault| fault.kind.is_some())
    }

    /// Returns what `fault` does to the stored data, if the target declares that.
    pub fn data_operation(&self, fault: &FaultSpec) -> Option<DataOperation> {
        match &fault.action {
            ActionSpec::Custom(custom) => self.custom.get(&custom.name)?.kind,
            _ => None,
        }
    }

    /// Returns the model of a cluster that declares no faults and no admin commands.
    pub fn new(topology: Topology) -> Self {
        Self {
            topology,
            admin: BTreeSet::new(),
            custom: BTreeMap::new(),
            upgrades: BTreeMap::new(),
            events: BTreeSet::new(),
        }
    }

    /// Parses a fault that may name roles, groups and custom faults.
    ///
    /// # Errors
    ///
    /// Fails if the notation is invalid, or names something that the target does not declare.
    pub fn parse(&self, text: &str) -> Result<FaultSpec, String> {
        let fault = self
            .parse_notation(text)
            .and_then(|fault| self.qualify(fault));
        fault.map_err(|problem| format!("invalid fault `{text}`: {problem}"))
    }

    /// Parses a fault, whether or not the target supports it. The error does not quote `text`.
    pub(crate) fn parse_notation(&self, text: &str) -> Result<FaultSpec, String> {
        let (fault, trigger) = Trigger::split(text);
        let fault = (self.expand(fault) + trigger).parse::<FaultSpec>();
        let fault = fault.map_err(|error| format!("{}{}", error.problem, self.names_hint()))?;
        if let Some(scope) = &fault.scope {
            self.check_scope(scope)?;
        }
        Ok(fault)
    }

    /// Checks that `scope` is the name of a role or a group.
    pub(crate) fn check_scope(&self, scope: &str) -> Result<(), String> {
        let names = self.topology.names();
        if names.contains(scope) {
            return Ok(());
        }
        let names = joined(names, ", ");
        Err(format!(
            "unknown role or group `{scope}`; expected one of: {names}"
        ))
    }

    /// Returns a suffix for error messages that lists the cluster's roles and custom faults.
    fn names_hint(&self) -> String {
        let names = self.topology.names();
        let roles = (names.len() > 1).then(|| format!("; the roles are {}", joined(names, ", ")));
        let custom = joined(self.custom.keys(), ", ");
        let custom = (!custom.is_empty()).then(|| format!("; the custom faults are {custom}"));
        roles.into_iter().chain(custom).collect()
    }

    /// Rewrites the forms that depend on this cluster into the stored notation. For example,
    /// `partition router | a` may become `halves n1 n2 | n3 n4 n5`.
    fn expand(&self, text: &str) -> String {
        let (head, parameters) = text.split_at(text.find(':').unwrap_or(text.len()));
        let nodes = |name: &str| self.topology.members(Some(name));
        let mut words: Vec<&str> = head.split_whitespace().collect();
        match words.as_slice() {
            ["isolate", name] if !nodes(name).is_empty() => {
                let mut rest = self.topology.members(None);
                rest.retain(|node| !self.topology.contains(name, *node));
                return format!("halves {} | {}", spaced(nodes(name)), spaced(rest));
            }
            ["partition", ..] => words[0] = "halves",
            [name, ..] if self.custom.contains_key(*name) => words.insert(0, "custom"),
            _ => {}
        }

        // Replace each role or group with its nodes. A word's meaning depends on the previous one,
        // which is empty for the keyword.
        let previous = [""].into_iter().chain(words.iter().copied());
        let expanded = words.iter().zip(previous).map(|(word, previous)| {
            let name = word.trim_end_matches(',');
            // The keyword, a scope and the name of a custom fault do not stand for nodes.
            if nodes(name).is_empty() || ["", "of", "custom"].contains(&previous) {
                (*word).to_owned()
            } else {
                spaced(nodes(name)) + &word[name.len()..]
            }
        });
        spaced(expanded) + parameters
    }

    /// Checks the names in `fault`, and gives it the scope that its declaration implies.
    pub(crate) fn qualify(&self, mut fault: FaultSpec) -> Result<FaultSpec, String> {
        let topology = &self.topology;
        if let Some(scope) = &fault.scope {
            self.check_scope(scope)?;
        }
        if let Some(Trigger::Event(Occurrence::Event(name), _)) = &fault.trigger
            && !self.events.contains(name)
        {
            return Err(format!(
                "the target has no log event `{name}`; add it to [logs.events] or use `on log TEXT`"
            ));
        }

        let is_listed = matches!(fault.targets(), Some(Targets::Nodes(_)));
        let required = self.required_scope(&mut fault)?;
        if let Some(required) = required {
            self.check_within(&fault, required)?;
        }

        // A fault that lists its nodes needs no scope, unless it is an admin command, which must
        // find their leader. Without a required scope, `leader` refers to the default group.
        let needs_scope = !is_listed || fault.class().uses_admin_commands();
        let declared_scope = if needs_scope { required } else { None };
        let default_group = fault.needs_leader().then(|| topology.group(None));
        if topology.roles.len() > 1 && fault.scope.is_none() {
            fault.scope = declared_scope.or(default_group).map(str::to_owned);
        }
        Ok(fault)
    }

    /// Checks that the named nodes and the scope of `fault` are in the role or group `required`.
    fn check_within(&self, fault: &FaultSpec, required: &str) -> Result<(), String> {
        let mut nodes = fault.named();
        if let Some(scope) = &fault.scope {
            nodes.extend(self.topology.members(Some(scope)));
        }

        let is_outside = |node: &Node| !self.topology.contains(required, *node);
        match nodes.into_iter().find(is_outside) {
            Some(node) => Err(format!(
                "it applies only to {required}, which {node} does not belong to"
            )),
            None => Ok(()),
        }
    }

    /// Returns the role or group to which `fault` is limited, if any. For a custom fault, also
    /// copies `may_stop` from its declaration.
    fn required_scope(&self, fault: &mut FaultSpec) -> Result<Option<&str>, String> {
        let first = fault.named().pop_first();
        let named_role = first.map(|node| self.topology.role_of(node).name.as_str());
        if fault.class().uses_admin_commands() {
            return Ok(Some(self.topology.admin_group()));
        }

        match &mut fault.action {
            ActionSpec::Custom(custom) => {
                let name = &custom.name;
                let unknown = || format!("the target has no [faults.{name}]{}", self.names_hint());
                let declaration = self.custom.get(name).ok_or_else(unknown)?;
                custom.may_stop = declaration.may_stop;
                Ok(Some(&declaration.role))
            }
            ActionSpec::Version(change) => {
                // If the fault implies no role, use the first one that can be upgraded.
                let wanted = fault.scope.as_deref().or(named_role);
                let mut roles = self.upgrades.iter();
                match roles.find(|(role, _)| wanted.is_none_or(|wanted| wanted == *role)) {
                    None => Err("the role has no `upgrade` command".to_owned()),
                    Some((_, false)) if !change.is_upgrade => {
                        Err("the role does not set `can_downgrade = true`".to_owned())
                    }
                    Some((role, _)) => Ok(Some(role)),
                }
            }
            _ => Ok(None),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::topology::tests::sharded;

    /// Returns the sharded topology with a custom fault, an upgrade and all admin commands.
    pub(crate) fn model() -> ClusterModel {
        let crash = CustomDeclaration {
            kind: None,
            role: "b".to_owned(),
            nodes: "leader".to_owned(),
            may_stop: true,
        };
        ClusterModel {
            admin: AdminCommandKind::ALL.into(),
            custom: [("crash".to_owned(), crash)].into(),
            upgrades: [("b".to_owned(), false)].into(),
            ..ClusterModel::new(sharded())
        }
    }

    #[test]
    fn names_expand_to_the_stored_notation() {
        for (text, stored) in [
            ("partition router | a", "halves n1 n2 | n3 n4 n5"),
            ("isolate b", "halves n6 n7 n8 | n1 n2 n3 n4 n5"),
            ("power-loss b: torn", "power-loss n6 n7 n8: torn"),
            ("kill leader", "kill leader of a"),
            ("kill all", "kill all"),
            ("shrink n4", "shrink n4 of a"),
            ("crash one", "custom crash one of b: may-stop"),
            ("upgrade all", "upgrade all of b"),
        ] {
            assert_eq!(model().parse(text).unwrap().to_string(), stored);
            assert_eq!(model().parse(stored).unwrap().to_string(), stored);
        }
    }

    #[test]
    fn custom_fault_may_be_named_stall() {
        assert!(!is_reserved("stall"));
        let mut model = model();
        let declaration = model.custom["crash"].clone();
        model.custom.insert("stall".to_owned(), declaration);
        let fault = model.parse("stall n6").unwrap();
        assert_eq!(fault.to_string(), "custom stall n6: may-stop");
    }

    #[test]
    fn undeclared_names_are_rejected() {
        for (text, named) in [
            ("kill leader of c", "`c`"),
            ("crash n1", "n1"),
            ("custom vacuum n1", "faults.vacuum"),
            ("upgrade n1", "upgrade"),
            ("downgrade n6", "can_downgrade"),
            ("transfer any of b", "n6"),
        ] {
            let error = model().parse(text).unwrap_err();
            assert!(error.contains(named), "{error}");
        }
    }
}
