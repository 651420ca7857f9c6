//! Injection of clock faults. A skew is confirmed by reading it back from the node's process. If
//! the node reports its time, it must also report a skewed one. It is not confirmed if a node has
//! used an interface that the skew does not reach.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::ClockFault;
use crate::{
    clock::{ClockUsage, Clocks, Reading, time_report::TimeReports},
    fault::Skew,
    fault::injection::{Active, Failures, FaultContext, FaultResult, Hits, Injection, Pending},
    node::Node,
    proof::{Confirmation, FaultEffect, SkewedClock},
    text::{joined, spaced},
};

/// The interval between polls of the nodes' reported times.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);

/// Skews the clocks of the target nodes, collects evidence for the fault's duration, and resets
/// them. The result is indeterminate if the skew was set but a node may not have seen it.
pub(crate) fn inject(pending: Injection<'_, Pending>, fault: &ClockFault) -> FaultResult {
    let context = pending.context;
    let nodes = &pending.targets.nodes;
    let clocks = context.clocks()?;

    let action = format!("skew the clock of {}: {}", spaced(nodes), fault.skew);
    let announced = pending.announce(nodes, &action);
    let mut skewed = SkewedNodes::new(context, clocks, fault.skew);
    let mut failures = Failures::default();
    for node in nodes {
        skewed.set(*node, &mut failures);
    }

    let mut active = announced.activate();
    skewed.watch_reports(&mut active);
    let usage = skewed.read_again(active.hits());
    active.record_clock_usage(usage.clone());

    active.start_healing();
    reset_clocks(clocks, nodes, &mut failures);

    let was_skewed = skewed.was_any_skewed();
    let doubt = explain_bypassed_skew(&usage)
        .or_else(|| skewed.explain_contradiction())
        .or_else(|| skewed.explain_unreported_skew());
    Ok(match doubt {
        Some(reason) if failures.is_empty() && was_skewed => {
            failures.conclude(FaultEffect::Indeterminate(reason))
        }
        _ => failures.confirm_if(was_skewed, skewed.proof(), "no process had a skewed clock"),
    })
}

/// The clocks that one fault has skewed, and the evidence about them.
struct SkewedNodes<'a> {
    context: FaultContext<'a>,
    clocks: &'a dyn Clocks,
    skew: Skew,
    /// The skews that were read back from the nodes that have a process.
    readings: Vec<SkewedClock>,
    reports: BTreeMap<Node, NodeReports>,
}

/// The times that one node has reported in its status.
struct NodeReports {
    /// The start and end of the call that set its clock, on the harness's clock.
    set_ns: (u64, u64),
    times: TimeReports,
}

impl<'a> SkewedNodes<'a> {
    fn new(context: FaultContext<'a>, clocks: &'a dyn Clocks, skew: Skew) -> Self {
        Self {
            context,
            clocks,
            skew,
            readings: Vec::new(),
            reports: BTreeMap::new(),
        }
    }

    /// Skews the clock of `node`.
    fn set(&mut self, node: Node, failures: &mut Failures) {
        let before_ns = self.context.now_ns();
        let result = self.clocks.set(node, Some(self.skew));
        let reports = NodeReports {
            set_ns: (before_ns, self.context.now_ns()),
            times: TimeReports::default(),
        };
        self.reports.insert(node, reports);

        match result {
            Ok(Some(reading)) => self.readings.push(first_reading(node, reading)),
            // The node has no process. Its next process starts with the skewed clock.
            Ok(None) => {}
            Err(error) => failures.push(error),
        }
    }

    /// Collects the nodes' reported times until it is time to heal. Confirms the fault once every
    /// node that reports its time has reported a skewed one, or immediately if no node reports it.
    fn watch_reports(&mut self, active: &mut Injection<'_, Active>) {
        loop {
            let mut is_waiting = false;
            for (node, reports) in &mut self.reports {
                // Do not wait for a node without a report, because it may never send one.
                if let Some(report) = self.context.driver.observer.clock_told(*node) {
                    reports.times.record(&report, self.skew, reports.set_ns);
                    is_waiting |= reports.times.skewed_ns.is_none();
                }
            }
            if !is_waiting && !self.readings.is_empty() {
                active.confirm(&self.proof());
            }

            if active.timer.is_over() {
                return;
            }
            let is_stopping = self.context.wait_for(REPORT_INTERVAL);
            if is_stopping {
                return;
            }
        }
    }

