//! Executes `wait CONDITION` and `expect`.

use std::time::Duration;

use super::{
    Engine,
    cluster::Answers,
    demand::{is_harmless, total_delay},
    outcome::{Break, Flow, Outcome},
    policy::Tempo,
};
use crate::{
    node::Node,
    step::{Condition, Evaluation, Observation, StepTime, WaitLimit},
};

/// A condition that a step is watching.
struct Watch<'c> {
    condition: &'c Condition,
    nodes: Vec<Node>,
    /// The state from which the condition measures progress.
    baseline: Observation,
    /// The time from which the step's limits count.
    start_ns: u64,
}

impl Engine<'_> {
    /// Executes `wait CONDITION`.
    pub(super) fn wait(&mut self, condition: &Condition, limit: WaitLimit) -> Outcome {
        let (watch, answers) = match limit {
            WaitLimit::Within(_) => (self.watch_strictly(condition)?, Answers::Timed),
            WaitLimit::System | WaitLimit::Or(_) => (self.watch(condition)?, Answers::Wanted),
        };
        if matches!(condition, Condition::Serves(_))
            && limit == WaitLimit::System
            && self.is_undisturbed()
        {
            self.await_recovery()?;
            return Ok("every node serves".to_owned());
        }
        self.with_traffic_for(condition, answers, |engine| match limit {
            WaitLimit::System => engine.wait_for_system(&watch),
            WaitLimit::Within(time) => engine.wait_within(&watch, engine.length(time)),
            WaitLimit::Or(time) => {
                engine.for_at_most(engine.length(time), |engine| engine.evaluate(&watch).holds)?;
                Ok(engine.describe(&watch, &engine.evaluate(&watch)))
            }
        })
    }

    /// Executes `expect`.
    pub(super) fn expect(
        &mut self,
        condition: &Condition,
        within: Option<StepTime>,
        lasts: Option<StepTime>,
    ) -> Outcome {
        let within = within.map_or(Duration::ZERO, |time| self.length(time));
        let lasts = lasts.map_or(Duration::ZERO, |time| self.length(time));
        if self.tempo == Tempo::Adaptive {
            self.verify_faults_of_round()?;
        }
        let watch = self.watch_strictly(condition)?;
        let outcome = self.with_traffic_for(condition, Answers::Timed, |engine| {
            if condition.is_cumulative() {
                engine.expect_progress(&watch, within, lasts)
            } else {
                engine.expect_state(&watch, within, lasts)
            }
        });
        let unhealed = self.open_ids(|open| self.cluster.fault(open.id).is_unhealed());
        match (outcome, unhealed.first()) {
            // The target cannot be blamed for a fault that should be over.
            (Err(Break::Failed(state)), Some(id)) => Err(Break::Missed(format!(
                "{state}, but fault {id} could not be healed"
            ))),
            (outcome, _) => outcome,
        }
    }

    /// Begins to watch a condition that decides whether the step is met. Unlike [`Self::watch`], it
    /// takes the baseline from fresh statuses and before any wait for a leader. An adaptive step is
    /// missed if it would count operations only on nodes without clients.
    fn watch_strictly<'c>(&mut self, condition: &'c Condition) -> Flow<Watch<'c>> {
        let with_status = !condition.counts_operations();
        // The statuses of verified steps are always fresh.
        if with_status && self.tempo == Tempo::Adaptive {
            self.cluster.poll_statuses();
            self.until_deadline(self.limits.bound, |engine| engine.cluster.is_status_fresh())?;
        }
        let baseline = self.cluster.observe(with_status);
        let watch = self.watch(condition)?;
        let has_clients = watch
            .nodes
            .iter()
            .any(|node| self.limits.served.contains(node));
        if self.tempo == Tempo::Adaptive && condition.counts_operations() && !has_clients {
            return Err(Break::Missed("no client writes to these nodes".to_owned()));
        }
        Ok(Watch { baseline, ..watch })
    }

    /// Begins to watch `condition`, once its nodes are known.
    fn watch<'c>(&mut self, condition: &'c Condition) -> Flow<Watch<'c>> {
        let start_ns = self.now_ns();
        let mut nodes = match condition.nodes() {
            // Clients reach a shard through any node, and not only through its members.
            Some(template) if template.is_all() && condition.counts_operations() => {
                self.model.topology.members(None)
            }
            Some(template) => self.resolve(|bindings| template.nodes(bindings))?,
            None => Vec::new(),
        };
        // Adaptive steps are written for any target, so they cannot know which nodes have clients.
        if self.tempo == Tempo::Adaptive && matches!(condition, Condition::Serves(_)) {
            nodes.retain(|node| self.limits.served.contains(node));
        }
        let baseline = self.cluster.observe(!condition.counts_operations());
        Ok(Watch {
            condition,
            nodes,
            baseline,
            start_ns,
        })
    }

    /// Calls `wait`. Meanwhile the clients hurry, if `condition` depends on their answers.
    fn with_traffic_for(
        &mut self,
        condition: &Condition,
        answers: Answers,
        wait: impl FnOnce(&mut Self) -> Outcome,
    ) -> Outcome {
        if !condition.counts_operations() {
            return wait(self);
        }
        self.cluster.want_answers(answers);
        let outcome = wait(self);
        self.cluster.want_answers(Answers::Unneeded);
        outcome
    }

    fn evaluate(&self, watch: &Watch<'_>) -> Evaluation {
        let Watch {
            condition,
            nodes,
            baseline,
            ..
        } = watch;
        let now = self.cluster.observe(!condition.counts_operations());
        condition.evaluate(&self.topology(), &now, baseline, nodes)
    }

    fn waited(&self, watch: &Watch<'_>) -> Duration {
        self.cluster.elapsed_since(watch.start_ns)
    }

    fn describe(&self, watch: &Watch<'_>, evaluation: &Evaluation) -> String {
        format!(
            "after {} ms: {}",
            self.waited(watch).as_millis(),
            evaluation.state
        )
    }

    /// Waits until the condition holds or the step has lasted `limit`. Returns its last evaluation.
    fn evaluate_within(&mut self, watch: &Watch<'_>, limit: Duration) -> Flow<Evaluation> {
        loop {
            let is_time_up = self.waited(watch) >= limit;
            let evaluation = self.evaluate(watch);
            if evaluation.holds && matches!(watch.condition, Condition::LeaderIsNot(_)) {
                self.note_election(self.waited(watch));
            }
            if evaluation.holds || is_time_up {
                return Ok(evaluation);
            }
            self.tick()?;
        }
    }

    fn wait_within(&mut self, watch: &Watch<'_>, limit: Duration) -> Outcome {
        let evaluation = self.evaluate_within(watch, limit)?;
        if evaluation.holds {
            return Ok(self.describe(watch, &evaluation));
        }
        Err(Break::Missed(timed_out(limit, evaluation)))
    }

    /// Waits as long as the system needs, and measures any election that this took.
    fn wait_for_system(&mut self, watch: &Watch<'_>) -> Outcome {
        let start_ns = self.now_ns();
        let Some(silence) = self.await_service(|engine| engine.evaluate(watch).holds)? else {
            return Ok(format!(
                "gave up after {} ms",
                self.waited(watch).as_millis()
            ));
        };
        let roles = &self.model.topology.roles;
        if matches!(watch.condition, Condition::LeaderIsNot(_)) {
            // The whole wait is the election, because a deposed leader or another group may answer
            // writes meanwhile. It is typical only if the cluster owes service.
            if self.owes_service() {
                self.note_election(self.cluster.elapsed_since(start_ns));
            }
        } else if self.model.topology.has_leader && !roles.iter().any(|role| role.reports_leader) {
            // If no node reports that it leads, any silence may be an election.
            self.note_election(silence);
        }
        Ok(format!("after {} ms", self.waited(watch).as_millis()))
    }

    /// Expects a condition that measures progress, and so can fail only when its time is up.
    fn expect_progress(&mut self, watch: &Watch<'_>, within: Duration, lasts: Duration) -> Outcome {
        let limit = within.max(lasts);
        if !lasts.is_zero() {
            self.for_at_most(limit.saturating_sub(self.waited(watch)), |_| false)?;
        }
        let evaluation = self.evaluate_within(watch, limit)?;
        if evaluation.holds {
            return Ok(self.describe(watch, &evaluation));
        }
        Err(Break::Failed(timed_out(limit, evaluation)))
    }

    /// Expects a condition to become true `within` a time, and to stay true while `lasts` passes.
    fn expect_state(&mut self, watch: &Watch<'_>, within: Duration, lasts: Duration) -> Outcome {
        let mut evaluation = self.evaluate_within(watch, within)?;
        if !evaluation.holds {
            return Err(Break::Failed(timed_out(within, evaluation)));
        }
        let since_ns = self.now_ns();
        while self.cluster.elapsed_since(since_ns) < lasts {
            self.tick()?;
            evaluation = self.evaluate(watch);
            if !evaluation.holds {
                let held_ms = self.cluster.elapsed_since(since_ns).as_millis();
                let state = evaluation.state;
                return Err(Break::Failed(format!(
                    "held for only {held_ms} ms: {state}"
                )));
            }
        }
        Ok(evaluation.state)
    }

    /// Returns true if nothing gives any node a reason not to serve.
    fn is_undisturbed(&self) -> bool {
        let delay_max = self.limits.delay_max;
        let mut faults = self.open.iter().map(|open| &open.fault);
        !self.is_workload_held
            && total_delay(faults.clone()) <= delay_max
            && faults.all(|fault| is_harmless(fault, delay_max))
    }
}

fn timed_out(limit: Duration, evaluation: Evaluation) -> String {
    if limit.is_zero() {
        return evaluation.state;
    }
    format!(
        "timed out after {} ms: {}",
        limit.as_millis(),
        evaluation.state
    )
}
