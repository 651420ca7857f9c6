//! A session as the source of a plan's faults, which are not known in advance.

use super::{FaultKeys, FaultPolicy, FaultSource, Faults};
use crate::plan::{Plan, PlanError};
use ordeal_nemesis::internal::{FaultPlan, FaultSpec, ScheduledFault};
use std::borrow::Cow;

/// The faults of a session in progress. Once it has ended, its plan has a scenario instead.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Session {
    /// Faults that together need every instrument that the target supports.
    pub(in crate::plan) examples: Vec<FaultSpec>,
}

impl FaultSource for Session {
    fn policy(&self) -> FaultPolicy {
        FaultPolicy::SESSION
    }

    /// Returns the examples that the machine has not ruled out.
    fn possible(&self, plan: &Plan) -> Cow<'_, FaultPlan> {
        let is_excluded = |class| plan.injection.excluded_faults.contains_key(&class);
        let available = self.examples.iter().filter(|fault| {
            let lacks_class = fault.needed_classes().into_iter().any(is_excluded);
            !lacks_class && plan.site_obstacle(fault).is_none()
        });
        let faults = (1_u32..).zip(available).map(|(id, fault)| ScheduledFault {
            id,
            at_ms: id.into(),
            for_ms: 1,
            fault: fault.clone(),
        });
        Cow::Owned(FaultPlan {
            faults: faults.collect(),
        })
    }

    fn keys(&self) -> FaultKeys {
        FaultPlan::default().keys()
    }

    fn checked(&self, _: &Plan) -> Result<Faults, PlanError> {
        Ok(Faults::Session(self.clone()))
    }

    fn header(&self, _: &Plan) -> Vec<(&'static str, String)> {
        vec![("nemesis", "the steps of this session".to_owned())]
    }
}
