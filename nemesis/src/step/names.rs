//! Checks before a run that steps use only defined names, and that their faults are possible.
//!
//! The nodes of a placeholder such as `$leader` are known only at run time. A fault is therefore
//! checked with *example nodes*, and is accepted if some choice of them makes it valid.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use rand::{SeedableRng, rngs::ChaCha8Rng, seq::SliceRandom};

use super::{
    condition::Condition,
    control::Control,
    template::{Bindings, Template, Unbound},
    time::EXAMPLE_ELECTION,
};
use crate::{
    fault::{ActionSpec, ClusterModel, FaultKind, FaultSpec},
    node::Node,
    text::joined,
};

/// The number of assignments of example nodes with which a fault is tried.
const ASSIGNMENTS_MAX: u64 = 64;

/// The node and fault names that the steps so far have defined.
#[derive(Clone)]
pub(crate) struct BoundNames<'a> {
    model: &'a ClusterModel,
    nodes: Names,
    faults: BTreeSet<String>,
    /// The results of [`BoundNames::fault`], shared by all clones. Rounds repeat their steps, and
    /// an impossible fault takes many attempts to rule out.
    checked: Rc<RefCell<Checked>>,
}

/// The example nodes of each name.
type Names = BTreeMap<String, Vec<Node>>;

/// The outcome for each template and state of the names.
type Checked = BTreeMap<(String, Names), Result<FaultSpec, String>>;

impl<'a> BoundNames<'a> {
    pub(crate) fn new(model: &'a ClusterModel) -> Self {
        Self {
            model,
            nodes: BTreeMap::new(),
            faults: BTreeSet::new(),
            checked: Rc::default(),
        }
    }

    /// Binds `name` to placeholder nodes, as many as `template` will resolve to.
    pub(crate) fn bind(&mut self, name: &str, template: &Template) -> Result<(), String> {
        self.check_names_and_nodes(template)?;
        let mut bindings = Bindings {
            topology: &self.model.topology,
            leaders: &self.model.topology.members(None),
            bound: &self.nodes,
            rng: &mut ChaCha8Rng::seed_from_u64(0),
            except: Vec::new(),
        };
        let nodes = template.nodes(&mut bindings).map_err(unbound_message)?;
        self.nodes.insert(name.to_owned(), nodes);
        Ok(())
    }

    /// Records the name that a step gives its fault with `as`. It must be unique.
    pub(crate) fn name_fault(&mut self, name: Option<&str>) -> Result<(), String> {
        let Some(name) = name else { return Ok(()) };
        if self.faults.contains(name) {
            return Err(format!("the fault name `{name}` is already in use"));
        }
        self.faults.insert(name.to_owned());
        Ok(())
    }

    /// Checks that an earlier step has given a fault this `name`.
    pub(crate) fn check_injected(&self, name: &str) -> Result<(), String> {
        if self.faults.contains(name) {
            return Ok(());
        }
        let known = if self.faults.is_empty() {
            "none".to_owned()
        } else {
            joined(&self.faults, ", ")
        };
        Err(format!(
            "no earlier step injects a fault named `{name}`; known names: {known}"
        ))
    }

    pub(crate) fn check_condition(&self, condition: &Condition) -> Result<(), String> {
        condition
            .nodes()
            .map_or(Ok(()), |nodes| self.check_names_and_nodes(nodes))
    }

    /// Checks the fault in `template`, and returns it with example nodes.
    pub(crate) fn fault(&self, template: &Template) -> Result<FaultSpec, String> {
        let mut checked = self.checked.borrow_mut();
        let known = checked.entry((template.to_string(), self.nodes.clone()));
        known.or_insert_with(|| self.check_fault(template)).clone()
    }

    fn check_fault(&self, template: &Template) -> Result<FaultSpec, String> {
        self.check_names(template)?;
        let fault = self.example(&template.timed(EXAMPLE_ELECTION))?;
        if fault.is_in_first_start() {
            return Err("steps begin after the first start; use a [[fault]] table".to_owned());
        }

        let spares = match &fault.action {
            ActionSpec::Member(fault) => fault.joining(),
            _ => BTreeSet::new(),
        };
        check_nodes_exist(template, self.model.topology.count(), &spares)?;
        // The first argument is a fault id for the error message. Steps have no ids yet.
        let checked = fault.check_nodes(1, &self.model.topology);
        checked.map_err(|error| error.to_string())?;
        Ok(fault)
    }

    /// Checks the admin command in `template`, and returns it with example nodes.
    pub(crate) fn command(&self, template: &Template) -> Result<FaultSpec, String> {
        let fault = self.fault(template)?;
        require_command(&fault)?;
        Ok(fault)
    }

    /// Checks `control`, and returns the faults that it may need, each with its notation.
    pub(crate) fn control(&self, control: &Control) -> Result<Vec<(Template, FaultSpec)>, String> {
        for template in control.templates() {
            self.check_names_and_nodes(template)?;
        }

        if let Control::Election {
            candidate, voters, ..
        } = control
        {
            self.check_candidate(candidate)?;
            // Each use of a name such as `$one` may select another node.
            if voters.as_ref() == Some(candidate) && !candidate.has_placeholder() {
                return Err(format!(
                    "{candidate} is its own only voter; name other nodes after `with`"
                ));
            }
        }

        let faults = control.faults().into_iter();
        faults
            .map(|text| self.fault(&text).map(|fault| (text, fault)))
            .collect()
    }

