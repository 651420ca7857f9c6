//! A plan that a shrink may try: its size, its description, and the text of its file.

use super::{scenario, schedule};
use crate::config::span::Span;
use crate::plan::{self, Draft, Faults, Pacing, Plan, Variants};
use crate::target::Targets;
use ordeal_checker::render::counted;
use ordeal_nemesis::internal::Step;
use std::fmt;

/// A plan whose faults are repeated, so that a bug which needs luck gets several chances.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Candidate {
    /// The plan with one repetition.
    pub(crate) plan: Plan,
    pub(super) repeats: u32,
}

/// How much a person must read to understand one repetition. Earlier fields weigh more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Size {
    /// The number of faults. The closing steps count as one.
    faults: usize,
    /// Whether the steps are divided into episodes and rounds, unlike those of a scenario.
    has_episodes: bool,
    steps: usize,
    has_several_workloads: bool,
    nodes: u16,
    clients: u32,
    /// The length of a schedule, plus those of its faults.
    scheduled_ms: u128,
}

/// A fault of a plan.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PlannedFault {
    /// The fault of a schedule that has this id.
    Scheduled(u32),
    /// Each occurrence of this step, under any name.
    Step(Step),
}

impl PlannedFault {
    pub(crate) fn of(step: &Step) -> Self {
        let mut step = step.clone();
        if let Step::Inject { name, .. } = &mut step {
            *name = None;
        }
        PlannedFault::Step(step)
    }

    /// Returns the notation of this fault of `plan`, in backticks.
    pub(crate) fn describe(&self, plan: &Plan) -> String {
        match self {
            PlannedFault::Step(step) => format!("`{step}`"),
            PlannedFault::Scheduled(id) => {
                let planned = plan.faults.scheduled().iter().find(|it| it.id == *id);
                planned.map_or_else(|| format!("fault {id}"), |it| format!("`{}`", it.fault))
            }
        }
    }
}

impl Candidate {
    /// Returns the candidate that is equal to `plan`. It recognizes a scenario's repetitions.
    pub(crate) fn of(mut plan: Plan) -> Self {
        let mut repeats = 1;
        if let Faults::Scenario(scenario) = &mut plan.faults {
            repeats = scenario::fold_repetitions(&mut scenario.script.steps);
        }
        Candidate { plan, repeats }
    }

    /// Returns `plan` with the repetitions of this candidate.
    pub(super) fn with_plan(&self, plan: Plan) -> Self {
        let repeats = self.repeats;
        Candidate { plan, repeats }
    }

    /// Returns this candidate with this many `repeats`, which end at the first violation if it
    /// `stops`.
    pub(super) fn played(&self, repeats: u32, stops: bool) -> Self {
        let mut plan = self.plan.clone();
        plan.phases.stop_on_violation = stops;
        Candidate { plan, repeats }
    }

    /// Returns the distinct faults, in order.
    pub(super) fn faults(&self) -> Vec<PlannedFault> {
        let scheduled = self.plan.faults.scheduled().iter();
        let mut faults = Vec::from_iter(scheduled.map(|it| PlannedFault::Scheduled(it.id)));
        for step in self.plan.faults.all_steps().filter(|step| step.disturbs()) {
            let fault = PlannedFault::of(step);
            if !faults.contains(&fault) {
                faults.push(fault);
            }
        }
        faults
    }

    fn fault_count(&self) -> usize {
        let faults = &self.plan.faults;
        faults.scheduled().len() + faults.all_steps().filter(|step| step.disturbs()).count()
    }

