//! Adapts the engine, which executes steps, to the polling interface of the stable `Interpreter`.
//!
//! The engine expects to drive a cluster and to block between observations. The interpreter's
//! caller instead passes in one observation at a time, and gets back a [`Turn`] with the actions to
//! perform. The engine therefore has its own thread, which runs only while the caller waits.

use std::sync::mpsc::{Receiver, Sender};

use super::turn::{Action, End, Turn};
use crate::{
    deadline::DeadlineClock,
    engine::{
        Cluster, Engine, EngineSettings, FaultRequest, FaultStatus, ListedSteps, StepEvent,
        StepStatus,
    },
    step::{FaultState, Observation, Step, Workload},
};

/// A cluster whose state is the caller's latest observation, and that collects the engine's actions
/// instead of performing them.
struct PolledCluster {
    observations: Receiver<Observation>,
    turns: Sender<Turn>,
    observed: Observation,
    /// The response to `observed`, so far.
    turn: Turn,
}

/// Executes `steps`, and responds to each of the `observations` with one of the `turns`.
pub(super) fn serve(
    steps: &[Step],
    settings: &EngineSettings,
    observations: Receiver<Observation>,
    turns: Sender<Turn>,
) {
    let Ok(observed) = observations.recv() else {
        return;
    };
    let mut cluster = PolledCluster {
        observations,
        turns,
        observed,
        turn: Turn::default(),
    };
    Engine::new(settings, &mut cluster).run(&mut ListedSteps::new(steps, 1));
    cluster.turn.end.get_or_insert(End::Done);
    // The caller may have dropped its interpreter.
    let _ = cluster.turns.send(cluster.turn);
}

impl DeadlineClock for PolledCluster {
    fn now_ns(&self) -> u64 {
        self.observed.now_ms.saturating_mul(1_000_000)
    }
}

impl Cluster for PolledCluster {
    /// Hands the finished turn to the caller, and waits for the next observation. Returns false if
    /// the caller has dropped its interpreter.
    fn tick(&mut self) -> bool {
        if self.turns.send(std::mem::take(&mut self.turn)).is_err() {
            return false;
        }
        let Ok(observed) = self.observations.recv() else {
            return false;
        };
        self.observed = observed;
        true
    }

    fn observe(&self, _with_status: bool) -> Observation {
        self.observed.clone()
    }

    fn inject(&mut self, FaultRequest { id, fault, lasts }: FaultRequest) {
        if let Some(fault) = fault.released() {
            self.turn.acts.push(Action::Inject { id, fault, lasts });
        }
    }

    fn heal(&mut self, ids: &[u32]) {
        self.turn.acts.push(Action::Heal(ids.to_vec()));
    }

    fn fault(&self, id: u32) -> FaultStatus {
        let mut status = FaultStatus::default();
        match self.observed.faults.get(&id) {
            None => status.is_queued = true,
            Some(FaultState::Begun) => {}
            Some(FaultState::Installed) => status.is_confirmed = true,
            Some(FaultState::Over {
                proven,
                healed,
                words,
            }) => {
                status.is_confirmed = *proven;
                status.healed = Some(*healed);
                status.outcome.clone_from(words);
            }
        }
        status
    }

    fn set_workload(&mut self, change: Workload) {
        self.turn.acts.push(match change {
            Workload::Hold => Action::Hold,
            Workload::Resume => Action::Resume,
        });
    }

    fn report(&mut self, event: StepEvent) {
        if event.what == StepStatus::Missed {
            self.turn.end = Some(End::Missed(event.step));
        }
        self.turn.told.push(event);
    }
}
