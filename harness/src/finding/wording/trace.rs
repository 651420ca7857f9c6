//! The wording of the trace finding, which says whether the protocol events that the nodes reported
//! satisfy Raft's invariants.

use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::facts::{TraceGap, TraceOutcome, TraceSummary, TraceViolation};
use ordeal_checker::internal::reporting_advice;
use ordeal_checker::protocol::{Invariant, Kind};
use ordeal_checker::render::{counted, grouped};
use std::fmt::{self, Display};

impl Display for TraceSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.outcome {
            TraceOutcome::Clean => {
                let all = Invariant::ALL.len();
                let checked = all - self.skipped.len();
                let events = counted(self.events.values().sum::<u64>(), "event");
                write!(
                    f,
                    "no violation of {} in {events}",
                    counted(checked, "invariant")
                )?;
                if checked < all {
                    write!(f, " ({} skipped for lack of events)", all - checked)?;
                }
                let warnings = [
                    unreported_responses(&self.unreported_responses),
                    ignored_fields(&self.ignored_fields),
                ];
                for warning in warnings.into_iter().flatten() {
                    write!(f, "; warning: {warning}")?;
                }
                self.write_situations(f)?;
            }
            TraceOutcome::Violated { first, truncated } => {
                write!(f, "{} {}", first.named().member, first.detail)?;
                if self.safety_violations > 1 {
                    let at_least = if *truncated { "at least " } else { "" };
                    let count = grouped(self.safety_violations);
                    write!(f, " (first of {at_least}{count} violations)")?;
                }
            }
            TraceOutcome::Unchecked(gap) => gap.fmt(f)?,
        }

        if !self.excused.is_empty() {
            let excused = kinds(&self.excused);
            write!(f, "; excused, because a fault destroyed data: {excused}")?;
        }
        if !self.in_doubt.is_empty() {
            write!(f, "; in doubt: {}", kinds(&self.in_doubt))?;
        }
        Ok(())
    }
}

impl TraceSummary {
    /// Appends the dangerous situations that the run reached, each with its count.
    fn write_situations(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reached = self.situations.iter().filter(|(_, count)| **count > 0);
        for (position, (situation, count)) in reached.enumerate() {
            f.write_str(if position == 0 { "; reached: " } else { ", " })?;
            write!(f, "{} ({})", situation.description(), grouped(count))?;
        }
        Ok(())
    }
}

/// Returns the warning that no member has reported sending the responses of `kinds`, if any.
pub(crate) fn unreported_responses(kinds: &[Kind]) -> Option<String> {
    let names = Vec::from_iter(kinds.iter().map(|kind| format!("`{}`", kind.name())));
    (!names.is_empty()).then(|| {
        format!(
            "members received responses, but none reported {}, so the handlers of requests were \
             not checked",
            names.join(" or ")
        )
    })
}

/// Returns the warning that events have `fields` of other kinds, if any.
pub(crate) fn ignored_fields(fields: &[String]) -> Option<String> {
    let names = Vec::from_iter(fields.iter().map(|field| format!("`{field}`")));
    (!names.is_empty()).then(|| {
        format!(
            "ignored fields that belong to other kinds of events: {}",
            names.join(", ")
        )
    })
}

/// Lists `invariants` by the kinds under which their violations are reported.
pub(crate) fn kinds(invariants: &[Invariant]) -> String {
    let kind = |invariant: &Invariant| AnomalyKind::named(invariant.name()).to_string();
    Vec::from_iter(invariants.iter().map(kind)).join(", ")
}

impl Display for TraceGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TraceGap::Missing { silent } => write!(
                f,
                "{} reported no events; append them to the file that ORDEAL_EVENTS names, or \
                 remove `protocol_events` from the target",
                silent.join(", ")
            ),
            TraceGap::Malformed { error } => f.write_str(error),
            TraceGap::Incomplete { gap } => gap.fmt(f),
            TraceGap::GaveUp { node, line } => write!(
                f,
                "the events of {node} stopped, so later steps were not checked: {line}"
            ),
            TraceGap::NoInvariant => f.write_str(
                "the events enable no invariant; report at least `leader`, or `applied` with a \
                 `digest`",
            ),
            TraceGap::UntracedDamage => f.write_str(
                "the events cannot show whether destroyed data explains a violation; report \
                 `start`, `log`, `vote` and `ack`, or leave out the faults that destroy data",
            ),
        }
    }
}

impl TraceViolation {
    /// Says by which names the quoted events call the nodes, if those are others.
    pub(crate) fn legend(&self) -> Option<String> {
        let sources = self.named().sources.into_iter();
        let mut pairs = Vec::from_iter(sources.map(|(name, node)| format!("{node} is {name}")));
        pairs.sort();
        (!pairs.is_empty()).then(|| format!("In the events, {}.", pairs.join(", ")))
    }
}

/// Displays the sentence, and then one line for each event that proves it.
impl Display for TraceViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let violation = self.named();
        write!(f, "{violation}.")?;
        if let Some(divergence) = &violation.divergence {
            write!(f, " {divergence}")?;
        }

        let mut events = violation.proof.iter().chain([&violation.step]);
        events.try_for_each(|event| write!(f, "\n{event}"))?;
        if let Some(legend) = self.legend() {
            write!(f, "\n{legend}")?;
        }
        let advice = reporting_advice(&violation.fact);
        advice.iter().try_for_each(|advice| write!(f, "\n{advice}"))
    }
}
