//! Validates admin commands, custom faults and log patterns.

use super::super::operations::{Admin, SELECTORS};
use super::super::{Description, SystemError};
use super::names::{check_name, check_role_name};
use crate::config::names;
use ordeal_nemesis::backend::AdminCommandKind;
use ordeal_nemesis::planner::Nemesis;

/// Validates `[admin]`, `[faults]` and `[logs]`.
pub(super) fn check_operations(description: &Description) -> Result<(), SystemError> {
    check_admin(description)?;

    for (name, fault) in &description.faults {
        let key = format!("faults.{name}");
        check_name(&key, name)?;
        if name.parse::<Nemesis>().is_ok() || description.roles.contains_key(name) {
            bail!("{key}: {name} is already a nemesis or a role; choose another name");
        }
        if fault.stops_node && fault.heal.is_none() && description.external.is_some() {
            bail!("{key}.stops_node: in an external cluster, add a `heal` that starts the node");
        }
        if let Some(role) = &fault.role {
            check_role_name(description, &format!("{key}.role"), role)?;
        }
        if let Some(nodes) = &fault.nodes {
            let known = names::exact("value", nodes, SELECTORS);
            known.map_err(|error| SystemError::at(format!("{key}.nodes"), error))?;
        }
    }

    description.logs.check()
}

/// Checks the prerequisites of each declared operation. All but snapshots and compactions need
/// a known leader, and a membership change needs ways both to add and to remove a member.
fn check_admin(description: &Description) -> Result<(), SystemError> {
    let admin = &description.admin;
    if let Some(role) = &admin.role {
        check_role_name(description, "admin.role", role)?;
    }

    // The admin role is the same for any number of nodes.
    let role = &description.roles()[description.topology(0).admin_role];
    let can_add = admin.add_member.is_some() || role.join.is_some();
    let can_add_and_remove = can_add && admin.remove_member.is_some();

    for command in Admin::examples() {
        let (key, action) = admin.operation(&command);
        if action.is_none() {
            continue;
        }
        let kind = command.kind();
        let needs_leader = !matches!(kind, AdminCommandKind::Snapshot | AdminCommandKind::Compact);
        let needed = if matches!(kind, AdminCommandKind::Membership) && !can_add_and_remove {
            "`remove_member`, and `add_member` or the role's `join`".to_owned()
        } else if !needs_leader || role.reports_leader() {
            continue;
        } else if role.prefix.is_empty() {
            // The file has no `[roles]`, so the key belongs to `[client]`.
            "`client.reports_leader = true`".to_owned()
        } else {
            format!("`{}reports_leader = true`", role.prefix)
        };
        bail!("admin.{key}: this operation requires {needed}");
    }
    Ok(())
}
