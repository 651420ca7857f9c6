//! Orders to the bundled node, over its port for administrators.

use super::super::{Administrator, Boxed, OrderFailure};
use super::{answer, reason, send};
use ordeal_nemesis::Node;
use ordeal_nemesis::lever::{Order, OrderKind, Standing};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use target_node::protocol::{NodeId, Role, Status};

/// What the last flag of that name says: `--name=value`, or `--name value`.
pub(super) fn flag_value<'a>(flags: &'a [String], name: &str) -> Option<&'a str> {
    let value = |(place, flag)| match str::strip_prefix(flag, name)? {
        "" => flags.get(place + 1).map(String::as_str),
        value => value.strip_prefix('='),
    };
    let words = flags.iter().map(String::as_str).enumerate();
    words.filter_map(value).next_back()
}

/// All, where nodes agree by Raft; the other modes of replication take none of these.
pub(super) fn orders(flags: &[String]) -> BTreeSet<OrderKind> {
    match flag_value(flags, "--replication") {
        None | Some("raft") => OrderKind::ALL.into(),
        Some(_) => BTreeSet::new(),
    }
}

pub(super) struct RaftAdministrator {
    pub(super) http: reqwest::Client,
    pub(super) base: String,
    pub(super) deadline: Duration,
}

impl Administrator for RaftAdministrator {
    fn order<'a>(&'a mut self, order: &'a Order) -> Boxed<'a, Result<(), OrderFailure>> {
        Box::pin(async move {
            let (path, body) = request(order);
            let url = format!("{}/{path}", self.base);
            let request = self.http.post(url).timeout(self.deadline).json(&body);
            match send(request).await {
                Ok(_) => Ok(()),
                Err(why) if why.outcome.is_info() => Err(OrderFailure::Unclear(reason(why))),
                Err(why) => Err(OrderFailure::Refused(reason(why))),
            }
        })
    }

    fn standing(&mut self) -> Boxed<'_, Result<Standing, String>> {
        Box::pin(async move {
            let request = self.http.get(format!("{}/status", self.base));
            // One that starts or ends says so in the place of its status.
            let status = answer(request.timeout(self.deadline)).await;
            Ok(standing(&status.map_err(reason)?))
        })
    }
}

/// Where an order goes, and what it says there.
fn request(order: &Order) -> (&'static str, Value) {
    match order {
        Order::AddLearner(node) => ("cluster/add-learner", json!({ "id": node.0 })),
        Order::Promote(node) => ("cluster/promote", json!({ "id": node.0 })),
        Order::Remove(node) => ("cluster/remove", json!({ "id": node.0 })),
        Order::Change(voters) => {
            let voters: Vec<u16> = voters.iter().map(|node| node.0).collect();
            ("cluster/change", json!({ "voters": voters }))
        }
        Order::Transfer(to) => ("cluster/transfer", json!({ "to": to.0 })),
        Order::Campaign => ("admin/campaign", json!({ "pre": false })),
        Order::StepDown => ("admin/step-down", json!({})),
        Order::Snapshot => ("admin/snapshot", json!({})),
        Order::Compact => ("admin/compact", json!({ "keep": 0 })),
    }
}

fn standing(status: &Status) -> Standing {
    Standing {
        leads: status.role == Role::Leader,
        term: status.term,
        voters: nodes(&status.voters),
        learners: nodes(&status.learners),
        is_settled: status.outgoing.is_empty() && status.members_index <= status.commit,
        members_index: status.members_index,
        last: status.last,
        first: status.first,
        snapshot: status.snapshot,
        applied: status.applied,
    }
}

/// Every id of ours is one of a node of ours.
fn nodes(ids: &[NodeId]) -> BTreeSet<Node> {
    let ids = ids.iter().filter_map(|id| u16::try_from(*id).ok());
    ids.map(Node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_raft_takes_orders_of_these_kinds() {
        let orders = |flags: &[&str]| {
            let flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
            orders(&flags)
        };
        assert_eq!(orders(&[]), OrderKind::ALL.into());
        assert_eq!(orders(&["--replication", "raft"]), OrderKind::ALL.into());
        assert!(orders(&["--replication=quorum"]).is_empty());
        assert!(orders(&["--pre-vote", "off", "--replication", "sync"]).is_empty());
    }
}
