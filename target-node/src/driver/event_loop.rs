//! The loop that every driver runs, whatever its core does: wait, take all that came, carry out.
//!
//! Each round takes everything that waits, then carries out the core's output once: so requests
//! that come together share an append, a write, a sync and a read round. Nothing in a round waits.

use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::{Clock, DriverError, Parts, Request, RuleOrder};
use crate::failure::TermAndLeader;
use crate::peer::{Parcel, PeerEvent};
use crate::protocol::{ErrorCode, ErrorInfo, NetRuleState};
use crate::raft::{BatchId, NodeId};
use crate::storage::StorageError;

/// How much of each queue one round takes: enough to share the costs, and little enough that a
/// tick is not late.
const BATCH_MAX: usize = 512;

/// Everything that can reach a driver.
pub(crate) struct Inbox {
    pub(crate) persisted: mpsc::UnboundedReceiver<Result<BatchId, StorageError>>,
    pub(crate) peers: mpsc::Receiver<PeerEvent>,
    pub(crate) requests: mpsc::Receiver<Request>,
    pub(crate) clock: Clock,
}

/// How late a timer may be: tokio counts milliseconds.
const TIMER_RESOLUTION: Duration = Duration::from_millis(2);

/// A driver, as its loop sees it.
pub(super) trait EventLoop {
    /// Where its work comes from, and where its messages go.
    fn parts(&mut self) -> &mut Parts;
    /// All batches up to this one are durable.
    fn persisted(&mut self, batch: BatchId);

    /// A parcel has come, and has passed the rules for messages.
    fn take_parcel(&mut self, from: NodeId, parcel: Parcel);
    /// The connection to a node broke. Cores send again what was under way.
    fn link_lost(&mut self, _to: NodeId) {}
    /// A client asks.
    fn take_request(&mut self, request: Request);
    /// A tick has passed.
    fn tick(&mut self);
    /// Does what the core wants done since the last round.
    fn carry_out(&mut self) -> Result<(), DriverError>;

    /// The term and the leader, where there are such.
    fn term_and_leader(&self) -> TermAndLeader {
        TermAndLeader::default()
    }

    /// Something happened on the links.
    fn take_peer_event(&mut self, event: PeerEvent) {
        match event {
            PeerEvent::Arrived { from, parcel } if !self.parts().outbox.has_rules() => {
                self.take_parcel(from, parcel);
            }
            PeerEvent::Arrived { from, parcel } => {
                for addressed in self.parts().outbox.admit(from, parcel) {
                    self.take_parcel(addressed.from, addressed.parcel);
                }
            }
            PeerEvent::Lost { to } => self.link_lost(to),
        }
    }

    /// Changes the rules for messages, and lists them.
    fn rule(&mut self, order: RuleOrder) -> Result<Vec<NetRuleState>, ErrorInfo> {
        let arrived = self.parts().outbox.rule(order);
        for addressed in arrived.map_err(|error| self.refusal(ErrorCode::Invalid, error))? {
            self.take_parcel(addressed.from, addressed.parcel);
        }
        Ok(self.parts().outbox.rules())
    }

    /// The definite error for a read, or for what was appended nowhere.
    fn refusal(&self, code: ErrorCode, why: impl ToString) -> ErrorInfo {
        self.term_and_leader().read_error(code, why.to_string())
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

/// Runs a driver until it is told to stop, or until its log fails.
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
            Arrival::Peer(event) => driver.take_peer_event(event),
            Arrival::Request(request) => driver.take_request(request),
            Arrival::Time => {}
        }
        take_waiting(driver)?;
        next_tick = take_ticks(driver, next_tick);
        driver.carry_out()?;
    }
}

/// Takes the ticks that are due; returns when the next one is.
///
/// A late tick does not put off the next one; but after a pause of the whole process there is no
/// burst of them: what the leader said meanwhile still waits in the queue and has to be heard
/// first. Only where ticks are shorter than a timer can tell are several taken at once.
fn take_ticks(driver: &mut impl EventLoop, mut next_tick: Instant) -> Instant {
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

/// Takes what else waits.
fn take_waiting(driver: &mut impl EventLoop) -> Result<(), DriverError> {
    while let Ok(report) = driver.parts().inbox.persisted.try_recv() {
        driver.persisted(report?);
    }
    for _ in 0..BATCH_MAX {
        let Ok(event) = driver.parts().inbox.peers.try_recv() else {
            break;
        };
        driver.take_peer_event(event);
    }
    for _ in 0..BATCH_MAX {
        let Ok(request) = driver.parts().inbox.requests.try_recv() else {
            break;
        };
        driver.take_request(request);
    }
    Ok(())
}
