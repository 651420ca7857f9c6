//! The nemesis at work: the injector on a thread of its own, and what is installed right now.

use super::error::RunError;
use super::gate::Gate;
use super::live::Live;
use super::observer::ClusterView;
use super::recorder::{Counters, Recorder};
use super::rig::Rig;
use super::scenario::{FaultStates, ScenarioRunner};
use crate::clock::RunClock;
use crate::evidence::FaultLine;
use crate::plan::Plan;
use crate::target::Times;
use ordeal_nemesis::injector::{FaultEvent, FaultPhase, FaultRecord, Injector, Stop, Timeouts};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// A cluster may need a while to find a leader, and a node to come back.
fn patience(times: Times) -> Timeouts {
    Timeouts {
        leader: times.elect,
        serving: times.serve,
        refusal: Duration::from_secs(2),
        members: Duration::from_secs(30),
    }
}

/// A schedule being run.
pub(super) struct Injection {
    stop: Stop,
    records: oneshot::Receiver<Vec<FaultRecord>>,
    /// There are no more steps.
    ended: CancellationToken,
}

/// Who sees and hears of what happens, and what a scenario needs of the clients.
pub(super) struct InjectionContext {
    pub(super) cluster: Arc<ClusterView>,
    pub(super) clock: RunClock,
    pub(super) lines: Recorder<FaultLine>,
    pub(super) live: Arc<Live>,
    pub(super) counters: Arc<Counters>,
    pub(super) gate: Gate,
    /// How long the target may need for what.
    pub(super) times: Times,
}

impl Injection {
    /// Begins to run the plan's schedule, counted from now.
    pub(super) fn start(
        plan: &Plan,
        rig: &Rig,
        context: InjectionContext,
    ) -> Result<Self, RunError> {
        let (levers, nodes, spares) = (rig.levers(), plan.nodes, plan.processes() - plan.nodes);
        let (schedule, seed, stop) = (plan.schedule.clone(), plan.seed, Stop::new());
        let (asked, done) = (stop.clone(), oneshot::channel());
        let (fault_states, ended) = (FaultStates::default(), CancellationToken::new());
        let (scenario, is_over) = (plan.scenario.clone(), ended.clone());
        let longest_ms = plan.time.as_millis();
        let inject = move || {
            let in_words: BTreeMap<u32, String> = schedule
                .faults
                .iter()
                .map(|f| (f.id, f.fault.to_string()))
                .collect();
            let sink = |event: FaultEvent| {
                let scripted = fault_states.words(event.fault);
                let fault = scripted.as_ref().or_else(|| in_words.get(&event.fault));
                let fault = fault.map_or("", String::as_str);
                context.live.announce(&event, fault);
                if event.what == FaultPhase::Installed {
                    fault_states.installed(event.fault);
                }
                context.lines.record(FaultLine::Fault(event));
            };
            let injector = Injector {
                nodes,
                spares,
                levers: &levers,
                observer: &*context.cluster,
                clock: &|| context.clock.now().0,
                sink: &sink,
                stop: &asked,
                seed,
                patience: patience(context.times),
            };
            let records = match &scenario {
                Some(scenario) => {
                    let runner = ScenarioRunner {
                        context: &context,
                        fault_states: &fault_states,
                        longest_ms,
                    };
                    runner.play(&scenario.script, &injector, || is_over.cancel())
                }
                None => injector.run(&schedule),
            };
            // Nobody listens any more only where the run has failed already.
            drop(done.0.send(records));
        };
        let name = "nemesis".to_owned();
        std::thread::Builder::new()
            .name(name.clone())
            .spawn(inject)
            .map_err(|source| RunError::Thread { name, source })?;
        Ok(Injection {
            stop,
            records: done.1,
            ended,
        })
    }

    /// Waits until a scenario has no more steps; of a schedule, for ever.
    pub(super) async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Heals everything that is installed and waits until it is gone.
    pub(super) async fn heal(self) -> Result<Vec<FaultRecord>, RunError> {
        self.stop.request();
        self.records.await.map_err(|_| RunError::NemesisGone)
    }
}