    fn check_candidate(&self, candidate: &Template) -> Result<(), String> {
        let roles = &self.model.topology.roles;
        if !roles.iter().any(|role| role.reports_leader) {
            return Err("steering an election needs a target that reports its leader".to_owned());
        }

        // The number of nodes that remain after `except` is known only at run time.
        let is_list = !candidate.to_string().contains(" except ");
        let is_group = |name| matches!(name, "all" | "majority" | "followers");
        let words = candidate.names().count() + candidate.literals().count();
        if is_list && (words > 1 || candidate.names().any(is_group)) {
            return Err(format!(
                "expected one candidate, got `{candidate}`; name the voters after `with`"
            ));
        }
        Ok(())
    }

    /// Checks that every `$name` in `template` is defined and every named node exists.
    fn check_names_and_nodes(&self, template: &Template) -> Result<(), String> {
        self.check_names(template)?;
        check_nodes_exist(template, self.model.topology.count(), &BTreeSet::new())
    }

    /// Checks that every `$name` in `template` is a role or was bound by `let`.
    fn check_names(&self, template: &Template) -> Result<(), String> {
        let roles = self.model.topology.names();
        for scope in template.scopes() {
            self.model.check_scope(scope)?;
        }
        let mut names = template.bound_names();
        match names.find(|name| !self.nodes.contains_key(*name) && !roles.contains(name)) {
            Some(name) => Err(format!(
                "`${name}` is not defined; bind it with `let` in an earlier step"
            )),
            None => Ok(()),
        }
    }

    /// Returns the fault of `template` with example nodes for its names, distinct ones if possible.
    fn example(&self, template: &Template) -> Result<FaultSpec, String> {
        let topology = &self.model.topology;
        let count = self.model.topology.count();
        let used: Vec<Node> = template.literals().collect();
        let unused = Node::first(count).find(|node| !used.contains(node));
        // The first example leader is a node that the template does not name, so that the two
        // differ.
        let example_leaders = unused.into_iter().chain(Node::first(count)).cycle();

        // Try several assignments, because two placeholders may get the same node by chance.
        let mut fallback = Err(String::new());
        for (seed, leader) in (0..ASSIGNMENTS_MAX).zip(example_leaders) {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            // A shuffle ignores `except` in the `let` steps. One attempt, arbitrarily the second,
            // therefore keeps the nodes that `bind` chose, which respect it.
            let bound = if seed == 1 {
                self.nodes.clone()
            } else {
                self.shuffled(&mut rng)
            };
            let leaders: Vec<Node> = [leader].into_iter().chain(Node::first(count)).collect();
            let mut bindings = Bindings {
                topology,
                leaders: &leaders,
                bound: &bound,
                rng: &mut rng,
                except: Vec::new(),
            };

            let text = template.fill(&mut bindings).map_err(unbound_message)?;
            match self.model.parse(&text) {
                Ok(fault) if fault.check_nodes(1, topology).is_ok() => return Ok(fault),
                // Keep the first fault that parses, or else the last error.
                other if fallback.is_err() => fallback = other,
                _ => {}
            }
        }
        fallback
    }

    /// Returns the `let` bindings with each node replaced by a random one of the same role.
    fn shuffled(&self, rng: &mut ChaCha8Rng) -> Names {
        let topology = &self.model.topology;
        // For each role, its nodes in a random order, which repeats if there are too few.
        let mut unused = BTreeMap::new();
        let mut replace = |node: &Node| {
            let role = topology.role_of(*node).name.as_str();
            let nodes = unused.entry(role).or_insert_with(|| {
                let mut nodes = topology.members(Some(role));
                nodes.shuffle(rng);
                nodes.into_iter().cycle()
            });
            nodes.next()
        };

        let bound = self.nodes.iter().map(|(name, nodes)| {
            let mut nodes: Vec<Node> = nodes.iter().filter_map(&mut replace).collect();
            nodes.sort();
            (name.clone(), nodes)
        });
        bound.collect()
    }
}

/// Checks that an `admin` step can have `fault`.
pub(crate) fn require_command(fault: &FaultSpec) -> Result<(), String> {
    let class = fault.class();
    if class.uses_admin_commands() || class == FaultKind::Upgrade {
        return Ok(());
    }
    Err(format!(
        "a {class} fault is not an admin command; use `inject` instead"
    ))
}

/// Checks that every node named in `template` is in the cluster or in `spares`.
fn check_nodes_exist(
    template: &Template,
    count: u16,
    spares: &BTreeSet<Node>,
) -> Result<(), String> {
    let is_missing = |node: &Node| node.0 > count && !spares.contains(node);
    match template.literals().find(is_missing) {
        Some(node) => Err(format!("{node} does not exist in a {count}-node cluster")),
        None => Ok(()),
    }
}

fn unbound_message(unbound: Unbound) -> String {
    match unbound {
        Unbound::NoLeader => "there is no leader".to_owned(),
        Unbound::NoNodes(why) => why,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::Topology;

    #[test]
    fn election_needs_one_candidate_and_another_voter() {
        let model = ClusterModel::new(Topology::uniform(3));
        let check = |line: &str| BoundNames::new(&model).control(&line.parse().unwrap());
        assert!(check("elect n1 with n2").is_ok());
        assert!(
            check("elect n1 with n1")
                .unwrap_err()
                .contains("only voter")
        );
        assert!(
            check("elect $followers")
                .unwrap_err()
                .contains("one candidate")
        );
    }

    #[test]
    fn edge_between_two_names_is_accepted_if_they_can_differ() {
        let model = ClusterModel::new(Topology::uniform(3));
        let mut names = BoundNames::new(&model);
        for name in ["a", "b", "c", "d"] {
            names.bind(name, &"$one".parse().unwrap()).unwrap();
        }
        let check = |to| names.fault(&format!("packets $a -> ${to}: loss 5%").parse().unwrap());
        assert!(check("b").is_ok() && check("c").is_ok());
        assert!(check("a").is_err());
    }
}