    /// Reads each clock again before healing, and records in `hits` the processes whose clocks the
    /// heal will reset. Returns how the nodes have used their clocks.
    fn read_again(&mut self, hits: &mut Hits) -> ClockUsage {
        let mut usage = ClockUsage::default();
        for &node in self.reports.keys() {
            usage.extend(self.clocks.usage(node));
            let Ok(Some(reading)) = self.clocks.read(node) else {
                continue;
            };
            hits.record(node, reading.pid);

            // The node may have had no process when the fault was injected.
            if self.readings.iter().all(|clock| clock.node != node) {
                self.readings.push(first_reading(node, reading));
            }
            for clock in self.readings.iter_mut().filter(|clock| clock.node == node) {
                clock.end_ns = Some(reading.ahead_ns);
            }
        }
        usage
    }

    fn was_any_skewed(&self) -> bool {
        // A strobing clock may have been in its correct phase when it was read.
        let is_strobe = matches!(self.skew, Skew::Strobe { .. });
        let mut readings = self.readings.iter();
        readings.any(|clock| is_strobe || clock.ahead_ns != 0 || clock.end_ns.unwrap_or(0) != 0)
    }

    fn proof(&self) -> Confirmation {
        let nodes = self.readings.iter().map(|clock| self.with_report(clock));
        Confirmation::Clocks {
            nodes: nodes.collect(),
        }
    }

    fn times_of(&self, clock: &SkewedClock) -> &TimeReports {
        &self.reports[&clock.node].times
    }

    /// Returns `clock` together with the skew that its node has reported.
    fn with_report(&self, clock: &SkewedClock) -> SkewedClock {
        let times = self.times_of(clock);
        SkewedClock {
            told_ns: times.contradictory_ns.or(times.skewed_ns),
            ..clock.clone()
        }
    }

    /// Returns an explanation if a node reported a time that contradicts the injected skew. Such a
    /// node does not read the time through the vDSO, or is not the program that was started.
    fn explain_contradiction(&self) -> Option<String> {
        let contradicts = |clock: &&SkewedClock| self.times_of(clock).contradictory_ns.is_some();
        let clock = self.with_report(self.readings.iter().find(contradicts)?);
        Some(format!(
            "{clock}: the node reads the time through an interface that the skew does not affect"
        ))
    }

    /// Returns an explanation if some nodes report their time but none reported a skewed one.
    fn explain_unreported_skew(&self) -> Option<String> {
        let all_times = || self.readings.iter().map(|clock| self.times_of(clock));
        let has_any_report = all_times().any(|times| times.has_reported);
        let has_skewed_report = all_times().any(|times| times.skewed_ns.is_some());
        (has_any_report && !has_skewed_report)
            .then(|| format!("{}; no node reported a skewed time", self.proof()))
    }
}

/// Resets the clocks of `nodes` and verifies that they are correct.
fn reset_clocks(clocks: &dyn Clocks, nodes: &BTreeSet<Node>, failures: &mut Failures) {
    for node in nodes {
        let reset = clocks.set(*node, None);
        match reset.and_then(|_| clocks.read(*node)) {
            Ok(reading) => failures.note_healed(reading.is_none_or(|clock| clock.ahead_ns == 0)),
            Err(error) => failures.push_unhealed(error),
        }
    }
}

/// Starts the evidence for `node` from the first skew that was read back from its process.
fn first_reading(node: Node, Reading { pid, ahead_ns }: Reading) -> SkewedClock {
    SkewedClock {
        node,
        pid,
        ahead_ns,
        told_ns: None,
        end_ns: None,
    }
}

/// Returns an explanation if nodes are known to have used the kernel's unskewed clock.
fn explain_bypassed_skew(usage: &ClockUsage) -> Option<String> {
    let mut by_node = BTreeMap::<Node, BTreeSet<_>>::new();
    // An untranslated interface keeps the true time during the fault. Some, such as io_uring, need
    // not involve the wall clock, so their use is not certain to bypass the skew.
    for used in &usage.untranslated {
        if used.interface.is_certain() {
            by_node.entry(used.node).or_default().insert(used.interface);
        }
    }
    let describe = |(node, interfaces)| format!("{node} used {}", joined(interfaces, ", "));
    let uses = joined(by_node.iter().map(describe), "; ");
    (!uses.is_empty()).then(|| format!("{uses}, which the skew does not reach"))
}
