//! Emits a fault's events, and collects the content of its final report.

use std::{collections::BTreeSet, fmt};

use super::{
    context::FaultContext,
    hits::Hits,
    origin::Origin,
    outcome::Outcome,
    report::{FaultPhase, FaultReport, FaultUpdate},
};
use crate::{
    clock::ClockUsage,
    node::{Edge, Node},
    proof::{Confirmation, FaultEffect},
    text::{joined, spaced},
};

/// The facts about one fault so far. All times are nanoseconds on the harness's clock.
#[derive(Default)]
pub(super) struct Recorder {
    /// For a network fault on a role such as `leader`, the nodes that held the role.
    pub(super) role_holders: Vec<Node>,
    /// The trigger that fired, or the files that were chosen for damage.
    pub(super) origin: Origin,
    /// The processes that were exposed to the fault, whose exits it may explain.
    pub(super) hits: Hits,
    pub(super) clock_usage: ClockUsage,
    /// Whether the fault's command had nothing to do, such as a snapshot of unchanged state.
    pub(super) was_needless: bool,
    nodes: Vec<Node>,
    edges: Vec<Edge>,
    /// The time of the first `injecting` event.
    began_ns: Option<u64>,
    window: Option<Window>,
    is_confirmed: bool,
    stimuli: Vec<FirstUse>,
}

/// The fault's window: the time for which it has been active.
#[derive(Clone, Copy)]
struct Window {
    start_ns: u64,
    end_ns: u64,
}

/// An action, such as a restart, that the injector took to make an idle node hit a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Stimulus {
    Restart(BTreeSet<Node>),
    Snapshot(BTreeSet<Node>),
    Election(Node),
    ConnectionReset,
}

/// The first use of a stimulus.
struct FirstUse {
    stimulus: Stimulus,
    /// The time since the fault became active.
    after_ms: u64,
}

impl Recorder {
    /// Returns the nodes of the latest `injecting` event.
    pub(super) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Records the affected nodes and edges, and emits the `injecting` event.
    pub(super) fn announce(
        &mut self,
        context: FaultContext<'_>,
        nodes: Vec<Node>,
        edges: Vec<Edge>,
        action: &str,
    ) {
        self.nodes = nodes;
        self.edges = edges;
        self.began_ns.get_or_insert_with(|| context.now_ns());
        self.emit(context, FaultPhase::Injecting, None, self.annotate(action));
    }

    /// Starts the fault's window at `time_ns`.
    pub(super) fn open_window(&mut self, time_ns: u64) {
        // A fault may have restarted its nodes to make them reach its crash point, the disk
        // operation that it waits for. That restart opened the window, so keep the earlier start.
        let start_ns = match self.window {
            Some(window) if self.origin.is_crash_point() => window.start_ns,
            _ => time_ns,
        };
        self.window = Some(Window {
            start_ns,
            end_ns: time_ns,
        });
    }

    /// Records that the fault has been active until now.
    pub(super) fn extend_window(&mut self, context: FaultContext<'_>) {
        if let Some(window) = &mut self.window {
            window.end_ns = context.now_ns();
        }
    }

    /// Records the first use of `stimulus`. The messages of later events mention it.
    pub(super) fn record_stimulus(&mut self, context: FaultContext<'_>, stimulus: Stimulus) {
        let start_ns = self.window.map_or(0, |window| window.start_ns);
        let after_ms = context.now_ns().saturating_sub(start_ns) / 1_000_000;
        if self.stimuli.iter().all(|used| used.stimulus != stimulus) {
            self.stimuli.push(FirstUse { stimulus, after_ms });
        }
    }

    /// Emits the `installed` event with `proof`. Later calls do nothing.
    pub(super) fn confirm(&mut self, context: FaultContext<'_>, proof: &Confirmation) {
        if self.is_confirmed {
            return;
        }
        self.is_confirmed = true;

        let proof = self.origin.attach_to(proof.clone());
        let message = self.annotate(&proof.to_string());
        self.emit(context, FaultPhase::Installed, Some(proof), message);
    }

