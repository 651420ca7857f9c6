//! The result of a client program's `status` request.

use super::response::find_node;
use crate::target::parts::{Replica, Status};
use crate::target::{ClockOffset, NodeReport};
use ordeal_nemesis::Node;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::SystemTime;

/// The properties of a target that determine how its status is read.
#[derive(Clone, Debug)]
pub(super) struct StatusFormat {
    /// Whether a status without `is_leader` means that the node is not serving.
    pub(super) reports_leader: bool,
    /// Whether the status has `groups`: the node's shards, each with its own `is_leader`.
    pub(super) has_shards: bool,
    /// Whether the fields of client protocol 2 are read. A client of protocol 1 may use their names
    /// for something else.
    pub(super) has_details: bool,
    /// Whether the fields of the membership are read. A target that changes its members needs them
    /// in either protocol.
    pub(super) has_members: bool,
    /// The address of each node.
    pub(super) cluster: Vec<Ipv4Addr>,
    /// The node that each of the roles' `hostnames` refers to.
    pub(super) hostnames: BTreeMap<String, Node>,
}

impl StatusFormat {
    /// Parses `result`, which was requested at `sent`. Returns `None` if the node is not serving.
    ///
    /// # Errors
    /// If a field has the wrong type, or names an unknown node.
    pub(super) fn parse(&self, result: &Value, sent: SystemTime) -> Result<Option<Status>, String> {
        let empty = Map::new();
        let fields = result.as_object().unwrap_or(&empty);
        // `leads` is the old name. It takes precedence, because an old client may use `is_leader`
        // for something else.
        let claims_leadership = ["leads", "is_leader"]
            .iter()
            .find_map(|name| fields.get(*name)?.as_bool());
        let shards = self.has_shards.then(|| self.shards(fields)).transpose()?;
        let leads_a_shard = shards
            .as_ref()
            .map(|shards| shards.values().any(|replica| replica.leads));

        let role = match leads_a_shard.or(claims_leadership) {
            _ if !self.reports_leader => "up",
            Some(true) => "leader",
            Some(false) => "follower",
            None if self.has_details && fields.contains_key("groups") => {
                return Err("it has `groups`; add a [groups] table to the target".to_owned());
            }
            None if self.has_details => {
                // A missing or null `is_leader` means "not serving". Any other type is an error.
                return field::<bool>(fields, "is_leader").map(|_| None);
            }
            None => return Ok(None),
        };
        let mut status = Status::from(NodeReport {
            role: role.to_owned(),
            leads: role == "leader",
            term: fields.get("term").and_then(Value::as_u64).unwrap_or(0),
            ..NodeReport::default()
        });
        status.shards = shards;
        if self.has_details {
            read_details(fields, sent, &mut status)?;
        }
        if self.has_members {
            self.read_members(fields, &mut status)?;
        }
        Ok(Some(status))
    }

    /// Reads the node's replica of each shard from the field `groups`.
    fn shards(&self, fields: &Map<String, Value>) -> Result<BTreeMap<String, Replica>, String> {
        let groups: BTreeMap<String, Map<String, Value>> = field(fields, "groups")?
            .ok_or("it has no `groups`; report `{}` for a node that belongs to none")?;

        let mut shards = BTreeMap::new();
        for (name, fields) in groups {
            let replica = self
                .replica(&fields)
                .map_err(|problem| format!("in the group {name:?}, {problem}"))?;
            shards.insert(name, replica);
        }
        Ok(shards)
    }

    fn replica(&self, fields: &Map<String, Value>) -> Result<Replica, String> {
        let leads = self.reports_leader
            && field(fields, "is_leader")?.ok_or("`is_leader` is missing; report true or false")?;
        Ok(Replica {
            leads,
            term: field(fields, "term")?.unwrap_or(0),
            applied: field(fields, "applied")?,
            members: self.nodes(fields, "members")?.filter(|it| !it.is_empty()),
            can_lead: field(fields, "can_lead")?.unwrap_or(true) || leads,
        })
    }

