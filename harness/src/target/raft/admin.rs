//! Admin commands for the bundled node, sent to its admin port.

use super::super::{AdminClient, AdminFailure, BoxFuture};
use super::{error_message, fetch_json, send};
use ordeal_nemesis::Node;
use ordeal_nemesis::backend::{AdminCommand, AdminCommandKind, NodeStatus};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use target_node::protocol::{NodeId, Role, Status};

/// Returns the value of the last occurrence of the flag `name`, given as `--name=value` or as
/// `--name value`.
pub(super) fn flag_value<'a>(flags: &'a [String], name: &str) -> Option<&'a str> {
    let value = |(index, flag)| match str::strip_prefix(flag, name)? {
        "" => flags.get(index + 1).map(String::as_str),
        value => value.strip_prefix('='),
    };
    let args = flags.iter().map(String::as_str).enumerate();
    args.filter_map(value).next_back()
}

/// Returns true if `flags` select a replication mode other than Raft.
pub(crate) fn replaces_raft(flags: &[String]) -> bool {
    flag_value(flags, "--replication").is_some_and(|mode| mode != "raft")
}

/// Returns true if nodes that are started with `flags` replicate through quorums, without a leader.
pub(crate) fn uses_quorums(flags: &[String]) -> bool {
    flag_value(flags, "--replication") == Some("quorum")
}

/// Returns the admin commands that nodes started with `flags` support: all of them under Raft, and
/// none in the other replication modes.
pub(super) fn supported_commands(flags: &[String]) -> BTreeSet<AdminCommandKind> {
    if replaces_raft(flags) {
        BTreeSet::new()
    } else {
        AdminCommandKind::ALL.into()
    }
}

/// A client of one node's admin API.
pub(super) struct RaftAdministrator {
    pub(super) http: reqwest::Client,
    pub(super) base: String,
    pub(super) deadline: Duration,
}

impl AdminClient for RaftAdministrator {
    fn order<'a>(
        &'a mut self,
        command: &'a AdminCommand,
    ) -> BoxFuture<'a, Result<(), AdminFailure>> {
        Box::pin(async move {
            let (path, body) = request(command);
            let url = format!("{}/{path}", self.base);
            let request = self.http.post(url).timeout(self.deadline).json(&body);
            match send(request).await {
                Ok(_) => Ok(()),
                Err(reply) if reply.outcome.is_info() => {
                    Err(AdminFailure::Unclear(error_message(reply)))
                }
                Err(reply) => Err(AdminFailure::Refused(error_message(reply))),
            }
        })
    }

    fn standing(&mut self) -> BoxFuture<'_, Result<NodeStatus, String>> {
        Box::pin(async move {
            let request = self.http.get(format!("{}/status", self.base));
            // A node that is starting or stopping returns an error instead of its status.
            let status = fetch_json(request.timeout(self.deadline)).await;
            Ok(convert_status(&status.map_err(error_message)?))
        })
    }
}

/// Returns the API path and the JSON body of an admin command.
fn request(command: &AdminCommand) -> (&'static str, Value) {
    match command {
        AdminCommand::AddLearner(node) => ("cluster/add-learner", json!({ "id": node.0 })),
        AdminCommand::Promote(node) => ("cluster/promote", json!({ "id": node.0 })),
        AdminCommand::Remove(node) => ("cluster/remove", json!({ "id": node.0 })),
        AdminCommand::Change(voters) => {
            let voters: Vec<u16> = voters.iter().map(|node| node.0).collect();
            ("cluster/change", json!({ "voters": voters }))
        }
        AdminCommand::Transfer(to) => ("cluster/transfer", json!({ "to": to.0 })),
        AdminCommand::Campaign => ("admin/campaign", json!({ "pre": false })),
        AdminCommand::StepDown => ("admin/step-down", json!({})),
        AdminCommand::Snapshot => ("admin/snapshot", json!({})),
        AdminCommand::Compact => ("admin/compact", json!({ "keep": 0 })),
    }
}

fn convert_status(status: &Status) -> NodeStatus {
    NodeStatus {
        leads: status.role == Role::Leader,
        term: status.term,
        voters: nodes(&status.voters),
        learners: nodes(&status.learners),
        // No membership change is in progress: joint consensus is over, and the last change is
        // committed.
        is_settled: status.outgoing.is_empty() && status.members_index <= status.commit,
        members_index: status.members_index,
        last: status.last,
        first: status.first,
        snapshot: status.snapshot,
        applied: status.applied,
    }
}

/// Converts Raft IDs to nodes. The harness uses each node's number as its ID.
fn nodes(ids: &[NodeId]) -> BTreeSet<Node> {
    let ids = ids.iter().filter_map(|id| u16::try_from(*id).ok());
    ids.map(Node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_raft_mode_supports_admin_commands() {
        let supported = |flags: &str| supported_commands(&shlex::split(flags).unwrap());
        for flags in ["", "--replication raft"] {
            assert_eq!(supported(flags), AdminCommandKind::ALL.into());
        }
        assert!(supported("--replication=quorum").is_empty());
        assert!(supported("--pre-vote off --replication sync").is_empty());
    }
}
