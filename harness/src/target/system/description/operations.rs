//! The `[admin]`, `[faults]` and `[logs]` tables of a `target.toml`.

use super::SystemError;
use super::values::{KeyedArgs, is_default};
#[cfg(test)]
use crate::config::schema::generation as schema;
use ordeal_nemesis::backend::{AdminCommand, AdminCommandKind};
use ordeal_nemesis::internal::{CustomDeclaration, CustomStep, DataOperation};
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The values of a custom fault's `nodes` key. The first is the default.
pub(super) const SELECTORS: [&str; 6] =
    ["one", "minority", "majority", "leader", "followers", "all"];

/// The way in which an admin command or a step of a custom fault is performed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    untagged,
    expecting = "expected a command as a list of strings, or \"client\""
)]
pub(crate) enum Action {
    Command(Vec<String>),
    Request(Recipient),
}

impl Action {
    /// Returns the action's command under `key`, unless the action is a request to the client.
    fn command(&self, key: String) -> Option<KeyedArgs<'_>> {
        match self {
            Action::Command(args) => Some(KeyedArgs { key, args }),
            Action::Request(_) => None,
        }
    }
}

/// The string `"client"`, which makes an action a request to the client program.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Recipient {
    Client,
}

/// The `[admin]` table: how each admin command is performed on the nodes of `role`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Admin {
    /// The role that receives these commands. The default is the first.
    pub(super) role: Option<String>,
    /// Makes `{member}` the leader.
    transfer_leader: Option<Action>,
    /// Makes the leader give up its leadership.
    step_down: Option<Action>,
    /// Makes a follower start an election.
    campaign: Option<Action>,
    /// Adds `{member}` to the cluster.
    pub(super) add_member: Option<Action>,
    /// Makes `{member}` a voter, if `add_member` adds a learner.
    promote_member: Option<Action>,
    /// Removes `{member}` from the cluster.
    pub(super) remove_member: Option<Action>,
    /// Makes exactly `{members}` the voters, in one change.
    change_members: Option<Action>,
    /// Makes a node take a snapshot.
    snapshot: Option<Action>,
    /// Makes a node discard old data.
    compact: Option<Action>,
    /// Whether the voters change only through these operations, which succeed only once the change
    /// has been applied by the recipient.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) manual_membership: bool,
}

impl Admin {
    /// Returns one command of each variant, in order to enumerate the keys. The arguments are
    /// dummies.
    pub(super) fn examples() -> [AdminCommand; 9] {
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

    /// Returns the declared operations that are commands.
    pub(super) fn commands(&self) -> Vec<KeyedArgs<'_>> {
        let commands = Admin::examples().into_iter().filter_map(|example| {
            let (key, action) = self.operation(&example);
            action?.command(format!("admin.{key}"))
        });
        commands.collect()
    }

    pub(crate) fn changes_members_at_once(&self) -> bool {
        self.change_members.is_some()
    }

    /// Returns the kinds of the declared operations.
    pub(crate) fn kinds(&self) -> BTreeSet<AdminCommandKind> {
        let commands = Admin::examples().into_iter();
        let declared = commands.filter(|command| self.operation(command).1.is_some());
        declared.map(|command| command.kind()).collect()
    }
}

/// A `[faults.NAME]` table: a fault that the user defines by commands or client requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct CustomFault {
    /// Starts the fault on one node.
    inject: Action,
    /// Succeeds once the fault has had an effect. Without it, the success of `inject` counts.
    confirm: Option<Action>,
    /// Ends the fault.
    pub(super) heal: Option<Action>,
    /// The role whose nodes are affected. The default is the first.
    pub(super) role: Option<String>,
    /// The nodes that generated schedules choose, such as `one` or `leader`.
    #[cfg_attr(test, schemars(extend("enum" = SELECTORS)))]
    pub(super) nodes: Option<String>,
    /// Whether the fault may make the node exit or stop serving.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) stops_node: bool,
    /// Set if this moves or discards data, so that other faults should interrupt it.
    #[cfg_attr(test, schemars(with = "Option<schema::Variant<DataOperation>>"))]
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

    /// Returns the steps that are commands. `name` is the fault's name.
    pub(super) fn commands(&self, name: &str) -> Vec<KeyedArgs<'_>> {
        let steps = [CustomStep::Inject, CustomStep::Confirm, CustomStep::Heal];
        let commands = steps.into_iter().filter_map(|step| {
            let (key, action) = self.step(step);
            action?.command(format!("faults.{name}.{key}"))
        });
        commands.collect()
    }

    /// Returns the fault as the planner sees it. `first_role` is the name of the first role.
    pub(super) fn declaration(&self, first_role: &str) -> CustomDeclaration {
        CustomDeclaration {
            role: self.role.as_deref().unwrap_or(first_role).to_owned(),
            nodes: self.nodes.as_deref().unwrap_or(SELECTORS[0]).to_owned(),
            may_stop: self.stops_node,
            kind: self.kind,
        }
    }
}

/// The patterns that are matched against the nodes' output.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Logs {
    /// A matching line fails the run.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) fail: Vec<String>,
    /// The exceptions to `fail`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ignore: Vec<String>,
    /// A matching line announces an intended exit, after which the node is started again.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) restart: Vec<String>,
    /// Patterns whose matches count as coverage, by the name of the event.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) events: BTreeMap<String, String>,
}

impl Logs {
    /// Checks that each pattern is a regular expression that does not match an empty line.
    pub(super) fn check(&self) -> Result<(), SystemError> {
        for (key, patterns) in [
            ("fail", &self.fail),
            ("ignore", &self.ignore),
            ("restart", &self.restart),
        ] {
            for pattern in patterns {
                check_pattern(key, pattern)?;
            }
        }
        for (name, pattern) in &self.events {
            check_pattern(&format!("events.{name}"), pattern)?;
        }
        Ok(())
    }
}

fn check_pattern(key: &str, pattern: &str) -> Result<(), SystemError> {
    match Regex::new(pattern) {
        Err(error) => bail!("logs.{key}: invalid regular expression {pattern:?}: {error}"),
        Ok(regex) if regex.is_match("") => {
            bail!("logs.{key}: {pattern:?} matches an empty line; make it more specific")
        }
        Ok(_) => Ok(()),
    }
}
