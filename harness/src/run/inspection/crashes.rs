//! Kills nodes, to test that the others take over and that the nodes restart with their data.

use super::requests::Marker;
use super::result::{InspectionResult, listed};
use super::serving::{Members, Service};
use super::session::Session;
use super::staleness::repeat_read;
use super::storage::{RESTART, Survival};
use super::subject::Subject;
use crate::finding::facts::NodeOutput;
use crate::run::error::RunError;
use crate::target::system::Description;
use ordeal_nemesis::internal::Topology;
use ordeal_nemesis::process::{Lifecycle as _, State};
use ordeal_nemesis::{FaultClass, Node};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

/// The name of the test.
pub(super) const FAILOVER: &str = "failover";

/// The line of `target.toml` that declares a fixed primary.
const NO_FAILOVER: &str = "failover = false";

/// The reason why a test cannot go on.
pub(super) enum Setback {
    /// Killed nodes did not work again. This is the result of the restart test.
    NoRestart(InspectionResult),
    Error(RunError),
}

impl<E: Into<RunError>> From<E> for Setback {
    fn from(error: E) -> Self {
        Setback::Error(error.into())
    }
}

/// The tests that kill nodes.
pub(super) struct Crashes<'a> {
    subject: &'a Subject<'a>,
    members: &'a mut Members,
    topology: Topology,
}

impl<'a> Crashes<'a> {
    pub(super) fn new(subject: &'a Subject<'a>, members: &'a mut Members) -> Self {
        Crashes {
            subject,
            members,
            topology: subject.plan.cluster.topology(),
        }
    }

    /// Returns true if a restarted node would have forgotten its promises. No run restarts such a
    /// node, so the failover test pauses it instead.
    fn is_volatile(&self) -> bool {
        self.subject.plan.checks.guarantees.persists_nothing()
    }

