//! Decides causal consistency and the session guarantees, and builds their findings.

use super::Levels;
use crate::check::facts::level::{InvalidRead, Kind, Observed, ReadCause, Sessions};
use crate::check::level::Level;
use crate::finding::{Anomaly, Details, Finding, Validity};
use crate::session::{self, Cause, Guarantee, Report, Violation};
use crate::trace::Trace;

/// Each level, its guarantee, and the kind of anomaly that violates it.
#[rustfmt::skip]
pub(super) const GUARANTEES: [(Level, Guarantee, Kind); 5] = [
    (Level::Causal, Guarantee::Causal, Kind::CausalViolation),
    (Level::ReadYourWrites, Guarantee::ReadYourWrites, Kind::MissedOwnWrite),
    (Level::MonotonicReads, Guarantee::MonotonicReads, Kind::NonmonotonicRead),
    (Level::MonotonicWrites, Guarantee::MonotonicWrites, Kind::NonmonotonicWrite),
    (Level::WritesFollowReads, Guarantee::WritesFollowReads, Kind::MissedDependency),
];

/// The maximum number of observations that an anomaly shows.
const EVIDENCE_MAX: usize = 12;

impl Levels<'_> {
    /// Runs the check of `level` itself. Returns `None` if there is no trace.
    pub(super) fn report(&self, level: Level) -> Option<&Report> {
        let index = GUARANTEES.iter().position(|row| row.0 == level)?;
        let check = |trace| session::check(trace, GUARANTEES[index].1, &self.budget(level));
        let report = self.reports[index].get_or_init(|| self.trace().map(check));
        report.as_ref()
    }

    pub(super) fn reported(&self, level: Level) -> Validity {
        (self.report(level)).map_or(Validity::Unknown, |report| report.validity)
    }

    pub(super) fn session_validity(&self, level: Level) -> Validity {
        if self.is_timely() || self.reported(Level::Causal) == Validity::Valid {
            return Validity::Valid;
        }
        match self.reported(level) {
            Validity::Unknown if self.sequential_validity() == Validity::Valid => Validity::Valid,
            validity => validity,
        }
    }

    pub(super) fn session_finding(&self, level: Level) -> Finding {
        let (validity, operations) = (self.session_validity(level), self.operations());
        let report = (validity != Validity::Valid).then(|| self.report(level));
        let facts = match report {
            None => Sessions::Consistent { level, operations },
            Some(Some(report)) if validity == Validity::Invalid => Sessions::Inconsistent {
                level,
                operations,
                reads: report.reads,
            },
            Some(Some(report)) if report.is_ambiguous => Sessions::AmbiguousReads { operations },
            Some(_) => Sessions::BudgetExhausted { operations },
        };
        let mut finding = self.finding(level, validity, Details::new(&facts));
        if validity == Validity::Invalid {
            finding.anomalies = self.session_anomalies(level);
        }
        finding
    }

    pub(super) fn session_anomalies(&self, level: Level) -> Vec<Anomaly> {
        let Some((trace, report)) = self.trace().zip(self.report(level)) else {
            return Vec::new();
        };
        let violations = report.violations.iter();
        Vec::from_iter(violations.map(|violation| self.session_anomaly(trace, violation)))
    }

    fn session_anomaly(&self, trace: &Trace, violation: &Violation) -> Anomaly {
        let row = |guarantee| {
            let row = GUARANTEES.iter().find(|row| row.1 == guarantee);
            row.expect("every guarantee has a row")
        };
        let mut steps = vec![violation.read];
        let kind = match violation.cause {
            Cause::Unwritten => "unwritten-value",
            Cause::Cycle => "causality-cycle",
            Cause::Missed {
                guarantee,
                source,
                newer,
            } => {
                steps.extend([newer].into_iter().chain(source));
                row(guarantee).2.name()
            }
        };
        let evidence = &violation.evidence[..violation.evidence.len().min(EVIDENCE_MAX)];
        steps.extend(evidence.iter().flat_map(|one| [one.read, one.write]));
        let origins = Vec::from_iter(steps.iter().map(|step| trace.steps[*step].origin));
        self.anomaly(kind, &origins, &|cited| {
            let cite = |step: usize| cited[&trace.steps[step].origin].0.clone();
            let evidence = evidence.iter().map(|observation| Observed {
                read: cite(observation.read),
                write: cite(observation.write),
            });
            Details::new(&InvalidRead {
                read: cite(violation.read),
                cause: match violation.cause {
                    Cause::Unwritten => ReadCause::Unwritten,
                    Cause::Cycle => ReadCause::Cycle,
                    Cause::Missed {
                        guarantee,
                        source,
                        newer,
                    } => ReadCause::Missed {
                        violates: row(guarantee).0,
                        missed: Box::new(cite(newer)),
                        source: source.map(cite).map(Box::new),
                    },
                },
                evidence: evidence.collect(),
            })
        })
    }
}
