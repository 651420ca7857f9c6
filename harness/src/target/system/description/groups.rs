//! The `[groups]` table of a `target.toml`, for systems whose nodes report their shards.

use super::{Description, Protocol, SystemError, is_default};
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::internal::{Electorate, Sharding};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;

/// The rules that all reported groups share.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Groups {
    /// The role whose nodes hold the groups. The default is the first.
    role: Option<String>,
    /// The usual number of members of a group. The default is all nodes of the role.
    replicas: Option<NonZeroU16>,
    #[serde(default, skip_serializing_if = "is_default")]
    elected_by: Electorate,
}

impl Description {
    pub(super) fn sharding(&self) -> Option<Sharding> {
        let groups = self.groups.as_ref()?;
        let first_role = || self.roles().swap_remove(0).name;
        Some(Sharding {
            role: groups.role.clone().unwrap_or_else(first_role),
            replicas: groups.replicas.map_or(u16::MAX, NonZeroU16::get),
            electorate: groups.elected_by,
            focus: None,
        })
    }

    /// Validates `has_leader` and `[groups]`.
    pub(super) fn check_groups(&self) -> Result<(), SystemError> {
        if !self.has_leader && (self.reports_leader() || !self.failover) {
            bail!(
                "has_leader: `false` contradicts `reports_leader = true` and `failover = false`; \
                 remove one of them"
            );
        }
        let Some(sharding) = self.sharding() else {
            return Ok(());
        };

        let mut roles = self.roles().into_iter();
        let Some(role) = roles.find(|role| role.name == sharding.role) else {
            return self.check_role_name("groups.role", &sharding.role);
        };
        let needed = if role.has_status != Some(true) {
            "a status: set `reports_leader` or `has_status`"
        } else if self.client.protocol() != Protocol::V2 {
            "`client.protocol = 2`"
        } else if sharding.electorate == Electorate::Leaders && !role.reports_leader() {
            "`reports_leader = true`, because of `elected_by`"
        } else if role.group.is_some() || !self.failover {
            "a role without `group`, and a target without `failover = false`"
        } else if self.admin.kinds().contains(&AdminCommandKind::Membership) {
            "a custom fault with `kind = \"move\"` in place of the membership commands of [admin]"
        } else {
            return Ok(());
        };
        bail!("groups: this table requires {needed}")
    }
}