    fn read_members(&self, fields: &Map<String, Value>, status: &mut Status) -> Result<(), String> {
        status.is_changing_members = field(fields, "is_changing_members")?.unwrap_or(false);
        status.members = self.nodes(fields, "members")?;
        status.learners = self.nodes(fields, "learners")?.unwrap_or_default();
        Ok(())
    }

    /// Reads the list of nodes in the field `name`. Each may be a host name or an address.
    fn nodes(
        &self,
        fields: &Map<String, Value>,
        name: &str,
    ) -> Result<Option<BTreeSet<Node>>, String> {
        let nodes = field::<Vec<String>>(fields, name)?.map(|names| {
            let find = |node: &String| {
                let named = self.hostnames.get(node.split(':').next().unwrap_or(node));
                named.map_or_else(|| find_node(&self.cluster, name, node), |known| Ok(*known))
            };
            names.iter().map(find).collect()
        });
        nodes.transpose()
    }
}

/// Reads the fields that describe the node's log, its state and its clock.
fn read_details(
    fields: &Map<String, Value>,
    sent: SystemTime,
    status: &mut Status,
) -> Result<(), String> {
    let number = |name| field::<u64>(fields, name);
    let report = &mut status.report;
    report.term = number("term")?.unwrap_or(0);
    report.applied = number("applied")?;
    report.last = number("last_index")?.or(report.applied).unwrap_or(0);
    report.installed = number("snapshots_installed")?;
    report.silent_ms = number("primary_silent_ms")?;
    status.first_index = number("first_index")?.unwrap_or(0);
    status.snapshot_index = number("snapshot_index")?.unwrap_or(0);

    let clock = number("wall_clock_ns")?;
    report.ahead = clock.and_then(|ns| ClockOffset::estimate(ns, sent, SystemTime::now()));

    status.digest = field(fields, "digest")?.map(|digest: Value| match digest {
        Value::String(text) => text,
        other => other.to_string(),
    });
    if status.digest.is_some() && report.applied.is_none() {
        return Err("the status has a `digest` but no `applied` index; report both".to_owned());
    }
    Ok(())
}

/// Deserializes the field `name`. Returns `None` if it is missing or null.
fn field<T: DeserializeOwned>(
    fields: &Map<String, Value>,
    name: &str,
) -> Result<Option<T>, String> {
    let value = fields.get(name).filter(|value| !value.is_null());
    let parsed = value.map(T::deserialize).transpose();
    parsed.map_err(|error| format!("the status field `{name}` is invalid: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn parse(has_details: bool, result: &Value) -> Result<Option<Status>, String> {
        let format = StatusFormat {
            has_shards: false,
            reports_leader: true,
            has_details,
            has_members: has_details,
            cluster: vec![[10, 77, 0, 1].into(), [10, 77, 0, 2].into()],
            hostnames: [("db".to_owned(), Node(1))].into(),
        };
        format.parse(result, SystemTime::now())
    }

    #[test]
    fn members_may_be_names_or_addresses() {
        let result = json!({"is_leader": true, "members": ["n1", "10.77.0.2:80"], "applied": 7});
        let status = parse(true, &result).unwrap().unwrap();
        assert_eq!(status.members, Some([Node(1), Node(2)].into()));
        let named = parse(true, &json!({"is_leader": true, "members": ["db:80"]}));
        assert_eq!(named.unwrap().unwrap().members, Some([Node(1)].into()));
        assert_eq!((status.report.applied, status.report.last), (Some(7), 7));
    }

    #[test]
    fn malformed_fields_are_errors_only_in_protocol_2() {
        for (name, value) in [
            ("applied", json!("7")),
            ("members", json!(["n9"])),
            ("digest", json!(1)),
        ] {
            let result = json!({"is_leader": false, name: value});
            assert!(parse(true, &result).unwrap_err().contains(name));
            assert!(parse(false, &result).unwrap().is_some());
        }
    }
}
