//! The levels of detail at which the terminal shows a verdict. The report has everything.

use ordeal_checker::verdict::Validity;

/// The number of lines that stands for no limit.
const UNLIMITED: usize = usize::MAX;

/// How much of a verdict is left out. Each level also omits everything that the earlier ones omit,
/// so code tests for a level with `>=`. A paragraph exceeds its lines if its first clause does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Brevity {
    Full,
    /// A word about an anomaly, such as a path in a node's output, is cut to fit on a line.
    ShortWords,
    /// The workloads that passed share one line.
    MergedRows,
    /// The first anomaly omits redundant details, and each other one is a single sentence.
    BriefAnomalies,
    /// The checks that passed are left out, except for the essential ones.
    NoPassedChecks,
    /// A failed run omits the notes on its coverage, and has one line for all undecided checks.
    NoCoverageNotes,
    /// Each workload has a status line, which is wider than a cell of the table.
    NoTable,
    /// A check that did not fail takes at most two lines.
    TwoLinesPerCheck,
    /// A check that did not fail takes one line.
    OneLinePerCheck,
    /// A failed check takes at most three lines.
    ThreeLinesPerFailure,
    /// Two anomalies are shown instead of three, with at most four lines per paragraph.
    TwoAnomalies,
    /// One anomaly is shown, with at most three lines per paragraph.
    OneAnomaly,
    /// A failed check takes one line.
    OneLinePerFailure,
    /// Each paragraph about the anomaly takes one line.
    OneLinePerParagraph,
    /// Only the opening sentences describe the anomaly.
    OnlyLead,
}

impl Brevity {
    /// The levels that the verdict of a run is tried at, from the longest to the shortest.
    pub(super) const LEVELS: [Brevity; 14] = [
        Brevity::ShortWords,
        Brevity::MergedRows,
        Brevity::BriefAnomalies,
        Brevity::NoPassedChecks,
        Brevity::NoCoverageNotes,
        Brevity::NoTable,
        Brevity::TwoLinesPerCheck,
        Brevity::OneLinePerCheck,
        Brevity::ThreeLinesPerFailure,
        Brevity::TwoAnomalies,
        Brevity::OneAnomaly,
        Brevity::OneLinePerFailure,
        Brevity::OneLinePerParagraph,
        Brevity::OnlyLead,
    ];

    /// Returns the maximum number of anomalies in the verdict of a run.
    pub(super) fn anomalies(self) -> usize {
        if self >= Brevity::OneAnomaly {
            1
        } else if self >= Brevity::TwoAnomalies {
            2
        } else {
            3
        }
    }

    /// Returns the maximum number of lines of each paragraph about an anomaly.
    pub(super) fn anomaly_lines(self) -> usize {
        if self >= Brevity::OneLinePerParagraph {
            1
        } else if self >= Brevity::OneAnomaly {
            3
        } else if self >= Brevity::TwoAnomalies {
            4
        } else {
            UNLIMITED
        }
    }

    /// Returns the maximum number of lines of a check that has the result `validity`.
    pub(super) fn check_lines(self, validity: Validity) -> usize {
        match validity {
            Validity::Invalid if self >= Brevity::OneLinePerFailure => 1,
            Validity::Invalid if self >= Brevity::ThreeLinesPerFailure => 3,
            Validity::Invalid => UNLIMITED,
            Validity::Valid | Validity::Unknown => self.other_lines(),
        }
    }

    /// Returns the maximum number of lines of a paragraph that reports no failure.
    pub(super) fn other_lines(self) -> usize {
        if self >= Brevity::OneLinePerCheck {
            1
        } else if self >= Brevity::TwoLinesPerCheck {
            2
        } else {
            UNLIMITED
        }
    }
}
