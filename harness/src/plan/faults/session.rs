//! The faults of a session, in which the user enters steps at a prompt.
//!
//! The faults are not known in advance, but mechanisms such as the simulated disk must be set up
//! before the nodes start. The plan therefore lists example faults, for which the run sets them up.

use crate::plan::injection::ExcludedFaults;
use crate::plan::site_limits::SiteLimits;
use ordeal_nemesis::internal::{FaultPlan, FaultSpec, ScheduledFault};

/// The faults of a session in progress. Once it has ended, its plan has a scenario instead.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Session {
    /// Faults that together need every injection mechanism that the target supports.
    pub(in crate::plan) examples: Vec<FaultSpec>,
}

impl Session {
    /// Returns the examples that are possible at the `site`, and need no `excluded` class.
    pub(in crate::plan) fn possible(
        &self,
        excluded: &ExcludedFaults,
        site: SiteLimits<'_>,
    ) -> FaultPlan {
        let is_excluded = |class| excluded.contains_key(&class);
        let available = self.examples.iter().filter(|fault| {
            let lacks_class = fault.needed_classes().into_iter().any(is_excluded);
            !lacks_class && site.obstacle(fault).is_none()
        });

        // The examples are never injected, so their times are arbitrary.
        let faults = (1_u32..).zip(available).map(|(id, fault)| ScheduledFault {
            id,
            at_ms: id.into(),
            for_ms: 1,
            fault: fault.clone(),
        });
        FaultPlan {
            faults: faults.collect(),
        }
    }
}
