//! Finds mistakes in the steps of a theme (the template of an episode) when it is loaded.
//!
//! This cannot be left to the generation of an episode. That skips each alternative that it cannot
//! use, so a typo would look like a fault that the target does not support.
//!
//! A node number that the cluster lacks is not an error, because the size of the cluster varies
//! between runs.

use std::collections::BTreeSet;

use super::{
    choice::{is_empty_wait, variants},
    pool::Pool,
};
use crate::{
    fault::ClusterModel,
    step::{Condition, EARLIER, FIXED_NAMES, Heal, Step, require_command},
};

/// The names that a theme's steps may use.
struct Defined<'a> {
    nodes: BTreeSet<&'a str>,
    faults: BTreeSet<&'a str>,
}

/// Checks every alternative of each of a theme's `lines`, for a target with this `model`.
pub(super) fn check_lines<'a>(
    lines: impl Iterator<Item = &'a str>,
    model: &ClusterModel,
) -> Result<(), String> {
    let mut steps = Vec::new();
    for line in lines {
        for variant in variants(line)? {
            if !is_empty_wait(&variant) {
                steps.push(variant.parse()?);
            }
        }
    }

    let defined = Defined::by(&steps, model);
    for step in &steps {
        check_step(step, &defined, model).map_err(|why| format!("invalid step `{step}`: {why}"))?;
    }
    Ok(())
}

impl<'a> Defined<'a> {
    fn by(steps: &'a [Step], model: &'a ClusterModel) -> Self {
        let mut nodes = model.topology.names();
        nodes.extend(FIXED_NAMES);
        let mut faults = BTreeSet::new();
        for step in steps {
            match step {
                Step::Let { name, .. } => nodes.extend([name.as_str()]),
                Step::Inject { name, .. } => faults.extend(name.as_deref()),
                _ => {}
            }
        }
        Self { nodes, faults }
    }
}

fn check_step(step: &Step, defined: &Defined<'_>, model: &ClusterModel) -> Result<(), String> {
    step.check_count()?;

    let templates = match step {
        Step::Heal(Heal::Named(name)) if name == EARLIER => Vec::new(),
        Step::Await(name) | Step::Heal(Heal::Named(name))
            if !defined.faults.contains(name.as_str()) =>
        {
            return Err(format!("no `as` defines `{name}`"));
        }
        Step::Let { nodes, .. } => vec![nodes],
        Step::Control(control) => control.templates(),
        _ => Vec::from_iter(step.fault().or(step.condition().and_then(Condition::nodes))),
    };
    for template in templates {
        let mut names = template.bound_names();
        if let Some(name) = names.find(|name| !defined.nodes.contains(name)) {
            return Err(format!("no `let` defines `{name}`"));
        }
        for scope in template.scopes() {
            model.check_scope(scope)?;
        }
    }

    // A step such as `inject random network` names a pool of faults, so there is no fault to parse.
    if matches!(step, Step::Inject { fault, .. } if Pool::split(&fault.to_string()).is_some()) {
        return Ok(());
    }
    match step.example_fault(model)? {
        Some(fault) if matches!(step, Step::Admin(_)) => require_command(&fault),
        _ => Ok(()),
    }
}