    /// Returns the words for what happens to a node in the failover test.
    fn taken_out(&self) -> &'static str {
        if self.is_volatile() {
            "was paused"
        } else {
            "was killed"
        }
    }

    /// Returns the reason why no node of `group` may be taken out, if there is one.
    fn obstacle(&self, group: &str) -> Option<&'static str> {
        let Subject { plan, setting, .. } = self.subject;
        let (class, exclusion) = if self.is_volatile() {
            (FaultClass::Pause, "`unsupported_faults` has `pause`")
        } else {
            (FaultClass::Kill, "`unsupported_faults` has `kill`")
        };
        let is_excluded = setting.parts.target.without().contains_key(&class)
            || plan.cluster.unsupported_in(group).contains(&class);
        let system = plan.cluster.system.as_ref();

        if !plan.capabilities().needs_sandbox {
            Some("the cluster is external")
        } else if is_excluded {
            Some(exclusion)
        } else if system.is_some_and(|system| system.is_idle(group)) {
            Some("the nodes are jobs that run once")
        } else if self.members.are_broken() {
            Some("not every node works")
        } else {
            None
        }
    }

    /// Returns the reason why `group` is not expected to serve without its leader, if there is one.
    fn failover_obstacle(&self, group: &str) -> Option<&'static str> {
        let topology = &self.topology;
        let reason = if topology.count() == 1 {
            "the cluster has one node"
        } else if topology.primary.is_some() {
            "the target sets `failover = false`"
        } else if topology.sharding.is_some() {
            "each of the `groups` has its own leader"
        } else if !topology.tolerates_a_failure(group) {
            "the cluster needs all its nodes"
        } else {
            return self.obstacle(group);
        };
        Some(reason)
    }

    /// Tests that the cluster acknowledges a write without its leader. That also shows which of the
    /// unproven nodes work.
    pub(super) async fn test_failover(&mut self) -> Result<InspectionResult, Setback> {
        let group = self.topology.group(None).to_owned();
        if let Some(reason) = self.failover_obstacle(&group) {
            return Ok(InspectionResult::not_tested(FAILOVER, reason));
        }
        let nodes = self.topology.members(Some(&group));

        // Without a known leader, only a kill of each node in turn is sure to hit it.
        let leader = self.leader();
        let victims = match leader {
            Some(leader) => vec![leader],
            None if self.topology.has_leader => nodes.clone(),
            None => vec![nodes[0]],
        };
        let mut longest = Duration::ZERO;
        for &victim in &victims {
            match self.write_without(&[victim]).await? {
                Some(outage) => longest = longest.max(outage),
                None => return Ok(self.failed_failover(victim)),
            }
        }
        self.prove_remaining_nodes(&nodes).await?;

        let (ms, taken_out) = (longest.as_millis(), self.taken_out());
        let detail = match victims[..] {
            [leader] if self.topology.has_leader => {
                format!("writes resumed {ms} ms after the leader {leader} {taken_out}")
            }
            [node] => {
                format!("writes resumed {ms} ms after {node} {taken_out}; there is no leader")
            }
            _ => format!(
                "the leader is unknown, but writes resumed within {ms} ms after each node \
                 {taken_out}"
            ),
        };
        Ok(InspectionResult::passed(FAILOVER, detail))
    }

    /// Returns the node that reports that it leads, or else the only one that serves.
    fn leader(&self) -> Option<Node> {
        let serving = self.members.with(|service| *service == Service::Serves);
        let is_uniform = self.topology.roles.len() == 1 && self.topology.has_leader;
        let only_one = Some(serving).filter(|serving| is_uniform && serving.len() == 1);
        self.subject.leader().or(only_one.map(|serving| serving[0]))
    }

    /// Returns the result for a cluster that acknowledged no write without `victim`.
    fn failed_failover(&mut self, victim: Node) -> InspectionResult {
        let (limit, taken_out) = (self.failover_limit(), self.taken_out());
        let detail =
            format!("no write was acknowledged within {limit:?} after {victim} {taken_out}");
        if self.members.services.values().any(Service::is_unproven) {
            // The result of the nodes' test has the advice.
            self.members.has_missed_votes = true;
            return InspectionResult::wrong(FAILOVER, detail);
        }

        let otherwise = "If a node should take over, check that the others are voters and that the \
                         client finds the new leader, or raise `timeouts.election`.";
        if victim == Node(1) {
            InspectionResult::weaker(FAILOVER, detail, NO_FAILOVER).with_advice(format!(
                "If the system does not promise a failover, set `{NO_FAILOVER}`. {otherwise}"
            ))
        } else {
            InspectionResult::wrong(FAILOVER, detail).with_advice(format!(
                "If the system has a fixed primary, make it n1, and set `{NO_FAILOVER}`. If it \
                 needs every node, set `available = \"all\"`. {otherwise}"
            ))
        }
    }

    /// Kills further nodes, so that the cluster needs each of the unproven ones among `nodes`. In a
    /// cluster of three, the failover has needed them all.
    async fn prove_remaining_nodes(&mut self, nodes: &[Node]) -> Result<(), Setback> {
        loop {
            let unproven = self.members.with(Service::is_unproven);
            let victims = victims_that_test(&self.topology, nodes, &unproven);

            // The cluster may need so few nodes that a write proves nothing about a certain one.
            let needed = needed_nodes(&self.topology, &victims);
            if !needed.iter().any(|node| unproven.contains(node)) {
                return Ok(());
            }
            if self.write_without(&victims).await?.is_none() {
                self.members.has_missed_votes = true;
                return Ok(());
            }
        }
    }

    fn failover_limit(&self) -> Duration {
        let times = self.subject.times();
        times.elect + times.serve
    }

    /// Takes `victims` out, tries to write through the other nodes, and brings `victims` back.
    /// Returns the time until the first acknowledgement, or `None` if there was none.
    async fn write_without(&mut self, victims: &[Node]) -> Result<Option<Duration>, Setback> {
        self.take_out(victims).await?;
        let start = Instant::now();
        let mut survivors = self.subject.serving_nodes();
        survivors.retain(|node| !victims.contains(node));

        let outcome = self.await_write(&survivors, self.failover_limit()).await?;
        let outage = outcome.is_ok().then(|| start.elapsed());
        if outage.is_some() {
            for node in needed_nodes(&self.topology, victims) {
                let service = self.members.services.get_mut(&node);
                if let Some(service) = service.filter(|service| service.is_unproven()) {
                    *service = Service::Votes;
                }
            }
        }

        self.bring_back(victims).await?;
        // A cluster that did not take over has already failed a test, and may need more than this.
        if outage.is_some() {
            self.await_service(victims).await?;
        }
        Ok(outage)
    }

    /// Kills and restarts all nodes, and then looks for `marker`. A node that restarted alone could
    /// get its data from the others.
    pub(super) async fn test_restart(
        &mut self,
        marker: Option<&Marker>,
    ) -> Result<Survival, Setback> {
        if self.is_volatile() {
            return Ok(Survival::NotRestarted("the target persists nothing"));
        }
        let mut groups = restart_order(&self.topology);
        let obstacle = groups.iter().find_map(|group| self.obstacle(group));
        groups.retain(|group| self.obstacle(group).is_none());
        if let Some(reason) = obstacle.filter(|_| groups.is_empty()) {
            return Ok(Survival::NotRestarted(reason));
        }

        // A node may need another group in order to start, so the groups take turns.
        for group in groups {
            let nodes = self.topology.members(Some(group));
            self.take_out(&nodes).await?;
            self.bring_back(&nodes).await?;
            self.await_service(&nodes).await?;
        }

        match marker {
            Some(marker) => self.look_for(marker).await,
            None => Ok(Survival::Unknown),
        }
    }

    /// Kills all nodes, erases their disks, starts them again, and then looks for `marker`. No
    /// other test can follow, because the cluster may not work afterward.
    pub(super) async fn test_erasure(&self, marker: &Marker) -> Result<Survival, RunError> {
        if !self.can_start_anew() {
            return Ok(Survival::Unknown);
        }

        match self.restart_erased(marker).await {
            Ok(survival) => Ok(survival),
            Err(Setback::NoRestart(_)) => Ok(Survival::Unknown),
            Err(Setback::Error(error)) => Err(error),
        }
    }

    /// Returns true if the nodes can be replaced by a second cluster on the erased disks.
    fn can_start_anew(&self) -> bool {
        let subject = self.subject;
        let is_ready = |node: Node| {
            // The protocol events of a second cluster would contradict those of the first.
            let events = subject.setting.directory.protocol_events(node).metadata();
            let has_events = events.is_ok_and(|file| file.len() > 0);
            subject.deployed.nodes.live_pid(node).is_some() && !has_events
        };

        let system = subject.plan.cluster.system.as_ref();
        system.is_some_and(Description::starts_again_as_new)
            && self.topology.members(None).into_iter().all(is_ready)
    }

    async fn restart_erased(&self, marker: &Marker) -> Result<Survival, Setback> {
        let all = self.topology.members(None);
        self.take_out(&all).await?;
        for &node in &all {
            let nodes = self.subject.deployed.nodes.clone();
            if spawn_blocking(move || nodes.erase(node)).await?.is_err() {
                return Ok(Survival::Unknown);
            }
        }

        self.bring_back(&all).await?;
        self.await_service(&all).await?;
        self.look_for(marker).await
    }

    async fn look_for(&self, marker: &Marker) -> Result<Survival, Setback> {
        let nodes = self.subject.serving_nodes();
        let seen = repeat_read(self.subject, &nodes, marker.read(), |seen| {
            marker.is_in(seen)
        });
        Ok(match seen.await? {
            Some(_) => Survival::Kept,
            None => Survival::Lost,
        })
    }

    async fn take_out(&self, victims: &[Node]) -> Result<(), Setback> {
        for &node in victims {
            let nodes = self.subject.deployed.nodes.clone();
            if self.is_volatile() {
                spawn_blocking(move || nodes.pause(node)).await??;
            } else {
                spawn_blocking(move || nodes.kill(node)).await??;
            }
        }
        Ok(())
    }

    async fn bring_back(&self, victims: &[Node]) -> Result<(), Setback> {
        for &node in victims {
            let nodes = self.subject.deployed.nodes.clone();
            if self.is_volatile() {
                spawn_blocking(move || nodes.resume(node)).await??;
                continue;
            }
            let started = spawn_blocking(move || nodes.start(node)).await?;
            // A failure of the target's `recover` command explains more than the failed start.
            self.subject.setting.declaration_error.check()?;
            started?;
        }
        Ok(())
    }

    /// Waits until the `restarted` nodes respond, and their clients complete writes as before.
    async fn await_service(&self, restarted: &[Node]) -> Result<(), Setback> {
        let subject = self.subject;
        let start = Instant::now();
        let limit = subject.times().start.max(self.failover_limit());

        let is_up = |node: &Node| subject.view().has_responded_since(*node, start.into_std());
        let mut waiting = restarted.to_vec();
        waiting.retain(|node| self.members.services.contains_key(node));
        loop {
            if let Some(exit) = self.exit_among(restarted) {
                return Err(Setback::NoRestart(exit));
            }
            waiting.retain(|node| !is_up(node));
            if waiting.is_empty() {
                break;
            }
            if !subject.may_retry(start, limit).await {
                let nodes = listed(waiting);
                let detail = format!("{nodes} did not respond within {limit:?} of a restart");
                return Err(Setback::NoRestart(no_restart(detail)));
            }
        }

        // If the clients of followers cannot write, any node may be the one that can.
        let serving = subject.serving_nodes();
        let paths = if self.members.writable == serving {
            serving.chunks(1).collect()
        } else {
            vec![&serving[..]]
        };
        for nodes in paths {
            if let Err(error) = self.await_write(nodes, limit).await? {
                let failure = format!(
                    "no write through {} was acknowledged after a restart of {}: {error}",
                    listed(nodes),
                    listed(restarted)
                );
                let exit = self.exit_among(restarted);
                return Err(Setback::NoRestart(
                    exit.unwrap_or_else(|| no_restart(failure)),
                ));
            }
        }
        Ok(())
    }

    /// Describes the exit of the first of the `restarted` nodes that has exited on its own, and
    /// has not requested another restart.
    fn exit_among(&self, restarted: &[Node]) -> Option<InspectionResult> {
        restarted.iter().find_map(|&node| {
            let State::Died(exit) = self.subject.deployed.nodes.state(node) else {
                return None;
            };
            if self.subject.view().revival.is_requested(node) {
                return None;
            }
            let output = NodeOutput::from(&exit);
            let detail = format!(
                "{node} exited after its restart ({}); {output}",
                exit.status
            );

            // A node that rejects its command says so and exits. A crash points to the system.
            if exit.panic.is_none() {
                return Some(no_restart(detail));
            }
            Some(InspectionResult::crashed(RESTART, detail).with_advice(
                "Unless the node's command only suits a first start, this is a bug of the system, \
                 and a run will report it.",
            ))
        })
    }

    /// Writes through each of `nodes` in turn until one write is acknowledged. The inner error is
    /// that of the last write.
    async fn await_write(
        &self,
        nodes: &[Node],
        limit: Duration,
    ) -> Result<Result<(), String>, RunError> {
        let start = Instant::now();
        let mut result = Err("no node serves clients".to_owned());
        for &node in nodes.iter().cycle() {
            result = Session::open(self.subject, node).await?.write(false).await;
            if result.is_ok() || !self.subject.may_retry(start, limit).await {
                break;
            }
        }
        Ok(result)
    }
}

