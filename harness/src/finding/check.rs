//! The names of the checks. A [`Finding`] stores its check as a string, because workloads and
//! targets add checks of their own. This is the only place that compares those strings.

use ordeal_checker::finding::{Finding, Validity};
use serde::Serialize;
use std::fmt::Display;

/// A check that the harness runs, or whose findings it treats specially. `docs/verdicts.md`
/// explains each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    Linearizability,
    /// A hint at the cause of another violation.
    FailedFsyncs,
    /// The placeholder for the history checks in a run of test commands.
    NoHistory,
    /// The placeholder for an axis that the workload does not check.
    Nothing,
    LossWindow,
    FinalReads,
    StarvedConvergence,
    Recovery,
    Groups,
    Stalls,
    UnplannedDeaths,
    ClockFaults,
    DeniedCalls,
    Outages,
    Expectations,
    Availability,
    Faults,
    Operations,
    Failover,
    ReportedGroups,
    Scenario,
    Triggers,
    Episodes,
    CutShort,
    Activity,
    Events,
    CrashPoints,
    /// The report of the steps before the final reads.
    Closing,
    Messages,
    Stability,
    TestCommands,
    /// A check of earlier releases.
    Rate,
    Assertions,
    Trace,
}

impl Check {
    /// Returns the name under which findings of this check are stored.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Check::Linearizability => "linearizability",
            Check::FailedFsyncs => "failed_fsyncs",
            Check::NoHistory => "no_history",
            Check::Nothing => "nothing",
            Check::LossWindow => "loss_window",
            Check::FinalReads => "final_reads",
            Check::StarvedConvergence => "starvation",
            Check::Recovery => "recovery",
            Check::Groups => "groups",
            Check::Stalls => "stalls",
            Check::UnplannedDeaths => "unplanned_deaths",
            Check::ClockFaults => "clock_faults",
            Check::DeniedCalls => "denied_calls",
            Check::Outages => "outages",
            Check::Expectations => "expectations",
            Check::Availability => "availability",
            Check::Faults => "faults",
            Check::Operations => "operations",
            Check::Failover => "failover",
            Check::ReportedGroups => "reported_groups",
            Check::Scenario => "scenario",
            Check::Triggers => "triggers",
            Check::Episodes => "episodes",
            Check::CutShort => "cut_short",
            Check::Activity => "activity",
            Check::Events => "events",
            Check::CrashPoints => "crash_points",
            Check::Closing => "closing",
            Check::Messages => "messages",
            Check::Stability => "stability",
            Check::TestCommands => "test_commands",
            Check::Rate => "rate",
            Check::Assertions => "assertions",
            Check::Trace => "trace",
        }
    }

    /// Creates a finding of this check.
    pub(crate) fn finding(self, validity: Validity, facts: &(impl Serialize + Display)) -> Finding {
        Finding::new(self.name(), validity, facts)
    }

    /// Returns true if `finding` is a result of this check.
    pub(crate) fn produced(self, finding: &Finding) -> bool {
        finding.check == self.name()
    }
}
