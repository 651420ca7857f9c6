//! The faults that a run causes in an external cluster. ordeal does not start the nodes of such a
//! cluster, so it injects faults by running commands that the user has configured.

use super::Plan;
use crate::config::span::Span;
use crate::target::system::External;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::internal::FaultKind;
use std::collections::BTreeSet;

/// The kinds of faults that a plan injects into an external cluster.
pub(crate) struct ExternalFaults<'a> {
    external: &'a External,
    /// The classes whose commands the run needs.
    pub(crate) classes: BTreeSet<FaultClass>,
    /// Whether the run injects a fault that the target declares.
    has_custom_faults: bool,
}

impl<'a> ExternalFaults<'a> {
    /// Returns the faults of `plan`, or `None` if its cluster is not external.
    pub(crate) fn of(plan: &'a Plan) -> Option<Self> {
        let external = plan.cluster.external()?;
        let kinds = plan.classes();
        let mut classes = BTreeSet::from_iter(kinds.keys().filter_map(|kind| match kind {
            FaultKind::Kill | FaultKind::CrashLoop => Some(FaultClass::Kill),
            FaultKind::Pause | FaultKind::Partition => kind.released(),
            _ => None,
        }));

        // The steps before the final reads need commands too: restarting all nodes kills them, and
        // a change of the leader may isolate it.
        if plan.phases.closing.final_restart {
            classes.insert(FaultClass::Kill);
        }
        if plan.phases.closing.rotate_leaders {
            classes.insert(FaultClass::Partition);
        }
        Some(ExternalFaults {
            external,
            classes,
            has_custom_faults: kinds.contains_key(&FaultKind::Custom),
        })
    }

    /// Describes which of the faults end automatically if this process is killed. Such a fault must
    /// be renewed while the run lasts, and expires some time after its last renewal.
    pub(crate) fn describe_expiry(&self) -> Option<String> {
        let mut expiring = Vec::new();
        let mut lasting = Vec::new();
        for class in &self.classes {
            if self.external.expires(*class) {
                expiring.push(class.to_string());
            } else {
                lasting.push(class.to_string());
            }
        }
        if self.has_custom_faults {
            lasting.push(FaultKind::Custom.to_string());
        }

        let mut parts = Vec::new();
        if !expiring.is_empty() {
            let expiry = Span(self.external.expiry());
            parts.push(format!(
                "{}: {expiry} after the last renewal",
                expiring.join(", ")
            ));
        }
        if !lasting.is_empty() {
            parts.push(format!("{}: never", lasting.join(", ")));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}