/// Returns the result for nodes that do not work after their restart, although none has crashed.
fn no_restart(detail: String) -> InspectionResult {
    InspectionResult::wrong(RESTART, detail).with_advice(
        "See the log. If a node is just slow, raise `timeouts.restart`. If its command only suits \
         a first start, see `prepare`, `founder_flags` and `after_start`. Otherwise the system has \
         a bug.",
    )
}

/// Returns the groups, with those that serve clients last.
///
/// Only an acknowledged write shows that a restart is over, and it does not show that for another
/// group. Example: a primary still serves for a moment after its lock service has restarted, and
/// then steps down in the middle of the next test.
fn restart_order(topology: &Topology) -> Vec<&str> {
    let serves_clients = |group: &&str| {
        let mut roles = topology.roles.iter();
        roles.any(|role| role.group == *group && role.serves_clients)
    };
    let mut groups = topology.groups();
    groups.sort_by_key(serves_clients);
    groups
}

/// Returns the running nodes that the cluster needs while `down` are not running.
fn needed_nodes(topology: &Topology, down: &[Node]) -> Vec<Node> {
    let is_needed = |node: &Node| {
        let down = down.iter().chain([node]).copied().collect();
        !topology.is_available(&down, &BTreeSet::new())
    };
    topology
        .members(None)
        .into_iter()
        .filter(is_needed)
        .collect()
}

