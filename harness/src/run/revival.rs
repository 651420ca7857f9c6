//! Restarts nodes after two kinds of exit, so that the run can continue to look for other bugs.
//!
//! A node *requests* a restart by logging a line that the target declares for that, and exiting. A
//! *known crash* is one that the user has accepted in `known.toml`.

use super::live_known::LiveKnown;
use super::restart_requests::RestartRequests;
use crate::finding::signature::Signature;
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::{FaultPhase, Stop};
use ordeal_nemesis::internal::{FaultKind, FaultUpdate};
use ordeal_nemesis::process::{Lifecycle, State, UnexpectedExit};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// The interval between attempts to restart the crashed nodes.
const INTERVAL: Duration = Duration::from_millis(250);

/// The reason for a restart.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reason {
    KnownCrash,
    Requested,
}

/// The exits after which a node is restarted, and the nodes that wait for a restart.
#[derive(Debug, Default)]
pub(super) struct Revival {
    known: LiveKnown,
    /// Unset until the cluster has served, because no node is restarted before that.
    requests: OnceLock<RestartRequests>,
    /// The nodes that wait. This lock is never held during a start, which may report an exit.
    waiting: Mutex<BTreeMap<Node, Reason>>,
    /// The time of each node's latest restart.
    restarted: Mutex<BTreeMap<Node, Instant>>,
    /// The nodes whose process or disk a fault controls, by the fault's id. The lock is held during
    /// a restart, so that no such fault begins meanwhile.
    controlled: Mutex<BTreeMap<u32, Vec<Node>>>,
}

impl Revival {
    pub(super) fn new(known: LiveKnown) -> Self {
        Revival {
            known,
            ..Revival::default()
        }
    }

    /// Grants `requests` from now on.
    pub(super) fn allow(&self, requests: RestartRequests) {
        self.requests.get_or_init(|| requests);
    }

    /// Returns true if no exit can lead to a restart in this run.
    fn is_unused(&self) -> bool {
        self.known.is_empty() && self.requests.get().is_none()
    }

    /// Records that a new process of `node` is about to start.
    pub(super) fn record_start(&self, node: Node) {
        if let Some(requests) = self.requests.get() {
            requests.reset(node);
        }
    }

    /// Returns true if the latest process of `node` has requested a restart.
    pub(super) fn is_requested(&self, node: Node) -> bool {
        let requests = self.requests.get();
        requests.is_some_and(|requests| requests.is_made_by(node))
    }

    /// Schedules the restart that `node` has requested. A node that does so at every start fails
    /// the recovery check.
    pub(super) fn grant_request(&self, node: Node) {
        self.waiting.lock().insert(node, Reason::Requested);
    }

    /// Schedules a restart and returns true, if `exit` is a known crash. A node that has not
    /// responded since its last restart cannot run at all, and stays down.
    pub(super) fn restart_if_known(
        &self,
        exit: &UnexpectedExit,
        has_responded_since: impl FnOnce(Instant) -> bool,
    ) -> bool {
        let last_restart = self.restarted.lock().get(&exit.node).copied();
        let will_restart = self.is_known(exit) && last_restart.is_none_or(has_responded_since);
        if will_restart {
            self.waiting.lock().insert(exit.node, Reason::KnownCrash);
        }
        will_restart
    }

    pub(super) fn is_known(&self, exit: &UnexpectedExit) -> bool {
        self.known.covers(&Signature::of_crash(exit))
    }

    pub(super) fn is_waiting(&self, node: Node) -> bool {
        self.waiting.lock().contains_key(&node)
    }

    /// Records the progress of a fault, which must be reported before the fault acts.
    pub(super) fn observe(&self, update: &FaultUpdate) {
        use FaultKind::{Clock, Packet, Partition};
        use FaultPhase::{Healing, Injecting, Installed};

        // Clock and network faults do not act on a process or its disk, so they allow a restart.
        if self.is_unused() || [Clock, Packet, Partition].contains(&update.class) {
            return;
        }
        let mut controlled = self.controlled.lock();
        if matches!(update.what, Injecting | Installed | Healing) {
            controlled.insert(update.fault, update.nodes.clone());
        } else {
            controlled.remove(&update.fault);
        }
    }

    /// Calls `inject`, and meanwhile restarts the waiting nodes. Calls `announce` for each restart.
    pub(super) fn during<T>(
        &self,
        nodes: &dyn Lifecycle,
        announce: &(dyn Fn(Node, Reason) + Sync),
        inject: impl FnOnce() -> T,
    ) -> T {
        if self.is_unused() {
            return inject();
        }

        let stop = StopOnDrop(Stop::new());
        let ended = stop.0.clone();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while !ended.wait_for(INTERVAL) {
                    self.restart_waiting(nodes, announce);
                }
            });
            // Dropped inside the scope, which would otherwise wait for the thread forever.
            let _stop = stop;
            inject()
        })
    }

    /// Restarts the waiting nodes that no fault controls. Returns true if there were any.
    pub(super) fn restart_waiting(
        &self,
        nodes: &dyn Lifecycle,
        announce: &dyn Fn(Node, Reason),
    ) -> bool {
        let controlled = self.controlled.lock();
        let mut uncontrolled = self.waiting.lock().clone();
        uncontrolled.retain(|node, _| !controlled.values().flatten().any(|other| other == node));

        let mut has_restarted = false;
        for (node, reason) in uncontrolled {
            // A fault's heal may have started the node already.
            if matches!(nodes.state(node), State::Died(_)) {
                announce(node, reason);
                self.restarted.lock().insert(node, Instant::now());
                // A node that cannot start fails the recovery check.
                has_restarted |= nodes.start(node).is_ok();
            }
            self.waiting.lock().remove(&node);
        }
        has_restarted
    }
}

/// Ends the restarts even if the injection panics.
struct StopOnDrop(Stop);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.request();
    }
}
