//! Wrong clocks: proven by what stands in the process that asks for the time and, where the node
//! tells the time, by the wrong time that it has told.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::ClockFault;
use crate::{
    clock::{Clocks, time_report::TimeReports},
    fault::Skew,
    fault::injection::{Abort, Failures, FaultResult, Injection},
    node::Node,
    proof::{Effect, Proof, SkewedClock},
    text::spaced,
};

/// Between two looks at what the nodes say.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);

/// Of each node when its clock was set, on the harness's clock, and what it has said since.
type ReportsByNode = BTreeMap<Node, ((u64, u64), TimeReports)>;

impl Injection<'_> {
    pub(crate) fn skew(&mut self, nodes: &BTreeSet<Node>, fault: &ClockFault) -> FaultResult {
        let skew = fault.skew;
        let Some(clocks) = self.injector.levers.clocks.as_deref() else {
            return Err(Abort::skipped(
                "the clocks of these processes cannot be changed",
            ));
        };
        let what = format!("clock {skew} of {}", spaced(nodes));
        self.injecting_at(nodes, &what);
        let (mut seen, mut failures, mut reports) =
            (Vec::new(), Failures::default(), ReportsByNode::new());
        for node in nodes {
            let before_ns = (self.injector.clock)();
            let set = clocks.set(*node, Some(skew));
            let set_ns = (before_ns, (self.injector.clock)());
            reports.insert(*node, (set_ns, TimeReports::default()));
            match set {
                Ok(Some(reading)) => seen.push(SkewedClock {
                    node: *node,
                    pid: reading.pid,
                    ahead_ns: reading.ahead_ns,
                    told_ns: None,
                    end_ns: None,
                }),
                // Its next process starts with that clock.
                Ok(None) => {}
                Err(error) => failures.push(error),
            }
        }
        self.mark_in_force();
        self.watch_reports(skew, &mut reports, &seen);
        self.read_again(clocks, &reports, &mut seen);
        self.healing();
        set_right(clocks, nodes, &mut failures);
        // A clock that is wrong and right in turn may have been right when it was looked at.
        let strobes = matches!(skew, Skew::Strobe { .. }) && !seen.is_empty();
        let all_right = !strobes && seen.iter().all(is_right);
        let doubt = contradiction(&seen, &reports).or_else(|| unconfirmed(&seen, &reports));
        let proof = Proof::Clocks { nodes: seen };
        Ok(match doubt {
            Some(why) if failures.is_empty() && !all_right => {
                failures.conclude(Effect::Indeterminate(why))
            }
            _ => failures.proven_if(!all_right, proof, "no process had a wrong clock"),
        })
    }

    /// Hears what the nodes say until it is time to heal. It is in force once everybody who tells
    /// the time has told a wrong one; where nobody does, at once.
    fn watch_reports(&mut self, skew: Skew, reports: &mut ReportsByNode, seen: &[SkewedClock]) {
        loop {
            let mut waits = false;
            for (node, (set_ns, of_node)) in reports.iter_mut() {
                // Who is silent now may have nothing to say before it is over.
                if let Some(report) = self.injector.observer.clock_told(*node) {
                    of_node.record(&report, skew, *set_ns);
                    waits |= of_node.skewed_ns.is_none();
                }
            }
            if !waits && !seen.is_empty() {
                let nodes = seen.iter().map(|one| with_report(one, reports));
                self.installed(&Proof::Clocks {
                    nodes: nodes.collect(),
                });
            }
            if self.is_over() || self.wait_to_poll_after(REPORT_INTERVAL) {
                return;
            }
        }
    }

    /// How wrong the clocks are at the end: read again, and by the words of the nodes.
    fn read_again(
        &self,
        clocks: &dyn Clocks,
        reports: &ReportsByNode,
        seen: &mut Vec<SkewedClock>,
    ) {
        for node in reports.keys() {
            let Ok(Some(reading)) = clocks.read(*node) else {
                continue;
            };
            match seen.iter_mut().find(|one| one.node == *node) {
                Some(one) => one.end_ns = Some(reading.ahead_ns),
                // It had no process when the fault began.
                None => seen.push(SkewedClock {
                    node: *node,
                    pid: reading.pid,
                    ahead_ns: reading.ahead_ns,
                    told_ns: None,
                    end_ns: Some(reading.ahead_ns),
                }),
            }
        }
        for one in seen {
            *one = with_report(one, reports);
        }
    }
}

/// Makes every clock right, and looks that it is.
fn set_right(clocks: &dyn Clocks, nodes: &BTreeSet<Node>, failures: &mut Failures) {
    for node in nodes {
        match clocks.set(*node, None).and_then(|_| clocks.read(*node)) {
            Ok(reading) => failures.note_healed(reading.is_none_or(|it| it.ahead_ns == 0)),
            Err(error) => failures.push_unhealed(error),
        }
    }
}

fn is_right(seen: &SkewedClock) -> bool {
    seen.ahead_ns == 0 && seen.end_ns.unwrap_or(0) == 0
}

fn with_report(seen: &SkewedClock, reports: &ReportsByNode) -> SkewedClock {
    let of_node = reports.get(&seen.node).map(|(_, of_node)| of_node);
    let told_ns = of_node.and_then(|of_node| of_node.contradictory_ns.or(of_node.skewed_ns));
    SkewedClock {
        told_ns,
        ..seen.clone()
    }
}

/// Whose node has told another time than its process is told: it does not ask through the vdso, or
/// is another program than the one that was started.
fn contradiction(seen: &[SkewedClock], reports: &ReportsByNode) -> Option<String> {
    let differs = |one: &&SkewedClock| reports[&one.node].1.contradictory_ns.is_some();
    let one = seen.iter().find(differs)?;
    Some(format!("{one}: it asks for the time in another way"))
}

/// Where nodes tell the time, and none has told a wrong one.
fn unconfirmed(seen: &[SkewedClock], reports: &ReportsByNode) -> Option<String> {
    let mut of_node = seen.iter().map(|one| &reports[&one.node].1);
    let tells = of_node.clone().any(|of_node| of_node.tells);
    if !tells || of_node.any(|of_node| of_node.skewed_ns.is_some()) {
        return None;
    }
    let proof = Proof::Clocks {
        nodes: seen.to_vec(),
    };
    Some(format!("{proof}; nobody told a wrong time meanwhile"))
}
