//! Expands the abbreviated names in `--nemesis`, before the plan is validated.

use super::draft::Draft;
use super::files::read;
use super::nemeses::Nemeses;
use crate::config::names::{self, UnknownName};
use crate::target::system::{Description, built_in};
use ordeal_nemesis::internal::{ClusterModel, Topology};
use std::path::Path;

/// The cluster size that is assumed for looking up names, if the target gives none.
const FALLBACK_NODES: u16 = 5;

/// Expands abbreviated names in the nemesis of `flags`.
///
/// Besides the built-in names, the target may declare its own. It is the one that `flags` name, or
/// else the one in the file `plan`.
///
/// # Errors
/// If a name is unknown. If a file is unreadable or the plan defines themes, the name may still be
/// valid, so it is left for validation to check.
pub(crate) fn complete_nemesis(flags: &mut Draft, plan: Option<&Path>) -> Result<(), UnknownName> {
    let has_file = |list: &str| list.split(',').map(str::trim).any(names::is_path);
    let Some(list) = flags.nemesis.as_mut().filter(|list| !has_file(list)) else {
        return Ok(());
    };

    // Only a regular file is read here, because a pipe could not be read again later.
    let read_plan = || read(plan.filter(|path| path.is_file())?).ok();
    let declarations = match (&flags.target, plan) {
        (Some(name), _) => Declarations::of_target(name),
        (None, Some(_)) => read_plan().map_or(Declarations::Unreadable, Declarations::of_plan),
        (None, None) => Declarations::Absent,
    };

    let model = declarations.model();
    let is_readable = !matches!(declarations, Declarations::Unreadable);
    let plan_defines_themes = || read_plan().is_some_and(|file| file.theme.is_some());
    match names::expand_nemeses(list, &Nemeses::names(&model)) {
        Ok(expanded) => *list = expanded,
        Err(unknown) if is_readable && !plan_defines_themes() => return Err(unknown),
        Err(_) => {}
    }
    Ok(())
}

/// The faults that a target declares, as far as they are known before validation.
enum Declarations {
    Described(Box<Description>),
    /// The target has no description, and so declares none.
    Absent,
    Unreadable,
}

impl Declarations {
    fn of_target(name: &str) -> Self {
        let described = |system| Self::Described(Box::new(system));
        if names::is_path(name) {
            Description::read(name.as_ref()).map_or(Self::Unreadable, described)
        } else {
            built_in(name).map_or(Self::Absent, described)
        }
    }

    fn of_plan(file: Draft) -> Self {
        match file.system {
            Some(system) if system.check_roles(None).is_ok() => Self::Described(Box::new(system)),
            Some(_) => Self::Unreadable,
            None => Self::of_target(&file.target.unwrap_or_default()),
        }
    }

    /// Returns the model of a cluster of the default size.
    fn model(&self) -> ClusterModel {
        let Self::Described(system) = self else {
            return ClusterModel::new(Topology::uniform(FALLBACK_NODES));
        };
        system.model(u16::try_from(system.default_nodes()).unwrap_or(FALLBACK_NODES))
    }
}