    pub(super) fn size(&self) -> Size {
        let plan = &self.plan;
        let mut scheduled_ms = 0;
        if plan.faults.pacing() == Pacing::Clock {
            let lengths = plan.faults.scheduled().iter().map(|it| it.for_ms);
            scheduled_ms = plan.phases.time.0.as_millis() + lengths.map(u128::from).sum::<u128>();
        }

        Size {
            faults: self.fault_count() + usize::from(!plan.phases.closing.is_empty()),
            has_episodes: plan.faults.pacing() == Pacing::Rounds,
            steps: plan.faults.all_steps().count(),
            has_several_workloads: plan.clients.workload.is_mix(),
            nodes: plan.cluster.nodes,
            clients: plan.clients.worker_count(),
            scheduled_ms,
        }
    }

    /// Returns the text of the plan's file, or `None` if its faults cannot be repeated that often.
    /// `cap` limits the time of its steps. A plan that fills a fixed time needs no cap.
    pub(crate) fn to_toml(&self, cap: Option<Span>) -> Option<String> {
        let mut repeated = match &self.plan.faults {
            Faults::Scenario(own) => {
                return Some(scenario::to_toml(&self.plan, own, self.repeats, cap));
            }
            Faults::Schedule(_) | Faults::Session(_) => {
                return Some(schedule::repeated(&self.plan, self.repeats).to_toml());
            }
            Faults::Episodes(_) if self.repeats == 1 => self.plan.clone(),
            Faults::Episodes(_) => {
                let episodes = self.plan.faults.episodes();
                let all = (0..self.repeats).flat_map(|_| episodes).cloned();
                Variants::of(&self.plan).with_episodes(all.collect()).ok()?
            }
        };
        if let Some(cap) = cap.filter(|_| !repeated.faults.fills_time()) {
            repeated.phases.time = cap;
        }
        Some(repeated.to_toml())
    }

    /// Returns true if `ordeal run` accepts the plan with this `cap`.
    pub(super) fn can_be_run(&self, cap: Option<Span>, targets: &Targets) -> bool {
        let text = self.to_toml(cap);
        let draft = text.and_then(|text| toml::from_str::<Draft>(&text).ok());
        draft.is_some_and(|draft| plan::validate(draft, targets, || self.plan.seed).is_ok())
    }

    /// Returns the faults and steps in order, on one line each.
    pub(crate) fn listing(&self) -> Vec<String> {
        if let Faults::Scenario(own) = &self.plan.faults {
            let table = scenario::table(own, self.repeats);
            return table.lines().map(str::to_owned).collect();
        }

        let mut lines = Vec::new();
        for planned in self.plan.faults.scheduled() {
            let (start, length) = (planned.at_ms, planned.for_ms);
            let (start, length) = (Span::from_millis(start), Span::from_millis(length));
            lines.push(format!("at {start}, for {length}: {}", planned.fault));
        }
        for episode in self.plan.faults.episodes() {
            lines.push(format!("episode {}", episode.theme));
            lines.extend(episode.setup.iter().map(|step| format!("  {step}")));
            for (number, round) in (1..).zip(&episode.rounds) {
                lines.push(format!("  round {number}"));
                lines.extend(round.steps.iter().map(|step| format!("    {step}")));
            }
        }
        lines
    }
}

/// Displays the size: `2 faults, 9 steps, played 3 times, 5 workers, 5 nodes`.
impl fmt::Display for Candidate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plan = &self.plan;
        let mut parts = Vec::new();
        if plan.faults.pacing() == Pacing::Rounds {
            parts.push(counted(plan.faults.rounds(), "round"));
        }
        parts.push(counted(self.fault_count(), "fault"));
        parts.push(match plan.faults.pacing() {
            Pacing::Clock => plan.phases.time.to_string(),
            Pacing::Rounds | Pacing::Steps => counted(plan.faults.all_steps().count(), "step"),
        });
        if self.repeats > 1 {
            let stops = plan.phases.stop_on_violation;
            let limit = if stops { "up to " } else { "" };
            parts.push(format!("played {limit}{} times", self.repeats));
        }
        parts.push(counted(plan.clients.worker_count(), "worker"));
        parts.push(counted(plan.cluster.nodes, "node"));
        f.write_str(&parts.join(", "))
    }
}
