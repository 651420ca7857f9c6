//! Validates the names of roles, groups and custom faults, and references to roles.

use super::super::{Description, SystemError};
use crate::config::names;
use ordeal_nemesis::internal::is_reserved;

/// Checks that `name`, the value of `key`, is a role.
pub(super) fn check_role_name(
    description: &Description,
    key: &str,
    name: &str,
) -> Result<(), SystemError> {
    let known = names::exact("role", name, description.roles.keys().map(String::as_str));
    known.map(drop).map_err(|error| SystemError::at(key, error))
}

/// Checks that `name` can name a role, a group or a custom fault. Such names appear in faults like
/// `kill leader of store`, so they must be single words without another meaning there.
pub(super) fn check_name(key: &str, name: &str) -> Result<(), SystemError> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !name.starts_with(|c: char| c.is_ascii_lowercase()) || !name.chars().all(is_plain) {
        bail!(
            "{key}: the name {name:?} must start with a lowercase letter, and consist of lowercase \
             letters, digits and `-`"
        );
    } else if is_reserved(name) {
        bail!("{key}: {name:?} has a meaning in the notation of faults; choose another name");
    }
    Ok(())
}
