//! Executes `wait CONDITION` and `expect`, by polling the cluster until the condition holds.
//!
//! A `wait` that times out may be *missed*, which ends its scenario or round. An `expect` that
//! times out has *failed*, which is a finding about the target.

use std::time::Duration;

use super::{
    cluster::{Answers, Cluster},
    outcome::{Break, Outcome, StepResult},
    resolver::Resolver,
    service::ServiceWait,
    settings::EngineSettings,
    strategy::WaitStrategy,
    testbed::Testbed,
};
use crate::{
    node::Node,
    step::{Condition, Evaluation, Observation, StepTime, WaitLimit},
};

/// A condition that one step is watching.
pub(super) struct Watch<'a> {
    settings: &'a EngineSettings,
    condition: &'a Condition,
    /// The nodes to which the condition refers.
    nodes: Vec<Node>,
    /// The state from which the condition measures progress.
    baseline: Observation,
    /// The time from which the step's limits count.
    start_ns: u64,
}

impl<'a> Watch<'a> {
    /// Resolves the nodes of `condition`, and begins to watch it.
    pub(super) fn start<'t: 'a>(
        condition: &'a Condition,
        testbed: &mut Testbed<'t>,
        resolver: &mut Resolver<'_>,
        strategy: &dyn WaitStrategy,
    ) -> StepResult<Self> {
        let start_ns = testbed.cluster().now_ns();
        let named = match condition.nodes() {
            // `$all` normally means the members of the shard under test. Clients reach that shard
            // through any node, so operations are counted on all nodes of the cluster.
            Some(template) if template.is_all() && condition.counts_operations() => {
                testbed.model().topology.members(None)
            }
            Some(template) => resolver.nodes(testbed, template)?,
            None => Vec::new(),
        };

        Ok(Self {
            settings: testbed.settings,
            condition,
            nodes: strategy.nodes_to_watch(testbed.limits(), condition, named),
            baseline: observe_for(condition, testbed.cluster()),
            start_ns,
        })
    }

    /// Begins to watch a condition whose timeout makes its step missed or failed. Unlike
    /// [`Self::start`], it takes the baseline from fresh statuses, before any wait for a leader.
    pub(super) fn start_strictly<'t: 'a>(
        condition: &'a Condition,
        testbed: &mut Testbed<'t>,
        resolver: &mut Resolver<'_>,
        strategy: &dyn WaitStrategy,
    ) -> StepResult<Self> {
        let limits = testbed.limits();
        if !condition.counts_operations() {
            testbed
                .poller
                .ensure_fresh_statuses(limits.recovery_bound)?;
        }
        let baseline = observe_for(condition, testbed.cluster());

        let watch = Self::start(condition, testbed, resolver, strategy)?;
        strategy.check_watchable(limits, condition, &watch.nodes)?;
        Ok(Self { baseline, ..watch })
    }

    /// Executes `wait`.
    pub(super) fn wait(&self, testbed: &mut Testbed<'_>, limit: WaitLimit) -> Outcome {
        let answers = match limit {
            WaitLimit::Within(_) => Answers::Timed,
            WaitLimit::System | WaitLimit::Or(_) => Answers::Wanted,
        };

        self.want_answers(testbed, answers);
        let outcome = match limit {
            WaitLimit::System => self.wait_for_system(testbed),
            WaitLimit::Within(time) => self.wait_within(testbed, testbed.timing.length(time)),
            WaitLimit::Or(time) => self.wait_at_most(testbed, testbed.timing.length(time)),
        };
        self.want_answers(testbed, Answers::Unneeded);
        outcome
    }

    /// Executes `expect`.
    pub(super) fn expect(
        &self,
        testbed: &mut Testbed<'_>,
        within: Option<StepTime>,
        lasts: Option<StepTime>,
    ) -> Outcome {
        let within = within.map_or(Duration::ZERO, |time| testbed.timing.length(time));
        let lasts = lasts.map_or(Duration::ZERO, |time| testbed.timing.length(time));

        self.want_answers(testbed, Answers::Timed);
        let outcome = if self.condition.is_cumulative() {
            self.expect_progress(testbed, within, lasts)
        } else {
            self.expect_state(testbed, within, lasts)
        };
        self.want_answers(testbed, Answers::Unneeded);

        // A failure does not count against the target if a fault remains that should have ended.
        let cluster = testbed.cluster();
        let mut faults = testbed.faults.iter();
        let unhealed = faults.find(|open| cluster.fault(open.id).is_unhealed());
        match (outcome, unhealed) {
            (Err(Break::Failed(state)), Some(open)) => Err(Break::Missed(format!(
                "{state}, but fault {} could not be healed",
                open.id
            ))),
            (outcome, _) => outcome,
        }
    }

    /// Waits for at most `limit`, and succeeds whether or not the condition holds.
    fn wait_at_most(&self, testbed: &mut Testbed<'_>, limit: Duration) -> Outcome {
        let poller = &mut testbed.poller;
        poller.for_at_most(limit, |cluster| self.evaluate(cluster).holds)?;

        let evaluation = self.evaluate(poller.cluster());
        Ok(self.describe(poller.cluster(), &evaluation))
    }

