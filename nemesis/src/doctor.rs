//! What can be injected here: each class of faults really tried, in a scratch network.
//!
//! Nothing is concluded from versions, files or rights. A cut is available when a packet that
//! passed before it was stopped by it and passed after its heal; a pause, when all threads of a
//! process were seen to stop.
//!
//! Many may examine one machine at once: whatever is written lies in memory or on a file system
//! that nobody else sees. What does not come in time is tried again with more
//! (`probe/budget.rs`).

mod backend_choice;
mod backoff;
mod iptables;
mod seccomp;
mod setting;

use std::collections::BTreeSet;

pub use self::{
    seccomp::choose_disk,
    setting::{Setting, settings},
};
use crate::{
    fault::{FaultClass, PacketEffect, packets::probe as packets},
    network::{Backend, Choice, Switch, SwitchOptions, Wanted},
    probe::{Probe, ProbeRig, in_time},
    sandbox::Sandbox,
    schedule::Schedule,
    text::joined,
};

/// What was found out about one class of faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The class.
    pub fault: FaultClass,
    /// The network's backend, where the fault is one of the network's.
    pub backend: Option<Backend>,
    /// Which effects on packets; where none is named, all.
    pub effects: Vec<PacketEffect>,
    /// By which means it is injected.
    pub mechanism: &'static str,
    /// How it was tried.
    pub probe: String,
    /// What was seen; where it failed, how, and what to install or enable.
    pub result: Result<String, String>,
}

impl Row {
    /// Whether it can be injected here.
    pub fn is_available(&self) -> bool {
        self.result.is_ok()
    }

    /// Whether nobody misses it: something else can do all that it can, or no fault takes it.
    pub fn is_spare(&self) -> bool {
        let spare = [seccomp::MECHANISM, backoff::MECHANISM];
        self.backend == Some(Backend::Iptables) || spare.contains(&self.mechanism)
    }

    /// What it is about: the class, or the effects.
    pub fn subject(&self) -> String {
        match self.effects.as_slice() {
            [] => self.fault.to_string(),
            effects => joined(effects, ", "),
        }
    }

    /// What it is about and what was found, in one line.
    fn summary(&self) -> String {
        let (Ok(found) | Err(found)) = &self.result;
        format!("{}: {found}", self.subject())
    }
}

/// Tries every class of `classes`; rows are in their order. Needs a sandbox without a network, and
/// leaves it so.
pub fn examine(inside: &Sandbox, classes: &BTreeSet<FaultClass>) -> Vec<Row> {
    examine_effects(inside, classes, &PacketEffect::ALL.into())
}

/// The same, and of effects on packets these alone.
fn examine_effects(
    inside: &Sandbox,
    classes: &BTreeSet<FaultClass>,
    effects: &BTreeSet<PacketEffect>,
) -> Vec<Row> {
    let probes = classes
        .iter()
        .filter_map(|class| Some((*class, class.probe()?)));
    let probes: Vec<(FaultClass, Probe)> = probes.collect();
    if probes.is_empty() {
        return Vec::new();
    }
    let network = in_time(|_| Ok(Switch::create(inside, 1, &SwitchOptions::default())?));
    let examined = probes.into_iter().map(|(class, probe)| {
        let is_of_packets = class == FaultClass::Packet;
        let result = match &network {
            Ok(switch) => in_time(|budget| {
                (probe.attempt)(&ProbeRig {
                    sandbox: inside,
                    switch,
                    budget,
                    effects,
                })
            }),
            Err(why) => Err(why.clone()),
        };
        let is_of_network = is_of_packets || class == FaultClass::Partition;
        Row {
            fault: class,
            backend: is_of_network.then_some(Backend::Switch),
            effects: Vec::new(),
            mechanism: probe.mechanism,
            probe: if is_of_packets {
                packets::probes(effects)
            } else {
                probe.description.to_owned()
            },
            result,
        }
    });
    examined.collect()
}

/// Tries every class with every backend there is.
pub fn examine_all(inside: &Sandbox) -> Vec<Row> {
    let mut rows = examine(inside, &FaultClass::ALL.into());
    for row in [seccomp::examine_seccomp(inside), backoff::examine(inside)] {
        let of_class = rows.iter().position(|other| other.fault == row.fault);
        rows.insert(of_class.map_or(0, |at| at + 1), row);
    }
    let effects = PacketEffect::ALL.into();
    rows.extend(iptables::examine(inside, &FaultClass::ALL.into(), &effects));
    rows
}

/// Chooses the backend for a schedule, and tries all that the schedule needs with it. Where a row
/// says no, the schedule cannot be run here as it was asked for.
pub fn choose(inside: &Sandbox, wanted: Wanted, schedule: &Schedule) -> (Choice, Vec<Row>) {
    let (mut classes, effects) = (schedule.classes(), schedule.effects());
    // Those of disks are chosen for on their own: see `choose_disk`.
    classes.retain(|class| !class.needs_disk());
    let kernel = match wanted {
        Wanted::Switch => Vec::new(),
        Wanted::Auto | Wanted::Iptables => iptables::examine(inside, &classes, &effects),
    };
    let choice = backend_choice::decide(wanted, &kernel);
    if choice.backend == Backend::Switch {
        return (choice, examine_effects(inside, &classes, &effects));
    }
    let others = classes
        .into_iter()
        .filter(|class| kernel.iter().all(|row| row.fault != *class));
    let mut rows = examine_effects(inside, &others.collect(), &effects);
    rows.extend(kernel);
    (choice, rows)
}
