//! While clients work: first undisturbed, then under faults that come and go.

use super::Trial;
use crate::run::error::RunError;
use crate::run::injection::{Injection, InjectionContext};
use crate::run::recovery::backoff_ms;
use crate::run::unhealed::left;
use crate::run::worker::{ClientSession, FinishedWorker, WorkerPace, work};
use crate::target::ClientError;
use ordeal_checker::history::{Process, Time};
use ordeal_nemesis::injector::FaultRecord;
use tokio::time::{Instant, sleep, sleep_until};

impl Trial<'_> {
    /// Starts the clients and lets them work undisturbed; faults may come when it returns.
    pub(in crate::run) async fn warm_up(&mut self) -> Result<(), RunError> {
        let (seed, sessions) = (self.plan.seed, self.connected().await?);
        for (worker, session) in self.plan.each_worker().zip(sessions) {
            let generator = worker.requests(&*self.setting.workload, seed);
            let pace = WorkerPace::new(&self.plan, worker);
            let control = self.control.clone();
            self.workers.spawn(work(session, generator, pace, control));
        }
        self.live.begin(self.plan.time.0 + self.plan.warm_up.0);
        tokio::select! {
            () = sleep(self.plan.warm_up.0) => {}
            () = self.setting.interrupt.requested() => {}
        }
        self.control.main_begun.cancel();
        self.record.phases.main = self.setting.clock.now();
        Ok(())
    }

    /// The workers' processes, each with its client. None of the run's time has begun yet: on a
    /// busy machine so many programs may take several seconds to start.
    async fn connected(&self) -> Result<Vec<ClientSession>, RunError> {
        let connecting = self.plan.each_worker().map(|worker| {
            let mut context = self.context.clone();
            context.deadlines.usual = worker.deadline;
            let process = Process(u64::from(worker.number));
            let mut session = ClientSession::new(context, process, worker.node);
            let interrupt = self.setting.interrupt.clone();
            tokio::spawn(async move {
                tokio::select! {
                    connected = session.connect() => connected?,
                    () = interrupt.requested() => {}
                }
                Ok::<_, ClientError>(session)
            })
        });
        let (connecting, mut sessions): (Vec<_>, _) = (connecting.collect(), Vec::new());
        for session in connecting {
            sessions.push(session.await??);
        }
        Ok(sessions)
    }

    /// Clients and faults until the time is up; then everything is healed and clients stop.
    pub(in crate::run) async fn main_phase(&mut self) -> Result<(), RunError> {
        let end = Instant::now() + self.plan.time.0;
        let injection = self.inject()?;
        self.record.interrupted = tokio::select! {
            () = sleep_until(end) => None,
            // They end when they are told to, or when no client can be made any more.
            Some(ended) = self.workers.join_next() => {
                self.collect(ended??);
                None
            }
            () = injection.ended() => None,
            () = self.setting.interrupt.requested() => Some("interrupted by a signal".to_owned()),
            words = self.setting.violation.wait() => {
                self.live.print(&format!("certainly violated: {words}"));
                Some(format!("stopped on a violation: {words}"))
            }
        };
        let records = injection.heal().await?;
        self.record.not_asked = left(&records, &self.rig.in_force());
        if let Some(why) = &self.record.not_asked {
            self.live.print(&format!(
                "{why}: whether the cluster recovers is not asked; judging what there is"
            ));
        }
        self.record.phases.stopped = self.setting.clock.now();
        self.control.stop.cancel();
        while let Some(worker) = self.workers.join_next().await {
            self.collect(worker??);
        }
        let healed = self.setting.clock.now();
        self.record.phases.healed = healed;
        self.record.phases.last_heal = last_heal(&records).unwrap_or(healed);
        self.record.faults = records;
        if self.setting.folder.alarm().is_raised() {
            Err(RunError::InterruptedEarly)
        } else {
            Ok(())
        }
    }

    fn inject(&self) -> Result<Injection, RunError> {
        Injection::start(InjectionContext {
            plan: self.plan.clone(),
            levers: self.rig.levers(),
            cluster: self.cluster.clone(),
            clock: self.setting.clock,
            lines: self.faults.clone(),
            live: self.live.clone(),
            counters: self.context.recorder.counters.clone(),
            gate: self.control.gate.clone(),
            times: self.setting.target.times(),
        })
    }

    fn collect(&mut self, worker: FinishedWorker) {
        self.used_keys.extend(worker.used_keys);
        self.to_settle.push_back(worker.to_settle);
    }
}

/// When the last of them was over: of a cut whose end TCP's own back-off outlasted, when old
/// connections carried data again. That is not the target's fault.
fn last_heal(records: &[FaultRecord]) -> Option<Time> {
    let over = records.iter().filter_map(|record| {
        let (_, to) = record.window_ns?;
        let backoff_ns = backoff_ms(record).unwrap_or(0) * 1_000_000;
        Some(Time(to.saturating_add(backoff_ns)))
    });
    over.max()
}