    /// Emits the `healing` event and ends the fault's window.
    pub(super) fn start_healing(&mut self, context: FaultContext<'_>) {
        let reason = if context.is_stopping() {
            "healing was requested"
        } else {
            "duration elapsed"
        };
        self.emit(context, FaultPhase::Healing, None, reason.to_owned());
        self.extend_window(context);
    }

    /// Emits the fault's final event and returns its report.
    pub(super) fn finish(self, context: FaultContext<'_>, outcome: Outcome) -> FaultReport {
        let effect = match outcome.effect {
            FaultEffect::Installed(proof) => FaultEffect::Installed(self.origin.attach_to(proof)),
            FaultEffect::NoEffect(reason) => FaultEffect::NoEffect(self.annotate(&reason)),
            FaultEffect::Indeterminate(why) => FaultEffect::Indeterminate(self.annotate(&why)),
            skipped @ FaultEffect::Skipped(_) => skipped,
        };
        self.emit_final(context, &effect, outcome.healed);

        let met_by = self.hits.into_processes();
        FaultReport {
            planned: context.planned.clone(),
            nodes: self.nodes,
            window_ns: self.window.map(|window| (window.start_ns, window.end_ns)),
            effect,
            healed: outcome.healed,
            began_ns: self.began_ns,
            met_by,
            clock_usage: self.clock_usage,
            was_needless: self.was_needless,
        }
    }

    /// Emits the fault's last event. A confirmed fault that is not healed ends as indeterminate.
    fn emit_final(&self, context: FaultContext<'_>, effect: &FaultEffect, healed: bool) {
        let phase = match effect {
            FaultEffect::Installed(_) if healed => FaultPhase::Healed,
            FaultEffect::Installed(_) | FaultEffect::Indeterminate(_) => FaultPhase::Indeterminate,
            FaultEffect::Skipped(_) => FaultPhase::Skipped,
            FaultEffect::NoEffect(_) => FaultPhase::NoEffect,
        };

        let (proof, mut message) = match effect {
            FaultEffect::Installed(proof) => {
                (Some(proof.clone()), self.annotate(&proof.to_string()))
            }
            FaultEffect::Skipped(reason)
            | FaultEffect::NoEffect(reason)
            | FaultEffect::Indeterminate(reason) => (None, reason.clone()),
        };
        if !healed {
            message.push_str("; the fault may still be active");
        }

        self.emit(context, phase, proof, message);
    }

    /// Returns `message` prefixed with the role holders and followed by the stimuli applied so far.
    fn annotate(&self, message: &str) -> String {
        let mut text = String::new();
        if !self.role_holders.is_empty() {
            text = format!("{}: ", spaced(&self.role_holders));
        }
        text.push_str(message);
        if !self.stimuli.is_empty() {
            text.push_str(&format!(" ({})", joined(&self.stimuli, ", ")));
        }
        text
    }

    fn emit(
        &self,
        context: FaultContext<'_>,
        phase: FaultPhase,
        proof: Option<Confirmation>,
        message: String,
    ) {
        (context.driver.sink)(FaultUpdate {
            time_ns: context.now_ns(),
            fault: context.id(),
            class: context.fault().class(),
            what: phase,
            nodes: self.nodes.clone(),
            edges: self.edges.clone(),
            proof,
            message,
        });
    }
}

impl fmt::Display for FirstUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.stimulus {
            Stimulus::Restart(nodes) => write!(f, "{} restarted", spaced(nodes))?,
            Stimulus::Snapshot(nodes) => write!(f, "snapshot requested on {}", spaced(nodes))?,
            Stimulus::Election(node) => write!(f, "election requested on {node}")?,
            Stimulus::ConnectionReset => f.write_str("open connections reset")?,
        }
        write!(f, " after {} ms", self.after_ms)
    }
}
