//! The `[admin]`, `[faults]` and `[logs]` tables of a `target.toml`.

use super::role::check_name;
use super::{Description, SystemError, is_default};
use crate::config::names;
use ordeal_nemesis::backend::{AdminCommand, AdminCommandKind};
use ordeal_nemesis::internal::{ClusterModel, CustomDeclaration, CustomStep, DataOperation};
use ordeal_nemesis::planner::Nemesis;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The values of a custom fault's `nodes` key. The first is the default.
const SELECTORS: [&str; 6] = ["one", "minority", "majority", "leader", "followers", "all"];

/// The way in which an admin operation or a step of a custom fault is performed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a command as a list of strings, or \"client\""
)]
pub(crate) enum Action {
    Command(Vec<String>),
    Request(Recipient),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Recipient {
    Client,
}

/// The admin operations of one role.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Admin {
    pub(super) role: Option<String>,
    transfer_leader: Option<Action>,
    step_down: Option<Action>,
    campaign: Option<Action>,
    add_member: Option<Action>,
    promote_member: Option<Action>,
    remove_member: Option<Action>,
    change_members: Option<Action>,
    snapshot: Option<Action>,
    compact: Option<Action>,
    /// Whether the voters change only through these operations, which succeed only once the change
    /// has been applied by the recipient.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) manual_membership: bool,
}

impl Admin {
    /// Returns an example of each command.
    fn commands() -> [AdminCommand; 9] {
        use AdminCommand::*;
        let node = ordeal_nemesis::Node(1);
        let change = Change(BTreeSet::new());
        [
            Transfer(node),
            StepDown,
            Campaign,
            AddLearner(node),
            Promote(node),
            Remove(node),
            change,
            Snapshot,
            Compact,
        ]
    }

    /// Returns the key of the operation that performs `command`, and its value.
    pub(crate) fn operation(&self, command: &AdminCommand) -> (&'static str, Option<&Action>) {
        let (key, action) = match command {
            AdminCommand::Transfer(_) => ("transfer_leader", &self.transfer_leader),
            AdminCommand::StepDown => ("step_down", &self.step_down),
            AdminCommand::Campaign => ("campaign", &self.campaign),
            AdminCommand::AddLearner(_) => ("add_member", &self.add_member),
            AdminCommand::Promote(_) => ("promote_member", &self.promote_member),
            AdminCommand::Remove(_) => ("remove_member", &self.remove_member),
            AdminCommand::Change(_) => ("change_members", &self.change_members),
            AdminCommand::Snapshot => ("snapshot", &self.snapshot),
            AdminCommand::Compact => ("compact", &self.compact),
        };
        (key, action.as_ref())
    }

    pub(crate) fn changes_members_at_once(&self) -> bool {
        self.change_members.is_some()
    }

    /// Returns the kinds of the declared operations.
    pub(crate) fn kinds(&self) -> BTreeSet<AdminCommandKind> {
        let commands = Admin::commands().into_iter();
        let declared = commands.filter(|command| self.operation(command).1.is_some());
        declared.map(|command| command.kind()).collect()
    }
}

/// A fault that consists of the target's own commands.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CustomFault {
    inject: Action,
    confirm: Option<Action>,
    heal: Option<Action>,
    role: Option<String>,
    nodes: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    stops_node: bool,
    kind: Option<DataOperation>,
}

impl CustomFault {
    /// Returns the key of `step`, and its value.
    pub(crate) fn step(&self, step: CustomStep) -> (&'static str, Option<&Action>) {
        match step {
            CustomStep::Inject => ("inject", Some(&self.inject)),
            CustomStep::Confirm => ("confirm", self.confirm.as_ref()),
            CustomStep::Heal => ("heal", self.heal.as_ref()),
        }
    }
}

/// The patterns that are matched against the nodes' output.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Logs {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) fail: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ignore: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) restart: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) events: BTreeMap<String, String>,
}

impl Logs {
    fn check(&self) -> Result<(), SystemError> {
        let fail = self.fail.iter().map(|regex| ("fail".to_owned(), regex));
        let ignore = self.ignore.iter().map(|regex| ("ignore".to_owned(), regex));
        let restart = self
            .restart
            .iter()
            .map(|regex| ("restart".to_owned(), regex));
        let events = self
            .events
            .iter()
            .map(|(name, regex)| (format!("events.{name}"), regex));
        for (key, pattern) in fail.chain(ignore).chain(restart).chain(events) {
            match Regex::new(pattern) {
                Err(error) => bail!("logs.{key}: invalid regular expression {pattern:?}: {error}"),
                Ok(regex) if regex.is_match("") => {
                    bail!("logs.{key}: {pattern:?} matches an empty line; make it more specific")
                }
                Ok(_) => {}
            }
        }
        Ok(())
    }
}

