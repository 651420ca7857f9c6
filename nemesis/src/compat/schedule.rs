//! Fault schedules as they were released in the stable API. Most methods convert the schedule to
//! the current type, [`FaultPlan`], and delegate to that.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use super::fault::{Fault, FaultClass};
use crate::{
    backend::AdminCommandKind,
    fault::{DiskFaultKind, PacketEffect, ScheduledFault},
    schedule::{FaultPlan, ScheduleError},
};

/// One entry of a schedule: a fault, its injection time and its duration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedFault {
    /// The identifier used in events and reports. It is unique within the schedule.
    pub id: u32,
    /// The injection time, in milliseconds from the start of the main phase.
    pub at_ms: u64,
    /// The time from injection to healing, in milliseconds.
    pub for_ms: u64,
    /// The fault to inject.
    pub fault: Fault,
}

impl PlannedFault {
    /// Returns the healing time, in milliseconds from the start of the main phase.
    pub fn heal_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.for_ms)
    }
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            id,
            at_ms,
            for_ms,
            fault,
        } = self;
        let seconds = |ms: u64| format!("{}.{:03}", ms / 1000, ms % 1000);
        write!(
            f,
            "{id:>3}  at {:>7} s  for {} s  {fault}",
            seconds(*at_ms),
            seconds(*for_ms)
        )
    }
}

impl From<PlannedFault> for ScheduledFault {
    fn from(planned: PlannedFault) -> Self {
        Self {
            id: planned.id,
            at_ms: planned.at_ms,
            for_ms: planned.for_ms,
            fault: planned.fault.into(),
        }
    }
}

/// A list of faults in injection order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Schedule {
    /// The faults, sorted by `at_ms`. [`Schedule::validate`] checks the order.
    pub faults: Vec<PlannedFault>,
}

impl Schedule {
    /// Returns the fault classes in the schedule.
    pub fn classes(&self) -> BTreeSet<FaultClass> {
        self.faults
            .iter()
            .map(|planned| planned.fault.class())
            .collect()
    }

    /// Returns the kinds of disk faults in the schedule.
    pub fn disk_fault_kinds(&self) -> BTreeSet<DiskFaultKind> {
        self.current().disk_fault_kinds()
    }

    /// Returns the packet effects in the schedule.
    pub fn effects(&self) -> BTreeSet<PacketEffect> {
        self.current().effects()
    }

    /// Returns the number of spare nodes that the schedule needs in addition to the `count` initial
    /// members.
    pub fn spares(&self, count: u16) -> u16 {
        self.current().spares(count)
    }

    /// Returns the kinds of admin commands that the target must support to run the schedule.
    pub fn admin_command_kinds(&self) -> BTreeSet<AdminCommandKind> {
        let kinds = self.faults.iter().flat_map(|planned| match &planned.fault {
            Fault::Member(_) => &[AdminCommandKind::Membership][..],
            Fault::Admin(fault) => fault.kinds(),
            _ => &[],
        });
        kinds.copied().collect()
    }

    /// Checks that the schedule can run on `count` nodes in a main phase of `time_ms` milliseconds.
    ///
    /// # Errors
    ///
    /// Returns the first problem found, with the id of the fault.
    pub fn validate(&self, count: u16, time_ms: u64) -> Result<(), ScheduleError> {
        self.current().validate_uniform(count, time_ms)
    }

    pub(super) fn current(&self) -> FaultPlan {
        self.clone().into()
    }
}

/// Formats one line per fault, with its id, time, duration and notation.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut faults = self.faults.iter();
        faults.try_for_each(|planned| writeln!(f, "{planned}"))
    }
}

impl From<Schedule> for FaultPlan {
    fn from(schedule: Schedule) -> Self {
        let faults = schedule.faults.into_iter().map(Into::into).collect();
        Self { faults }
    }
}

impl FaultPlan {
    /// Converts the plan to a schedule. This drops the scopes and triggers of its faults, and any
    /// fault that the stable API lacks.
    pub(super) fn released(self) -> Schedule {
        let faults = self.faults.into_iter().filter_map(|scheduled| {
            Some(PlannedFault {
                id: scheduled.id,
                at_ms: scheduled.at_ms,
                for_ms: scheduled.for_ms,
                fault: scheduled.fault.released()?,
            })
        });
        let faults = faults.collect();
        Schedule { faults }
    }
}
