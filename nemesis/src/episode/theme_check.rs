//! Finds the mistakes in a theme. The writer skips each alternative that it cannot use, so it would
//! take a mistake for something that the target does not support.

use std::collections::BTreeSet;

use super::{
    choice::{is_empty_wait, variants},
    deck::Deck,
    theme::Theme,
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

impl Theme {
    /// Checks the keys, and every alternative of every step, for a target with this `model`.
    ///
    /// # Errors
    ///
    /// Fails with the first mistake. A fault that the target does not support is no mistake.
    pub fn check(&self, model: &ClusterModel) -> Result<(), String> {
        self.check_keys()?;
        let mut steps = Vec::new();
        for line in self.lines() {
            for variant in variants(line)? {
                if !is_empty_wait(&variant) {
                    steps.push(variant.parse()?);
                }
            }
        }
        let defined = Defined::by(&steps, model);
        for step in &steps {
            check_step(step, &defined, model)
                .map_err(|why| format!("invalid step `{step}`: {why}"))?;
        }
        Ok(())
    }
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
    if matches!(step, Step::Inject { fault, .. } if Deck::split(&fault.to_string()).is_some()) {
        return Ok(());
    }
    match step.example_fault(model)? {
        Some(fault) if matches!(step, Step::Admin(_)) => require_command(&fault),
        _ => Ok(()),
    }
}
