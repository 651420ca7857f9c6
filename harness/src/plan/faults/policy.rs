//! The table of everything that a run does differently for each kind of faults.

use ordeal_nemesis::internal::Policy;

/// The rules that follow from the kind of a plan's faults.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FaultPolicy {
    /// What the steps count, and what their timeouts mean, if there are any.
    pub(crate) steps: Policy,
    /// Whether a nemesis can generate such faults, and do so again for another machine.
    pub(crate) can_be_generated: bool,
    /// Whether ordeal chooses the classes of the faults, whichever nemesis the user named.
    pub(crate) chooses_classes: bool,
    /// Whether each fault has a start and a duration, which shrinking can change.
    pub(crate) has_fixed_times: bool,
    /// Whether the plan's `time` is the expected length of the main phase, and not only a limit.
    pub(crate) is_timed: bool,
    /// Whether a partition may be held for as long as an election can take.
    pub(crate) outlasts_elections: bool,
    /// Whether the run may act on the cluster even if it has no fault to inject.
    pub(crate) acts_without_faults: bool,
    /// Whether a substitute is announced for a leader that the target does not report.
    pub(crate) substitutes_leader: bool,
    /// Whether spares start with the cluster. Otherwise they would idle for most of the run.
    pub(crate) starts_spares_early: bool,
    /// Whether the faults are few enough for messages to name each of them.
    pub(crate) lists_each_fault: bool,
    /// Whether clients default to extra workers, large values and short-lived keys. Steps that the
    /// user wrote may rely on their absence.
    pub(crate) has_varied_load: bool,
    /// Whether a fault can be over within one request timeout, so that workers need a wider range
    /// of timeouts.
    pub(crate) has_brief_faults: bool,
    /// Whether the faults advance on acknowledged writes, and so set the pace of the workers.
    pub(crate) sets_pace: bool,
    /// Whether the run records the rounds that coverage judges. Otherwise the checks derive them
    /// from the times of the faults.
    pub(crate) records_rounds: bool,
    /// Whether coverage requires a new leader after faults that took out the old one.
    pub(crate) requires_failover: bool,
    /// Whether coverage requires a failover of the data nodes, whichever faults were injected.
    pub(crate) requires_data_failover: bool,
    /// Whether coverage requires every step to run, and every trigger to fire.
    pub(crate) requires_every_step: bool,
    /// Whether the steps come from a prompt, at which someone watches for violations.
    pub(crate) reads_prompt: bool,
    /// Whether the live log shows each new leader.
    pub(crate) announces_elections: bool,
}

impl FaultPolicy {
    pub(in crate::plan) const SCHEDULE: Self = FaultPolicy {
        steps: Policy::SCENARIO,
        can_be_generated: true,
        chooses_classes: false,
        has_fixed_times: true,
        is_timed: true,
        outlasts_elections: false,
        acts_without_faults: false,
        substitutes_leader: true,
        starts_spares_early: true,
        lists_each_fault: true,
        has_varied_load: true,
        has_brief_faults: false,
        sets_pace: false,
        records_rounds: false,
        requires_failover: true,
        requires_data_failover: false,
        requires_every_step: false,
        reads_prompt: false,
        announces_elections: false,
    };

    pub(in crate::plan) const SCENARIO: Self = FaultPolicy {
        steps: Policy::SCENARIO,
        can_be_generated: false,
        chooses_classes: false,
        has_fixed_times: false,
        is_timed: false,
        outlasts_elections: false,
        acts_without_faults: true,
        substitutes_leader: true,
        starts_spares_early: true,
        lists_each_fault: true,
        has_varied_load: false,
        has_brief_faults: false,
        sets_pace: false,
        records_rounds: false,
        requires_failover: false,
        requires_data_failover: false,
        requires_every_step: true,
        reads_prompt: false,
        announces_elections: false,
    };

    pub(in crate::plan) const SESSION: Self = FaultPolicy {
        chooses_classes: true,
        starts_spares_early: false,
        reads_prompt: true,
        announces_elections: true,
        ..Self::SCENARIO
    };

    pub(in crate::plan) const EPISODES: Self = FaultPolicy {
        steps: Policy::EPISODES,
        can_be_generated: true,
        chooses_classes: true,
        has_fixed_times: false,
        is_timed: false,
        outlasts_elections: true,
        acts_without_faults: false,
        substitutes_leader: false,
        starts_spares_early: false,
        lists_each_fault: false,
        has_varied_load: true,
        has_brief_faults: true,
        sets_pace: true,
        records_rounds: true,
        requires_failover: false,
        requires_data_failover: false,
        requires_every_step: false,
        reads_prompt: false,
        announces_elections: false,
    };
}
