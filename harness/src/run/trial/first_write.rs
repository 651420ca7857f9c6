//! From the first process to the first acknowledged write: the cluster works before anything is
//! done to it.

use super::{Trial, next};
use crate::evidence::NodeDeath;
use crate::run::error::RunError;
use crate::run::worker::RunPhase;
use ordeal_checker::history::Outcome;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often to look for a leader while there is none.
const LOOK_AGAIN: Duration = Duration::from_millis(5);
/// Between two attempts to set a cluster up.
const SET_UP_PAUSE: Duration = Duration::from_millis(200);

impl Trial<'_> {
    /// Sets the cluster up and waits for the first acknowledged write.
    pub(in crate::run) async fn first_write(&mut self) -> Result<(), RunError> {
        let (begun, within) = (Instant::now(), self.setting.target.times().start);
        self.set_up(begun, within).await?;
        let mut last = "no node said that it leads".to_owned();
        if self.plan.system.is_some() {
            last += " (what its client writes to stderr is in clients.log)";
        }
        for turn in 0.. {
            self.go_on_starting()?;
            if begun.elapsed() >= within {
                break;
            }
            let leader = if self.setting.target.tells_leader() {
                self.cluster.leader().map(|(leader, _)| leader)
            } else {
                Some(turn % self.probers.len())
            };
            let Some(node) = leader else {
                sleep(LOOK_AGAIN).await;
                continue;
            };
            let [write, _] = self.setting.workload.probes(next(&self.probes));
            let outcome = self.probers[node].invoke(&write, RunPhase::WarmUp).await?;
            let (Outcome::Fail(why) | Outcome::Info(why)) = outcome else {
                self.check_defects()?;
                self.record.phases.first_write = self.setting.clock.now();
                return Ok(());
            };
            last = format!("n{} did not take {write}: {}", node + 1, why.0);
            sleep(LOOK_AGAIN).await;
        }
        let logs = self.logs();
        Err(RunError::NeverServed { within, last, logs })
    }

    /// Asks the nodes in turn to set the cluster up, until one has done it.
    async fn set_up(&self, begun: Instant, within: Duration) -> Result<(), RunError> {
        let (target, deadline) = (&self.setting.target, self.plan.op_timeout.0);
        for node in self.context.nodes.iter().cycle() {
            self.go_on_starting()?;
            let Err(last) = target.set_up(*node, deadline).await else {
                break;
            };
            if begun.elapsed() >= within {
                let logs = self.logs();
                return Err(RunError::NotSetUp { within, last, logs });
            }
            sleep(SET_UP_PAUSE).await;
        }
        Ok(())
    }

    fn logs(&self) -> String {
        self.setting.folder.file("nodes").display().to_string()
    }

    /// Whether it makes sense to wait for the cluster any longer.
    fn go_on_starting(&self) -> Result<(), RunError> {
        self.nobody_died()?;
        if self.setting.interrupt.is_asked() {
            Err(RunError::InterruptedEarly)
        } else {
            Ok(())
        }
    }

    fn nobody_died(&self) -> Result<(), RunError> {
        let Some(NodeDeath { death, .. }) = self.rig.deaths().into_iter().next() else {
            return Ok(());
        };
        let log = self.setting.folder.node_log(death.node);
        let words = match death.last_words() {
            Some(words) => format!("its last words: {words}"),
            None => "it said nothing".to_owned(),
        };
        Err(RunError::DiedAtStart {
            node: death.node,
            log: format!("{words}; see {}", log.display()),
            status: death.status,
        })
    }

    /// A plan that asks for a defect must not silently try a sound node, or the other way round.
    fn check_defects(&self) -> Result<(), RunError> {
        match self.cluster.other_defects(&self.plan.defects) {
            None => Ok(()),
            Some((node, runs)) => Err(RunError::Defects {
                node,
                runs: runs.join(", "),
                asked: self.plan.defects.join(", "),
            }),
        }
    }
}
