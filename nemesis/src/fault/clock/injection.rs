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
    fault::injection::{Abort, Failures, FaultResult, Injection},
    node::Node,
    proof::{Confirmation, FaultEffect, SkewedClock},
    text::{joined, spaced},
};

/// The interval between polls of the nodes' reported times.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);

/// For each node, the interval in which its clock was set (nanoseconds on the harness's clock) and
/// the times that it has reported since.
type ReportsByNode = BTreeMap<Node, ((u64, u64), TimeReports)>;

impl Injection<'_> {
    pub(crate) fn skew(&mut self, nodes: &BTreeSet<Node>, fault: &ClockFault) -> FaultResult {
        let skew = fault.skew;
        let Some(clocks) = self.driver.backends.clocks.as_deref() else {
            return Err(Abort::skipped("no clock backend is available"));
        };
        let action = format!("skew the clock of {}: {skew}", spaced(nodes));
        self.injecting_at(nodes, &action);
        let mut readings = Vec::new();
        let mut failures = Failures::default();
        let mut reports = ReportsByNode::new();
        for node in nodes {
            let before_ns = (self.driver.clock)();
            let set = clocks.set(*node, Some(skew));
            let set_ns = (before_ns, (self.driver.clock)());
            reports.insert(*node, (set_ns, TimeReports::default()));
            match set {
                Ok(Some(reading)) => readings.push(first_reading(*node, reading)),
                // The node has no process. Its next process starts with the skewed clock.
                Ok(None) => {}
                Err(error) => failures.push(error),
            }
        }
        self.mark_active();
        self.watch_reports(skew, &mut reports, &readings);
        self.read_again(clocks, &reports, &mut readings);
        self.healing();
        reset_clocks(clocks, nodes, &mut failures);
        // A strobing clock may have been in its correct phase when it was read.
        let strobes = matches!(skew, Skew::Strobe { .. }) && !readings.is_empty();
        let all_unskewed = !strobes && readings.iter().all(is_unskewed);
        let uncertainty = explain_bypassed_skew(&self.clock_usage)
            .or_else(|| explain_contradiction(&readings, &reports))
            .or_else(|| explain_unreported_skew(&readings, &reports));
        let proof = Confirmation::Clocks { nodes: readings };
        Ok(match uncertainty {
            Some(reason) if failures.is_empty() && !all_unskewed => {
                failures.conclude(FaultEffect::Indeterminate(reason))
            }
            _ => failures.confirm_if(!all_unskewed, proof, "no process had a skewed clock"),
        })
    }

    /// Collects the nodes' reported times until it is time to heal. Reports the fault as confirmed
    /// once every node that reports its time has reported a skewed one, or immediately if no node
    /// reports its time.
    fn watch_reports(&mut self, skew: Skew, reports: &mut ReportsByNode, readings: &[SkewedClock]) {
        loop {
            let mut is_waiting = false;
            for (node, (set_ns, node_reports)) in reports.iter_mut() {
                // Do not wait for a node without a report, because it may never send one.
                if let Some(report) = self.driver.observer.clock_told(*node) {
                    node_reports.record(&report, skew, *set_ns);
                    is_waiting |= node_reports.skewed_ns.is_none();
                }
            }
            if !is_waiting && !readings.is_empty() {
                let nodes = readings.iter().map(|clock| with_report(clock, reports));
                self.installed(&Confirmation::Clocks {
                    nodes: nodes.collect(),
                });
            }
            if self.is_over() || self.wait_to_poll_after(REPORT_INTERVAL) {
                return;
            }
        }
    }

    /// Reads each clock again before healing, and adds the final and the reported skews to
    /// `readings`.
    fn read_again(
        &mut self,
        clocks: &dyn Clocks,
        reports: &ReportsByNode,
        readings: &mut Vec<SkewedClock>,
    ) {
        for node in reports.keys() {
            self.clock_usage.extend(clocks.usage(*node));
            let Ok(Some(reading)) = clocks.read(*node) else {
                continue;
            };
            self.record_hit(*node, reading.pid);
            // The node may have had no process when the fault was injected.
            if readings.iter().all(|clock| clock.node != *node) {
                readings.push(first_reading(*node, reading));
            }
            for clock in readings.iter_mut().filter(|clock| clock.node == *node) {
                clock.end_ns = Some(reading.ahead_ns);
            }
        }
        for clock in readings {
            *clock = with_report(clock, reports);
        }
    }
}

/// Resets the clocks of `nodes` and verifies that they are correct.
fn reset_clocks(clocks: &dyn Clocks, nodes: &BTreeSet<Node>, failures: &mut Failures) {
    for node in nodes {
        match clocks.set(*node, None).and_then(|_| clocks.read(*node)) {
            Ok(reading) => failures.note_healed(reading.is_none_or(|clock| clock.ahead_ns == 0)),
            Err(error) => failures.push_unhealed(error),
        }
    }
}

fn is_unskewed(clock: &SkewedClock) -> bool {
    clock.ahead_ns == 0 && clock.end_ns.unwrap_or(0) == 0
}

fn first_reading(node: Node, Reading { pid, ahead_ns }: Reading) -> SkewedClock {
    SkewedClock {
        node,
        pid,
        ahead_ns,
        told_ns: None,
        end_ns: None,
    }
}

fn with_report(clock: &SkewedClock, reports: &ReportsByNode) -> SkewedClock {
    let (_, node_reports) = &reports[&clock.node];
    SkewedClock {
        told_ns: node_reports.contradictory_ns.or(node_reports.skewed_ns),
        ..clock.clone()
    }
}

/// Returns an explanation if nodes are known to have used the kernel's unskewed clock.
fn explain_bypassed_skew(usage: &ClockUsage) -> Option<String> {
    let mut by_node = BTreeMap::<Node, BTreeSet<_>>::new();
    for used in &usage.untranslated {
        if used.interface.is_certain() {
            by_node.entry(used.node).or_default().insert(used.interface);
        }
    }
    let describe = |(node, interfaces)| format!("{node} used {}", joined(interfaces, ", "));
    let uses = joined(by_node.iter().map(describe), "; ");
    (!uses.is_empty()).then(|| format!("{uses}, which the skew does not reach"))
}

/// Returns an explanation if a node reported a time that contradicts the injected skew. Such a node
/// does not read the time through the vDSO, or is not the program that was started.
fn explain_contradiction(readings: &[SkewedClock], reports: &ReportsByNode) -> Option<String> {
    let differs = |clock: &&SkewedClock| reports[&clock.node].1.contradictory_ns.is_some();
    let clock = readings.iter().find(differs)?;
    Some(format!(
        "{clock}: the node reads the time through an interface that the skew does not affect"
    ))
}

/// Returns an explanation if some nodes report their time but none reported a skewed one.
fn explain_unreported_skew(readings: &[SkewedClock], reports: &ReportsByNode) -> Option<String> {
    let node_reports = || readings.iter().map(|clock| &reports[&clock.node].1);
    let has_any_report = node_reports().any(|report| report.has_reported);
    let has_skewed_report = node_reports().any(|report| report.skewed_ns.is_some());
    if !has_any_report || has_skewed_report {
        return None;
    }
    let proof = Confirmation::Clocks {
        nodes: readings.to_vec(),
    };
    Some(format!("{proof}; no node reported a skewed time"))
}
