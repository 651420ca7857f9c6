//! How it came to that, as far as it is seen from outside: who was cut off and still answered, who
//! led by then, and what the one did not know of the other.

use super::fault::TimeInterval;
use super::figure::at;
use super::operation::{attributed, completion_text};
use super::{FaultStatus, FaultView, RunView};
use ordeal_checker::history::Time;
use ordeal_nemesis::{Fault, Shape};
use ordeal_workloads::pairing::{Ending, Operation};

/// Who was elected after a term, and by when that was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Leader<'a> {
    pub(super) node: &'a str,
    pub(super) term: u64,
    pub(super) by: Time,
}

/// The first leader of a later term.
pub(super) fn next_leader<'a>(run: &RunView<'a>, term: Option<u64>) -> Option<Leader<'a>> {
    let leaders = run.observations.iter().filter(|seen| seen.role == "leader");
    let later = leaders.filter_map(|seen| {
        let leader = Leader {
            node: &seen.node,
            term: seen.term?,
            by: seen.time,
        };
        (leader.term > term?).then_some(leader)
    });
    later.min_by_key(|leader| (leader.term, leader.by))
}

/// What a fault did to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeFault<'a> {
    /// It was in force.
    During(&'a FaultView),
    /// It came afterwards, before anybody else led.
    Afterwards(&'a FaultView),
    /// None was, and none did.
    None,
}

impl<'a> NodeFault<'a> {
    /// Of a node that acknowledged something at that time, in that term.
    pub(super) fn of(
        run: &RunView<'a>,
        node: &str,
        during: TimeInterval,
        term: Option<u64>,
    ) -> Self {
        if let Some(fault) = in_force(run, node, during) {
            return NodeFault::During(fault);
        }
        let until = next_leader(run, term).map_or(run.clients.end, |next| next.by);
        let after = hits(run, node).filter(|(_, (from, _))| (during.1..=until).contains(from));
        let first = after.min_by_key(|(_, (from, _))| *from);
        first.map_or(NodeFault::None, |(fault, _)| NodeFault::Afterwards(fault))
    }

    /// `n1 was cut off from the others then (isolate n1, 3.000 s – 5.000 s)`.
    pub(super) fn words(self, node: &str, end: Time) -> String {
        let (fault, when) = match self {
            NodeFault::During(fault) => (fault, "then"),
            NodeFault::Afterwards(fault) => (fault, "soon after"),
            NodeFault::None => return format!("No fault hit {node} then"),
        };
        format!("{node} {} {when} ({})", suffered(fault), named(fault, end))
    }
}

/// The faults that hit a node, and from when to when.
fn hits<'a>(run: &RunView<'a>, node: &str) -> impl Iterator<Item = (&'a FaultView, TimeInterval)> {
    let end = run.clients.end;
    let hit = run.faults.iter().filter(move |fault| {
        fault.status != FaultStatus::NoEffect && fault.nodes.iter().any(|one| one == node)
    });
    hit.filter_map(move |fault| Some((fault, fault.window(end)?)))
}

/// What was done to a node at that time: of several what keeps it from the others.
fn in_force<'a>(run: &RunView<'a>, node: &str, (from, to): TimeInterval) -> Option<&'a FaultView> {
    let there = hits(run, node).filter(|(_, (begun, over))| *begun <= to && *over >= from);
    let worst = there.max_by_key(|(fault, (begun, _))| (separates(fault), *begun));
    worst.map(|(fault, _)| fault)
}

/// Whether a fault was in force on the node that answered.
pub(super) fn is_under_fault(run: &RunView<'_>, operation: &Operation) -> bool {
    let answered = operation.node().zip(operation.completed());
    answered.is_some_and(|(node, at)| in_force(run, node, (operation.invoked(), at)).is_some())
}

/// How surely a fault keeps a node from learning what others do.
fn separates(fault: &FaultView) -> u8 {
    match fault.what {
        Fault::Partition(_) => 2,
        Fault::Packets(_) | Fault::Pause(_) => 1,
        _ => 0,
    }
}

/// What became of a node that this fault hit.
fn suffered(fault: &FaultView) -> &'static str {
    match fault.what {
        Fault::Partition(Shape::ClientCut(_)) => "was cut off from clients",
        Fault::Partition(Shape::OneWay { .. }) => "was cut off in one direction",
        Fault::Partition(Shape::MajoritiesRing(_)) => "heard only its neighbours",
        Fault::Partition(Shape::Bridge { .. }) => "was in a partial partition",
        Fault::Partition(_) => "was cut off from the others",
        Fault::Packets(_) => "lost or delayed packets",
        Fault::Pause(_) => "was paused",
        Fault::Kill(_) | Fault::StartKill(_) | Fault::CrashLoop(_) => "was killed",
        Fault::Stop(_) | Fault::Restart(_) => "was stopped",
        Fault::PowerLoss(_) => "lost power",
        Fault::Disk(_) => "had a failing disk",
        Fault::Damage(_) => "had its disk damaged",
        Fault::Clock(_) => "had a wrong clock",
        _ => "was under a fault",
    }
}

/// `isolate leader (n3), 3.000 s – 5.000 s`.
fn named(fault: &FaultView, end: Time) -> String {
    match fault.window(end) {
        Some((from, to)) => format!("{}, {} – {}", fault.label(), at(from), at(to)),
        None => fault.label(),
    }
}

