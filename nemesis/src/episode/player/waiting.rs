//! The player's waits, and the one rule for their deadlines: a wait gives up after a few elections,
//! unless the cluster should be serving and is not. Then it holds the faults until the bound.

use std::{collections::BTreeSet, time::Duration};

use rand::seq::IndexedRandom;

use super::{Break, Flow, Open, Player};
use crate::{
    episode::{
        demand::{is_harmless, must_serve, total_delay},
        record::{Halt, Outage},
        step::Pause,
    },
    node::Node,
    planner::atlas::CATCH_UP_MS,
    scenario::{Bindings, Condition, Observation, Unbound},
};

/// The number of usual election times after which a wait gives up.
const PATIENCE: u32 = 3;
/// A wait that is shorter than this was no election.
const ELECTION_MIN: Duration = Duration::from_millis(100);

fn total(observed: &Observation) -> u64 {
    observed.nodes.iter().map(|it| it.ok).sum()
}

impl Player<'_> {
    /// Returns the median of the elections so far, or else a third of the timeout.
    pub(super) fn election_time(&self) -> Duration {
        let median = self.elections.get(self.elections.len() / 2).copied();
        median.unwrap_or(self.limits.election / 3)
    }

    fn note_election(&mut self, time: Duration) {
        if time >= ELECTION_MIN {
            let place = self.elections.partition_point(|it| *it < time);
            self.elections.insert(place, time);
        }
    }

    /// Notes that a fault has just begun or ended.
    pub(super) fn mark(&mut self) {
        self.has_given_up = false;
        self.cluster.mark();
        self.answered_at_mark = total(&self.cluster.observe(false));
    }

    pub(super) fn tick(&mut self) -> Flow {
        self.cluster
            .tick()
            .then_some(())
            .ok_or(Break::Run(Halt::Stopped))
    }

    /// Waits until `is_done`, and returns false if `limit` passes first.
    pub(super) fn until(
        &mut self,
        limit: Duration,
        mut is_done: impl FnMut(&mut Self) -> bool,
    ) -> Flow<bool> {
        let start = self.cluster.now().worked;
        while !is_done(self) {
            if self.cluster.now().worked - start >= limit {
                return Ok(false);
            }
            self.tick()?;
        }
        Ok(true)
    }

    /// Returns the real time since `start_ns`. The nodes' timers follow it, even on a busy machine.
    fn since(&mut self, start_ns: u64) -> Duration {
        Duration::from_nanos(self.cluster.now().time_ns - start_ns)
    }

    /// Like [`Player::until`], for a `limit` in real time, on which no judgment depends.
    pub(super) fn briefly(
        &mut self,
        limit: Duration,
        mut is_done: impl FnMut(&mut Self) -> bool,
    ) -> Flow {
        let start_ns = self.cluster.now().time_ns;
        self.until(limit, |it| is_done(it) || it.since(start_ns) >= limit)
            .map(drop)
    }

    /// Returns the time after which a wait gives up if the cluster owes no service.
    pub(super) fn patience(&self) -> Duration {
        PATIENCE * self.election_time()
    }

    pub(super) fn await_confirmation(&mut self, id: u32, limit: Duration) -> Flow {
        self.briefly(limit, |it| it.is_settled(id))?;
        self.mark();
        Ok(())
    }

    /// Returns true if the fault `id` is confirmed or over.
    pub(super) fn is_settled(&mut self, id: u32) -> bool {
        let status = self.cluster.fault(id);
        status.is_confirmed || status.healed.is_some()
    }

    /// Waits until the faults that `select` accepts have finished. They have their own timeouts.
    pub(super) fn await_ends(&mut self, select: impl Fn(&Open) -> bool) -> Flow {
        let mut are_healed = true;
        self.until(Duration::MAX, |it| {
            it.open.retain(|open| {
                let healed = it.cluster.fault(open.id).healed;
                are_healed &= healed != Some(false);
                healed.is_none()
            });
            !it.open.iter().any(&select)
        })?;
        are_healed.then_some(()).ok_or(Break::Run(Halt::Unhealed))
    }

    /// Waits until the cluster has recovered. If it does not, restarts any nodes whose clock a
    /// heal has stepped back, and waits again.
    pub(super) fn await_recovery(&mut self) -> Flow {
        let start_ns = self.cluster.now().time_ns;
        let result = self.await_answers();
        if !matches!(result, Err(Break::Run(Halt::Unrecovered))) || !self.cluster.revive() {
            return result;
        }
        let nodes = self.cluster.stepped_back(start_ns);
        if nodes.is_empty() {
            return result;
        }
        for node in nodes {
            let kill = format!("kill {node}")
                .parse()
                .expect("the notation is valid");
            let (id, _) = self.inject(&kill, None, None)?;
            self.heal(|it| it.id == id)?;
        }
        self.await_answers()?;
        self.has_restarted = true;
        Ok(())
    }

    /// Waits until every node that has clients has answered a write.
    fn await_answers(&mut self) -> Flow {
        let (before, mut is_alive) = (self.cluster.observe(false), true);
        self.cluster.want_answers(true);
        let has_recovered = self.until(self.limits.bound, |it| {
            is_alive = it.cluster.revive();
            let now = it.cluster.observe(false);
            let serves = |node: &Node| now.ok_at(&[*node]) > before.ok_at(&[*node]);
            !is_alive || it.limits.served.iter().all(serves)
        })?;
        self.cluster.want_answers(false);
        (has_recovered && is_alive)
            .then_some(())
            .ok_or(Break::Run(Halt::Unrecovered))
    }

    /// Waits until no acknowledged write depends on a single disk; see the atlas.
    pub(super) fn await_catch_up(&mut self) -> Flow {
        self.await_recovery()?;
        self.until(self.limits.election, |it| it.cluster.is_status_fresh())?;
        let (before, topology) = (self.cluster.observe(true), &self.model.topology);
        let nodes = topology.members(None);
        let condition = Condition::CaughtUp("$all".parse().expect("the name is valid"));
        self.until(Duration::from_millis(CATCH_UP_MS), |it| {
            condition
                .holds_in(topology, [&it.cluster.observe(true), &before], &nodes)
                .0
        })
        .map(drop)
    }

    /// Returns the result of `fill`. If that needs a leader, waits for one first.
    pub(super) fn resolve<T>(
        &mut self,
        fill: impl Fn(&mut Bindings<'_>) -> Result<T, Unbound>,
    ) -> Flow<T> {
        let attempt = |it: &mut Self, leaders: &[Node]| {
            fill(&mut Bindings {
                topology: &it.model.topology,
                leaders,
                bound: &it.bound,
                rng: &mut it.rng,
                except: Vec::new(),
            })
        };
        let mut result = attempt(self, &[]);
        if matches!(result, Err(Unbound::NoLeader)) {
            let mut has_leader = |it: &mut Self| {
                if matches!(result, Err(Unbound::NoLeader)) && it.cluster.is_status_fresh() {
                    let leaders = it.leaders();
                    result = attempt(it, &leaders);
                }
                !matches!(result, Err(Unbound::NoLeader))
            };
            self.await_service(&mut has_leader)?;
            // A cluster that serves has a leader, although a busy machine delays its report.
            let observed = self.cluster.observe(false);
            if self.must_serve(&observed) {
                self.until(self.limits.bound, has_leader)?;
            }
        }
        result.map_err(|_| Break::Round)
    }

    /// Returns the nodes that claim to lead. In a group that reports no leader, a node that no
    /// fault affects is the substitute for one round.
    fn leaders(&mut self) -> Vec<Node> {
        let (mut leaders, topology) = (self.cluster.observe(true).leaders, &self.model.topology);
        let open = self
            .open
            .iter()
            .filter(|it| !is_harmless(&it.fault, self.limits.delay_max));
        let affected = open.flat_map(|it| it.fault.named());
        let affected = BTreeSet::from_iter(affected);
        for group in topology.groups() {
            if topology.reports_leader(group) || topology.primary.is_some() {
                continue;
            }
            let mut members = topology.members(Some(group));
            leaders.retain(|node| !members.contains(node));
            if members.iter().any(|node| !affected.contains(node)) {
                members.retain(|node| !affected.contains(node));
            }
            let chosen = members.choose(&mut self.rng);
            leaders
                .extend(chosen.map(|node| *self.substitute_leaders.entry(group).or_insert(*node)));
        }
        leaders
    }

    /// Waits for `condition`, for at most `limit` or else until the deadline.
    pub(super) fn wait(&mut self, condition: &Condition, limit: Option<Pause>) -> Flow {
        use Condition::{LeaderIsNot, NoOk, Ok as Answers, Serves};
        let nodes = condition
            .nodes()
            .map(|it| self.resolve(|bindings| it.nodes(bindings)));
        let mut nodes = nodes.transpose()?.unwrap_or_default();
        let (mut open, delay_max) = (self.open.iter().map(|it| &it.fault), self.limits.delay_max);
        let is_undisturbed = !self.is_held
            && total_delay(open.clone()) <= delay_max
            && open.all(|it| is_harmless(it, delay_max));
        if matches!(condition, Serves(_)) {
            if is_undisturbed && limit.is_none() {
                return self.await_recovery();
            }
            nodes.retain(|node| self.limits.served.contains(node));
        }
        let with_status = !matches!(condition, Answers(..) | NoOk(_) | Serves(_));
        let before = self.cluster.observe(with_status);
        let holds = |it: &mut Self| {
            let now = it.cluster.observe(with_status);
            condition
                .holds_in(&it.model.topology, [&now, &before], &nodes)
                .0
        };
        self.cluster.want_answers(!with_status);
        let result = match limit.map(|limit| limit.length(self.election_time())) {
            None if matches!(condition, LeaderIsNot(_)) => self.await_new_leader(holds),
            None => self.await_service(holds).map(|silence| {
                // If no node reports that it leads, any silence may be an election.
                if !self.model.topology.roles.iter().any(|it| it.reports_leader) {
                    self.note_election(silence.unwrap_or_default());
                }
            }),
            Some(limit) => self.briefly(limit, holds),
        };
        self.cluster.want_answers(false);
        result
    }

    /// Waits until `is_elected`. The whole wait is the election, because a deposed leader or
    /// another group may answer writes meanwhile. It is typical only if the cluster owes service.
    fn await_new_leader(&mut self, is_elected: impl FnMut(&mut Self) -> bool) -> Flow {
        let start_ns = self.cluster.now().time_ns;
        let has_leader = self.await_service(is_elected)?.is_some();
        let (time, observed) = (self.since(start_ns), self.cluster.observe(false));
        if has_leader && self.must_serve(&observed) {
            self.note_election(time);
        }
        Ok(())
    }

    /// Waits for a write, if the cluster owes service and has given none under the current faults.
    pub(super) fn await_owed_service(&mut self) -> Flow {
        let (observed, before) = (self.cluster.observe(false), self.answered_at_mark);
        if !self.must_serve(&observed) {
            return Ok(());
        }
        self.await_service(|it| total(&it.cluster.observe(false)) > before)
            .map(drop)
    }

    /// Waits for the service that is owed under the faults that rounds have left active.
    pub(super) fn judge_open_faults(&mut self) -> Flow {
        if self.open.iter().all(|it| it.round == 0) {
            return Ok(());
        }
        self.await_owed_service()
    }

    /// Waits until `is_done`, and returns the longest time for which the cluster owed service and
    /// gave none. Returns `None` if the deadline passes first.
    pub(super) fn await_service(
        &mut self,
        mut is_done: impl FnMut(&mut Self) -> bool,
    ) -> Flow<Option<Duration>> {
        let (start, before) = (self.cluster.now(), total(&self.cluster.observe(false)));
        // Nothing has changed since the last wait gave up.
        let patience = self.patience() * (!self.has_given_up).into();
        // The time since which the cluster should have served, and has not.
        let (mut owed_since, mut silence) = (start, Duration::ZERO);
        while !is_done(self) {
            let (now, observed) = (self.cluster.now(), self.cluster.observe(false));
            if total(&observed) > before || !self.must_serve(&observed) {
                let is_late = now.worked - start.worked >= self.limits.election;
                let may_serve_soon = total(&observed) == before && self.has_passing_fault();
                if is_late || !may_serve_soon && self.since(start.time_ns) >= patience {
                    self.has_given_up = total(&observed) == before;
                    return Ok(None);
                }
                owed_since = now;
            } else if now.worked - owed_since.worked >= self.limits.bound {
                let open = self.open.iter().map(|it| it.id);
                return Err(Break::Episode(Outage {
                    start_ns: owed_since.time_ns,
                    end_ns: now.time_ns,
                    faults: open
                        .filter(|id| self.cluster.fault(*id).healed.is_none())
                        .collect(),
                }));
            }
            silence = silence.max(self.since(owed_since.time_ns));
            let is_silent = now.worked - owed_since.worked >= self.limits.election;
            self.tick().map_err(|stop| {
                if is_silent {
                    Break::Run(Halt::Silent)
                } else {
                    stop
                }
            })?;
        }
        Ok(Some(silence))
    }

    /// Returns true if an active fault will end by itself, such as a crash whose node is starting.
    fn has_passing_fault(&mut self) -> bool {
        self.open.iter().filter(|it| it.is_timed).any(|it| {
            let status = self.cluster.fault(it.id);
            status.is_confirmed && status.healed.is_none()
        })
    }

    fn must_serve(&mut self, observed: &Observation) -> bool {
        let mut active = Vec::new();
        for open in &self.open {
            let status = self.cluster.fault(open.id);
            if status.healed != Some(true) {
                active.push((&open.fault, status.nodes, status.edges));
            }
        }
        let nodes = (1..).map(Node).zip(&observed.nodes);
        let down = nodes.filter(|(_, state)| !state.runs).map(|(node, _)| node);
        let (limits, topology) = (self.limits, &self.model.topology);
        !self.is_held
            && must_serve(
                topology,
                (limits.demand, limits.delay_max),
                &active,
                (&limits.served, down.collect()),
            )
    }
}
