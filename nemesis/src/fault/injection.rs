//! The parts that all faults share, from waiting for a trigger to the final report.
//!
//! [`execute`] runs one fault. It resolves the targets, waits for the trigger (an event such as a
//! disk operation) if there is one, and calls the function in the fault's row of the table in
//! `fault.rs`. That function gets an [`Injection`], and takes it through its phases.
//!
//! | type | responsibility |
//! |---|---|
//! | [`FaultContext`] | read-only access to the backends, the planned fault, and its seeds |
//! | `ResolvedTargets` | the nodes that words such as `leader` refer to |
//! | [`HealTimer`] | the time at which to heal |
//! | `Recorder` | the content of the fault's events and of its [`FaultReport`] |
//! | `ExactTrigger` | blocking a node at its trigger until the fault is active |
//! | [`Injection`] | the order of the phases: pending, announced, active, healing |
//! | [`Restarter`] | the restart of nodes during a heal |
//! | [`stimulus::StimulusSchedule`] | when to provoke an idle node, so that the fault affects it |

mod context;
mod driver;
pub(crate) mod election;
mod execution;
mod hits;
mod origin;
mod outcome;
mod phases;
mod recorder;
mod report;
mod reservation;
mod restarter;
pub(crate) mod stimulus;
mod targets;
mod timer;
mod trigger;

pub(crate) use self::{
    context::FaultContext,
    execution::{execute, report_abort, report_panic},
    hits::Hits,
    outcome::{
        Abort, Failures, FaultResult, NodeResults, Outcome, at_least_one, at_least_one_ended, each,
        each_in_parallel,
    },
    phases::{Active, Announced, Injection, Pending},
    reservation::NodeReservations,
    restarter::{LATE_EXIT, Restarter, STARTS_MAX},
    timer::HealTimer,
    trigger::event::await_trap,
};
pub use self::{
    driver::{FaultDriver, Timeouts},
    report::{FaultPhase, FaultReport, FaultUpdate},
};
