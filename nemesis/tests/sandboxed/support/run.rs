//! Runs the injector on schedules that are written as text.

use std::{
    sync::{Arc, Mutex},
    time::Instant,
};

use ordeal_nemesis::{
    Node, Schedule,
    backend::{FaultBackends, Observer},
    injector::{FaultEvent, FaultPhase, FaultRecord, Injector, Stop, Timeouts},
    network::Network,
};

pub(crate) use super::expectations::schedule;

/// An injector for one schedule.
pub(crate) struct Run<'a> {
    nodes: u16,
    backends: FaultBackends,
    observer: &'a dyn Observer,
    pub(crate) timeouts: Timeouts,
    pub(crate) stop: Stop,
    /// The origin of the events' times.
    pub(crate) began: Instant,
}

#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) records: Vec<FaultRecord>,
    pub(crate) events: Vec<FaultEvent>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(nodes: u16, backends: FaultBackends, observer: &'a dyn Observer) -> Self {
        Self {
            nodes,
            backends,
            observer,
            timeouts: Timeouts::default(),
            stop: Stop::new(),
            began: Instant::now(),
        }
    }

    /// Creates an injector for a network without processes.
    pub(crate) fn on_network(network: Arc<dyn Network>) -> Self {
        let nodes = network.nodes();
        let backends = FaultBackends {
            network: Some(network),
            ..FaultBackends::default()
        };
        Self::new(nodes, backends, &NoObserver)
    }

    /// Runs `schedule`. The injector waits while `on_event` runs.
    pub(crate) fn inject(
        &self,
        schedule: &Schedule,
        on_event: impl Fn(&FaultEvent) + Sync,
    ) -> Report {
        schedule.validate(self.nodes, 200_000).unwrap();
        let events = Mutex::new(Vec::new());
        let injector = Injector {
            nodes: self.nodes,
            spares: 0,
            levers: &self.backends,
            observer: self.observer,
            clock: &|| u64::try_from(self.began.elapsed().as_nanos()).unwrap(),
            sink: &|event| {
                on_event(&event);
                events.lock().unwrap().push(event);
            },
            stop: &self.stop,
            seed: 1,
            patience: self.timeouts.clone(),
        };
        let records = injector.run(schedule);
        let events = events.into_inner().unwrap();
        Report { records, events }
    }

    /// Injects `fault`, runs `body` while it is active, and then has the fault healed.
    ///
    /// `phase` is `Installed`, or `Healing` for a fault that only `body` can confirm. In that case
    /// the injector never applies a stimulus, however long `body` takes to hit the fault.
    pub(crate) fn hold(
        &self,
        fault: &str,
        phase: FaultPhase,
        body: impl FnOnce() + Send,
    ) -> Report {
        let body = Mutex::new(Some(body));
        self.inject(&schedule(&[&format!("0+* {fault}")]), |event| {
            if event.what == phase {
                body.lock().unwrap().take().expect("there is one fault")();
            }
            if event.what == phase || phase == FaultPhase::Healing {
                self.stop.request();
            }
        })
    }
}

impl Report {
    /// Returns the record of the only fault.
    pub(crate) fn record(&self) -> &FaultRecord {
        assert_eq!(self.records.len(), 1, "{self:?}");
        &self.records[0]
    }

    pub(crate) fn phases(&self) -> Vec<FaultPhase> {
        self.events.iter().map(|event| event.what).collect()
    }
}

struct NoObserver;

impl Observer for NoObserver {
    fn leader(&self) -> Option<Node> {
        None
    }

    fn serving(&self, _: Node, _: u32) -> bool {
        false
    }
}