/// Returns as many of `nodes` as the cluster can lose, with as few of `unproven` as possible.
fn victims_that_test(topology: &Topology, nodes: &[Node], unproven: &[Node]) -> Vec<Node> {
    let mut candidates = nodes.to_vec();
    candidates.sort_by_key(|node| unproven.contains(node));

    let mut victims = BTreeSet::new();
    for node in candidates {
        victims.insert(node);
        if !topology.is_available(&victims, &BTreeSet::new()) {
            victims.remove(&node);
        }
    }
    victims.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u16]) -> Vec<Node> {
        numbers.iter().copied().map(Node).collect()
    }

    #[test]
    fn group_that_serves_clients_restarts_last() {
        let mut topology = Topology::uniform(3);
        for name in ["locks", "storage"] {
            let mut role = topology.roles[0].clone();
            role.name = name.to_owned();
            role.group = name.to_owned();
            role.serves_clients = false;
            topology.roles.push(role);
        }
        assert_eq!(restart_order(&topology), ["locks", "storage", "node"]);
    }

    #[test]
    fn write_proves_only_the_nodes_of_a_bare_majority() {
        assert_eq!(
            needed_nodes(&Topology::uniform(3), &[Node(2)]),
            nodes(&[1, 3])
        );
        assert_eq!(needed_nodes(&Topology::uniform(5), &[Node(2)]), []);
    }

    #[test]
    fn two_rounds_prove_the_followers_of_five_nodes() {
        let topology = Topology::uniform(5);
        let all = topology.members(None);

        let first = victims_that_test(&topology, &all, &nodes(&[1, 2, 4, 5]));
        assert_eq!(needed_nodes(&topology, &first), nodes(&[2, 4, 5]));
        let second = victims_that_test(&topology, &all, &[Node(1)]);
        assert!(needed_nodes(&topology, &second).contains(&Node(1)));
    }
}