/// Why an answer was wrong, where it is known what was missed.
pub(super) fn cause(run: &RunView<'_>, wrong: &Operation, missed: &Operation) -> Option<String> {
    let (node, heard) = (wrong.node()?, wrong.completed()?);
    let (by, is_ok) = (missed.node()?, missed.ending() == Ending::Ok);
    let answer = format!(
        "it answered {} with “{}”",
        attributed(wrong),
        completion_text(wrong)
    );
    let acknowledged = match missed.completed() {
        Some(time) if is_ok => format!("had acknowledged {} at {}", attributed(missed), at(time)),
        _ => format!(
            "had taken {}, of which its client heard nothing",
            attributed(missed)
        ),
    };
    let is_earlier = missed
        .term()
        .is_some_and(|term| wrong.term().is_some_and(|now| term < now));
    if is_earlier && is_ok {
        return Some(lost(
            run,
            missed,
            by,
            &format!("At {} {node} was asked: {answer}", at(heard)),
        ));
    }
    let opening = match in_force(run, node, (wrong.invoked(), heard)) {
        Some(fault) => format!(
            "{node} {} ({}) and still answered: at {} {answer}.",
            suffered(fault),
            named(fault, run.clients.end),
            at(heard),
        ),
        None => format!("No fault hit {node} when, at {}, {answer}.", at(heard)),
    };
    if by == node {
        return Some(format!("{opening} Before, {node} itself {acknowledged}."));
    }
    let next = next_leader(run, wrong.term()).map(|next| Leader {
        // Whoever acknowledges in a term has been elected.
        by: match missed.completed() {
            Some(time) if missed.term() == Some(next.term) => next.by.min(time),
            _ => next.by,
        },
        ..next
    });
    let rest = match next.filter(|next| next.by <= heard) {
        Some(next) if next.node == by => {
            format!("by {} and {acknowledged}", elected(next))
        }
        Some(next) => format!("by {}, and {by} {acknowledged}", elected(next)),
        None => format!("{by} {acknowledged}"),
    };
    Some(format!("{opening} But {rest}: {node} did not know that."))
}

/// ` By 7.421 s n1 had been elected leader of term 3.`, or nothing where nobody was.
pub(super) fn then(next: Option<Leader<'_>>) -> String {
    next.map_or(String::new(), |next| format!(" By {}.", elected(next)))
}

/// `7.421 s n1 had been elected leader of term 3`, to follow a “by”.
fn elected(next: Leader<'_>) -> String {
    let Leader { node, term, by } = next;
    format!("{} {node} had been elected leader of term {term}", at(by))
}

/// What became of an acknowledged write that a later leader does not have.
fn lost(run: &RunView<'_>, write: &Operation, by: &str, seen: &str) -> String {
    let until = write.completed().unwrap_or(write.invoked());
    let node_fault = NodeFault::of(run, by, (write.invoked(), until), write.term());
    let next = then(next_leader(run, write.term()));
    format!(
        "{by} acknowledged {} at {}. {}.{next} {seen}: what {by} had acknowledged was not there.",
        attributed(write),
        at(until),
        node_fault.words(by, run.clients.end),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::linearizable_prefix::LinearizablePrefix;
    use crate::report::sample::Sample;

    fn cause_of(sample: &Sample) -> String {
        sample.render(|run| {
            let anomaly = &sample.verdict.consistency.findings[0].anomalies[0];
            let order = LinearizablePrefix::of(anomaly, &run.clients.operations).unwrap();
            cause(run, order.impossible().unwrap(), order.writer().unwrap()).unwrap()
        })
    }

    #[test]
    fn who_was_cut_off_and_still_answered_is_named_with_what_it_did_not_know() {
        let mut sample = Sample::violated();
        sample.faults[1].installed = Some(Time(3_000_000_000));
        sample.faults[1].healed = Some(Time(6_000_000_000));
        for event in &mut sample.history {
            let is_read = event.process.0 == 2;
            event.node = Some(if is_read { "n3" } else { "n2" }.into());
            event.term = Some(if is_read { 1 } else { 2 });
        }
        assert_eq!(
            cause_of(&sample),
            "n3 was cut off from the others (isolate n3, 3.000 s – 6.000 s) and still answered: at \
             5.304 s it answered p2’s read k3 with “1”. But by 1.440 s n2 had been elected leader \
             of term 2 and had acknowledged p1’s write k3 = 2 at 4.010 s: n3 did not know that."
        );
    }

    #[test]
    fn what_an_earlier_leader_acknowledged_is_lost_with_it() {
        let mut sample = Sample::violated();
        for event in &mut sample.history {
            let is_read = event.process.0 == 2;
            event.node = Some(if is_read { "n2" } else { "n1" }.into());
            event.term = Some(if is_read { 2 } else { 1 });
        }
        let story = cause_of(&sample);
        assert!(
            story.starts_with("n1 acknowledged p1’s write k3 = 2 at 4.010 s."),
            "{story}"
        );
        assert!(
            story.contains("n2 had been elected leader of term 2"),
            "{story}"
        );
        assert!(story.contains("At 5.304 s n2 was asked"), "{story}");
    }

    #[test]
    fn who_still_hears_others_is_not_said_to_be_cut_off_from_them() {
        let mut fault = Sample::violated().faults.remove(1);
        for what in [
            "ring n1 n2 n3 n4",
            "bridge n1 | n2 | n3",
            "one-way n1 -> n3",
        ] {
            fault.what = what.parse().unwrap();
            assert!(!suffered(&fault).contains("from the others"), "{what}");
        }
    }
}
