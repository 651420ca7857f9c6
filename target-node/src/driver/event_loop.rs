//! The event loop shared by all drivers: wait for input, drain the queues, process the output.
//!
//! The core's output is processed once per iteration, so concurrent requests share one append, disk
//! write, fsync and read round. Nothing in an iteration blocks.

use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::{Clock, DriverError, Parts, Request, RuleCommand};
use crate::failure::TermAndLeader;
use crate::peer::{PeerEvent, PeerMessage};
use crate::protocol::{ErrorCode, ErrorInfo, NetRuleState};
use crate::raft::{BatchId, NodeId};
use crate::storage::StorageError;

/// The maximum number of items taken from each queue per iteration. It is large enough to amortize
/// the I/O and small enough not to delay a tick.
const BATCH_MAX: usize = 512;

/// The driver's input queues and clock.
pub(crate) struct Inbox {
    pub(crate) persisted: mpsc::UnboundedReceiver<Result<BatchId, StorageError>>,
    pub(crate) peers: mpsc::Receiver<PeerEvent>,
    pub(crate) requests: mpsc::Receiver<Request>,
    pub(crate) clock: Clock,
}

/// The maximum lateness of a timer. Tokio's timers have millisecond granularity.
const TIMER_RESOLUTION: Duration = Duration::from_millis(2);

/// The callbacks through which the event loop runs a driver.
pub(super) trait EventLoop {
    /// Returns the driver's queues, settings and other shared components.
    fn parts(&mut self) -> &mut Parts;
    /// Reports that all batches up to and including `batch` are durable.
    fn persisted(&mut self, batch: BatchId);

    /// Handles a peer message that has passed the message rules.
    fn handle_message(&mut self, from: NodeId, message: PeerMessage);
    /// Handles a broken connection to a peer. Cores retransmit their own messages.
    fn link_lost(&mut self, _to: NodeId) {}
    /// Handles a request from the HTTP server.
    fn handle_request(&mut self, request: Request);
    /// Advances the driver by one tick.
    fn tick(&mut self);
    /// Processes the output that the core has produced since the previous iteration.
    fn process_output(&mut self) -> Result<(), DriverError>;

    /// Returns the current term and leader, or the default if the mode has neither.
    fn term_and_leader(&self) -> TermAndLeader {
        TermAndLeader::default()
    }

    /// Handles a transport event, applying the message rules to incoming messages.
    fn handle_peer_event(&mut self, event: PeerEvent) {
        match event {
            PeerEvent::Arrived { from, message } if !self.parts().outbox.has_rules() => {
                self.handle_message(from, message);
            }
            PeerEvent::Arrived { from, message } => {
                for addressed in self.parts().outbox.admit(from, message) {
                    self.handle_message(addressed.from, addressed.message);
                }
            }
            PeerEvent::Lost { to } => self.link_lost(to),
        }
    }

    /// Applies `command` to the message rules and returns the resulting rules.
    fn rule(&mut self, command: RuleCommand) -> Result<Vec<NetRuleState>, ErrorInfo> {
        let arrived = self.parts().outbox.rule(command);
        for addressed in arrived.map_err(|error| self.definite_error(ErrorCode::Invalid, error))? {
            self.handle_message(addressed.from, addressed.message);
        }
        Ok(self.parts().outbox.rules())
    }

    /// Builds a definite error, for a read or for a write that was never appended.
    fn definite_error(&self, code: ErrorCode, reason: impl ToString) -> ErrorInfo {
        self.term_and_leader().read_error(code, reason.to_string())
    }
}

enum Arrival {
    Persisted(BatchId),
    Peer(PeerEvent),
    Request(Request),
    Time,
}

impl Inbox {
    async fn next(&mut self, next_tick: Instant) -> Result<Arrival, DriverError> {
        tokio::select! {
            biased;
            report = self.persisted.recv() => {
                Ok(Arrival::Persisted(report.ok_or(DriverError::WriterGone)??))
            }
            Some(event) = self.peers.recv() => Ok(Arrival::Peer(event)),
            Some(request) = self.requests.recv() => Ok(Arrival::Request(request)),
            () = sleep_until(next_tick) => Ok(Arrival::Time),
        }
    }
}

/// Runs `driver` until `stop` becomes true or a fatal error occurs.
pub(super) async fn run(
    driver: &mut impl EventLoop,
    mut stop: watch::Receiver<bool>,
) -> Result<(), DriverError> {
    let mut next_tick = Instant::now() + driver.parts().inbox.clock.tick();
    loop {
        let arrival = tokio::select! {
            biased;
            _ = stop.wait_for(|&stop| stop) => return Ok(()),
            arrival = driver.parts().inbox.next(next_tick) => arrival?,
        };
        match arrival {
            Arrival::Persisted(batch) => driver.persisted(batch),
            Arrival::Peer(event) => driver.handle_peer_event(event),
            Arrival::Request(request) => driver.handle_request(request),
            Arrival::Time => {}
        }
        drain_queues(driver)?;
        next_tick = run_due_ticks(driver, next_tick);
        driver.process_output()?;
    }
}

/// Runs the ticks that are due and returns the time of the next tick.
///
/// A late tick does not delay the following one. However, ticks missed while the process was paused
/// are skipped: a burst of them would start an election before the leader's queued heartbeats are
/// handled. Several ticks run per call only if a tick is shorter than the timer resolution.
fn run_due_ticks(driver: &mut impl EventLoop, mut next_tick: Instant) -> Instant {
    let now = Instant::now();
    let tick = driver.parts().inbox.clock.tick();
    let ticks_max = TIMER_RESOLUTION.as_micros() / tick.as_micros().max(1);
    for _ in 0..ticks_max.max(1) {
        if now < next_tick {
            return next_tick;
        }
        driver.tick();
        next_tick += tick;
    }
    next_tick.max(now)
}

/// Handles the input that is already queued, without blocking.
fn drain_queues(driver: &mut impl EventLoop) -> Result<(), DriverError> {
    while let Ok(report) = driver.parts().inbox.persisted.try_recv() {
        driver.persisted(report?);
    }
    for _ in 0..BATCH_MAX {
        let Ok(event) = driver.parts().inbox.peers.try_recv() else {
            break;
        };
        driver.handle_peer_event(event);
    }
    for _ in 0..BATCH_MAX {
        let Ok(request) = driver.parts().inbox.requests.try_recv() else {
            break;
        };
        driver.handle_request(request);
    }
    Ok(())
}
