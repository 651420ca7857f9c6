//! Determines which faults can be injected on this machine, for `ordeal doctor` and before each
//! run. A *probe* injects one class of faults in a temporary network, and yields a [`Row`].
//!
//! Nothing is inferred from versions, files or permissions. Partitions are available if a packet
//! passes before the partition, is dropped during it and passes after the heal. Pauses are
//! available if all threads of a process are observed to stop.
//!
//! Several instances can probe one machine concurrently, because probes write only to memory or to
//! private mounts. A probe that times out is retried with a longer timeout (`probe/budget.rs`).

mod backend_choice;
mod backoff;
mod iptables;
pub(crate) mod seccomp;
mod setting;
pub(crate) mod unprivileged;

use std::collections::BTreeSet;

pub use self::setting::{Setting, settings};
pub use crate::compat::{choose, choose_disk};
use crate::{
    fault::{FaultClass, FaultKind, PacketEffect, packets::probe as packets},
    network::{Backend, BackendPreference, Choice, Network, Switch, SwitchOptions},
    probe::{ProbeContext, split_remedy, with_retry},
    sandbox::Sandbox,
    schedule::FaultPlan,
    text::joined,
};

/// The result of probing one fault class with one mechanism.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The fault class.
    pub fault: FaultClass,
    /// The network backend that was probed, for partitions and packet faults.
    pub backend: Option<Backend>,
    /// The packet effects that were probed. Empty means all effects.
    pub effects: Vec<PacketEffect>,
    /// The mechanism that injects the fault.
    pub mechanism: &'static str,
    /// A description of the test.
    pub probe: String,
    /// The observed effect, or the failure: its reason on the first line and its remedy, if known,
    /// on the second. See [`Row::reason`] and [`Row::remedy`].
    pub result: Result<String, String>,
}

impl Row {
    /// Returns true if the fault can be injected with this mechanism on this machine.
    pub fn is_available(&self) -> bool {
        self.result.is_ok()
    }

    /// Returns true if the mechanism is optional: another one covers the same faults, or no fault
    /// requires it.
    pub fn is_optional(&self) -> bool {
        let optional = [seccomp::MECHANISM, backoff::MECHANISM];
        self.backend == Some(Backend::Iptables) || optional.contains(&self.mechanism)
    }

    /// Returns the names of the probed packet effects, or else the name of the fault class.
    pub fn subject(&self) -> String {
        match self.effects.as_slice() {
            [] => self.fault.to_string(),
            effects => joined(effects, ", "),
        }
    }

    /// Returns a one-line reason why the fault is unavailable, or `None` if it is available.
    pub fn reason(&self) -> Option<&str> {
        Some(split_remedy(self.result.as_ref().err()?).0)
    }

    /// Returns instructions for making the fault available, if it is unavailable and a fix is
    /// known.
    pub fn remedy(&self) -> Option<&str> {
        split_remedy(self.result.as_ref().err()?).1
    }
}

/// Probes each class in `classes` and returns the rows in the same order. The sandbox must not
/// contain a network, and contains none afterward.
pub fn examine(sandbox: &Sandbox, classes: &BTreeSet<FaultClass>) -> Vec<Row> {
    examine_effects(sandbox, classes, &PacketEffect::ALL.into())
}

/// Probes each class in `classes`, restricting packet faults to `effects`.
fn examine_effects(
    sandbox: &Sandbox,
    classes: &BTreeSet<FaultClass>,
    effects: &BTreeSet<PacketEffect>,
) -> Vec<Row> {
    if classes
        .iter()
        .all(|class| FaultKind::from(*class).probe().is_none())
    {
        return Vec::new();
    }
    let switch = with_retry(|_| Ok(Switch::create(sandbox, 1, &SwitchOptions::default())?));
    let network = switch.as_ref().map(|switch| switch as &dyn Network);
    let probe = |class: &FaultClass| probe_class(*class, Some(sandbox), network, effects);
    classes.iter().filter_map(probe).collect()
}

/// Probes `class` on `network`. If `network` is an error, the row reports that error instead.
/// Returns `None` for a class that has no probe.
fn probe_class(
    class: FaultClass,
    sandbox: Option<&Sandbox>,
    network: Result<&dyn Network, &String>,
    effects: &BTreeSet<PacketEffect>,
) -> Option<Row> {
    let probe = FaultKind::from(class).probe()?;
    let result = network.map_err(String::clone).and_then(|network| {
        with_retry(|budget| {
            (probe.attempt)(&ProbeContext {
                sandbox,
                network,
                budget,
                effects,
            })
        })
    });

    let is_network_fault = matches!(class, FaultClass::Packet | FaultClass::Partition);
    Some(Row {
        fault: class,
        backend: is_network_fault.then_some(Backend::Switch),
        effects: Vec::new(),
        mechanism: probe.mechanism,
        probe: match class {
            FaultClass::Packet => packets::probes(effects),
            _ => probe.description.to_owned(),
        },
        result,
    })
}

/// Probes every fault class with every backend.
pub fn examine_all(sandbox: &Sandbox) -> Vec<Row> {
    let mut rows = examine(sandbox, &FaultClass::ALL.into());
    // Each additional row goes directly after the first row of its fault class.
    for row in [seccomp::examine_seccomp(sandbox), backoff::examine(sandbox)] {
        let class_index = rows.iter().position(|other| other.fault == row.fault);
        rows.insert(class_index.map_or(0, |at| at + 1), row);
    }
    let effects = PacketEffect::ALL.into();
    rows.extend(iptables::examine(
        sandbox,
        &FaultClass::ALL.into(),
        &effects,
    ));
    rows
}

/// Returns the fault classes in `schedule` that the public enum [`FaultClass`] has, and that a
/// [`Row`] can therefore name. Newer kinds of fault have no probe.
fn probed_classes(schedule: &FaultPlan) -> BTreeSet<FaultClass> {
    let classes = schedule.classes().into_iter();
    classes.filter_map(FaultKind::released).collect()
}

/// Selects the network backend for `schedule`, and probes the schedule's faults with it, except for
/// disk faults. If any row is unavailable, the schedule cannot run here as requested.
#[doc(hidden)]
pub fn choose_network(
    sandbox: &Sandbox,
    preference: BackendPreference,
    schedule: &FaultPlan,
) -> (Choice, Vec<Row>) {
    let mut classes = probed_classes(schedule);
    let effects = schedule.effects();
    // `choose_disks` selects the disk backend separately.
    classes.retain(|class| !class.needs_disk());
    let iptables_rows = match preference {
        BackendPreference::Switch => Vec::new(),
        BackendPreference::Auto | BackendPreference::Iptables => {
            iptables::examine(sandbox, &classes, &effects)
        }
    };
    let choice = backend_choice::decide(preference, &iptables_rows);
    if choice.backend == Backend::Switch {
        return (choice, examine_effects(sandbox, &classes, &effects));
    }
    // The iptables rows cover only network faults, so probe the remaining classes too.
    let unprobed = classes
        .into_iter()
        .filter(|class| iptables_rows.iter().all(|row| row.fault != *class));
    let mut rows = examine_effects(sandbox, &unprobed.collect(), &effects);
    rows.extend(iptables_rows);
    (choice, rows)
}