    /// Waits for the condition. The step is missed if it does not hold within `limit`.
    fn wait_within(&self, testbed: &mut Testbed<'_>, limit: Duration) -> Outcome {
        let evaluation = self.evaluate_within(testbed, limit)?;
        if !evaluation.holds {
            return Err(Break::Missed(timed_out(limit, evaluation)));
        }
        Ok(self.describe(testbed.cluster(), &evaluation))
    }

    /// Waits as long as the system needs, and measures any election that this took.
    fn wait_for_system(&self, testbed: &mut Testbed<'_>) -> Outcome {
        let start_ns = testbed.cluster().now_ns();
        let end = testbed.wait_for_system(|cluster| self.evaluate(cluster).holds)?;
        let ServiceWait::Done { longest_silence } = end else {
            let waited_ms = self.waited(testbed.cluster()).as_millis();
            return Ok(format!("gave up after {waited_ms} ms"));
        };

        let topology = &self.settings.model.topology;
        let reports_leader = topology.roles.iter().any(|role| role.reports_leader);
        // Use this wait to improve the estimate of how long the system's elections take.
        if self.awaits_new_leader() {
            // The whole wait is the election, because a deposed leader or another group may answer
            // writes meanwhile. Its length is typical only if the cluster must serve.
            if testbed.must_serve() {
                let length = testbed.cluster().elapsed_since(start_ns);
                testbed.timing.note_election(length);
            }
        } else if topology.has_leader && !reports_leader {
            // If no node reports its leadership, any silence may be an election.
            testbed.timing.note_election(longest_silence);
        }

        let waited_ms = self.waited(testbed.cluster()).as_millis();
        Ok(format!("after {waited_ms} ms"))
    }

    /// Expects a condition that measures progress, and so can fail only when its time is up.
    fn expect_progress(
        &self,
        testbed: &mut Testbed<'_>,
        within: Duration,
        lasts: Duration,
    ) -> Outcome {
        let limit = within.max(lasts);
        if !lasts.is_zero() {
            let remaining = limit.saturating_sub(self.waited(testbed.cluster()));
            testbed.poller.sleep(remaining)?;
        }

        let evaluation = self.evaluate_within(testbed, limit)?;
        if !evaluation.holds {
            return Err(Break::Failed(timed_out(limit, evaluation)));
        }
        Ok(self.describe(testbed.cluster(), &evaluation))
    }

    /// Expects a condition to become true `within` a time, and to stay true while `lasts` passes.
    fn expect_state(
        &self,
        testbed: &mut Testbed<'_>,
        within: Duration,
        lasts: Duration,
    ) -> Outcome {
        let mut evaluation = self.evaluate_within(testbed, within)?;
        if !evaluation.holds {
            return Err(Break::Failed(timed_out(within, evaluation)));
        }

        let since_ns = testbed.cluster().now_ns();
        while testbed.cluster().elapsed_since(since_ns) < lasts {
            testbed.poller.tick()?;
            evaluation = self.evaluate(testbed.cluster());
            if !evaluation.holds {
                let held_ms = testbed.cluster().elapsed_since(since_ns).as_millis();
                let state = evaluation.state;
                return Err(Break::Failed(format!(
                    "held for only {held_ms} ms: {state}"
                )));
            }
        }
        Ok(evaluation.state)
    }

    /// Waits until the condition holds or the step has lasted `limit`. Returns its last evaluation.
    fn evaluate_within(
        &self,
        testbed: &mut Testbed<'_>,
        limit: Duration,
    ) -> StepResult<Evaluation> {
        loop {
            // Read the time first, so that the last evaluation is from after the limit.
            let is_time_up = self.waited(testbed.cluster()) >= limit;
            let evaluation = self.evaluate(testbed.cluster());

            if evaluation.holds && self.awaits_new_leader() {
                let length = self.waited(testbed.cluster());
                testbed.timing.note_election(length);
            }
            if evaluation.holds || is_time_up {
                return Ok(evaluation);
            }
            testbed.poller.tick()?;
        }
    }

    fn evaluate(&self, cluster: &dyn Cluster) -> Evaluation {
        let now = observe_for(self.condition, cluster);
        let topology = self.settings.topology_of(cluster.shard());
        Evaluation::of(self.condition, &topology, &now, &self.baseline, &self.nodes)
    }

    /// Tells the clients how urgently the step needs responses, if its condition counts them.
    fn want_answers(&self, testbed: &mut Testbed<'_>, answers: Answers) {
        if self.condition.counts_operations() {
            testbed.cluster_mut().want_answers(answers);
        }
    }

    fn awaits_new_leader(&self) -> bool {
        matches!(self.condition, Condition::LeaderIsNot(_))
    }

    fn waited(&self, cluster: &dyn Cluster) -> Duration {
        cluster.elapsed_since(self.start_ns)
    }

    fn describe(&self, cluster: &dyn Cluster, evaluation: &Evaluation) -> String {
        let waited_ms = self.waited(cluster).as_millis();
        format!("after {waited_ms} ms: {}", evaluation.state)
    }
}

/// Observes the cluster, with the nodes' statuses only if `condition` needs them.
fn observe_for(condition: &Condition, cluster: &dyn Cluster) -> Observation {
    cluster.observe(!condition.counts_operations())
}

/// Returns the message of a step whose condition did not hold within `limit`.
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