impl Description {
    /// Returns the topology of a cluster of `nodes` nodes, and the faults that apply to it.
    pub(crate) fn model(&self, nodes: u16) -> ClusterModel {
        let roles = self.roles();
        let custom = self.faults.iter().map(|(name, fault)| {
            let declaration = CustomDeclaration {
                role: fault.role.clone().unwrap_or_else(|| roles[0].name.clone()),
                nodes: fault.nodes.as_deref().unwrap_or(SELECTORS[0]).to_owned(),
                may_stop: fault.stops_node,
                kind: fault.kind,
            };
            (name.clone(), declaration)
        });
        let upgrades = roles.iter().filter(|role| role.upgrade.is_some());
        ClusterModel {
            topology: self.topology(nodes),
            admin: self.admin.kinds(),
            events: self.logs.events.keys().cloned().collect(),
            custom: custom.collect(),
            upgrades: upgrades
                .map(|role| (role.name.clone(), role.can_downgrade))
                .collect(),
        }
    }

    /// Returns the commands of all admin operations and faults, each with its key.
    pub(super) fn operation_commands(&self) -> Vec<(String, &[String])> {
        let admin = Admin::commands().map(|command| self.admin.operation(&command));
        let mut all = Vec::from(admin.map(|(key, action)| (format!("admin.{key}"), action)));
        for (name, fault) in &self.faults {
            let steps = [CustomStep::Inject, CustomStep::Confirm, CustomStep::Heal];
            let steps = steps.map(|step| fault.step(step));
            all.extend(steps.map(|(key, action)| (format!("faults.{name}.{key}"), action)));
        }
        let commands = all.into_iter().filter_map(|(key, action)| match action? {
            Action::Command(command) => Some((key, command.as_slice())),
            Action::Request(_) => None,
        });
        let external = self.external.iter().flat_map(super::External::commands);
        commands.chain(external).collect()
    }

    /// Validates the three tables, and `[external]`.
    pub(super) fn check_operations(&self) -> Result<(), SystemError> {
        self.check_admin()?;
        for (name, fault) in &self.faults {
            let key = format!("faults.{name}");
            check_name(&key, name)?;
            if name.parse::<Nemesis>().is_ok() || self.roles.contains_key(name) {
                bail!("{key}: {name} is already a nemesis or a role; choose another name");
            }
            if fault.stops_node && fault.heal.is_none() && self.external.is_some() {
                bail!(
                    "{key}.stops_node: in an external cluster, add a `heal` that starts the node"
                );
            }
            if let Some(role) = &fault.role {
                self.check_role_name(&format!("{key}.role"), role)?;
            }
            if let Some(nodes) = &fault.nodes {
                let known = names::exact("value", nodes, SELECTORS);
                known.map_err(|error| SystemError::at(format!("{key}.nodes"), error))?;
            }
        }
        self.logs.check()?;
        self.check_external()
    }

    /// Checks the prerequisites of each declared operation. All but snapshots and compactions need
    /// a known leader, and a membership change needs ways both to add and to remove a member.
    fn check_admin(&self) -> Result<(), SystemError> {
        let admin = &self.admin;
        if let Some(role) = &admin.role {
            self.check_role_name("admin.role", role)?;
        }
        // The admin role is the same for any number of nodes.
        let role = &self.roles()[self.topology(0).admin_role];
        let can_add = admin.add_member.is_some() || role.join.is_some();
        let can_add_and_remove = can_add && admin.remove_member.is_some();
        for command in Admin::commands() {
            let (key, action) = admin.operation(&command);
            if action.is_none() {
                continue;
            }
            let needed = match command.kind() {
                AdminCommandKind::Snapshot | AdminCommandKind::Compact => continue,
                AdminCommandKind::Membership if !can_add_and_remove => {
                    "`remove_member`, and `add_member` or the role's `join`".to_owned()
                }
                _ if role.reports_leader() => continue,
                _ if role.prefix.is_empty() => "`client.reports_leader = true`".to_owned(),
                _ => format!("`{}reports_leader = true`", role.prefix),
            };
            bail!("admin.{key}: this operation requires {needed}");
        }
        Ok(())
    }
}
