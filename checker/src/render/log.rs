//! The wording of the findings about logs.

use std::fmt::{self, Display, Formatter};

use super::{counted, grouped};
use crate::anomaly::Scope;
use crate::check::log::facts::{
    Cited, Dependency, Entry, LOST, LogAnomaly, LogSummary, LogViolation, UNSEEN,
};
use crate::finding::Validity;

impl Display for LogSummary {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut written = counted(self.messages, "message");
        if self.commits > 0 {
            written += &format!(" and {}", counted(self.commits, "commit"));
        }
        let keys = counted(self.keys, "log");
        let count = |kind| self.violations.get(kind).copied().unwrap_or(0);
        match (self.validity(), self.scope) {
            (Validity::Unknown, _) if self.possibly_rebalanced > 0 => write!(
                f,
                "subscribed consumers skipped or went back {} within an operation, which is \
                 allowed only during a rebalance; see the :rebalance-log of their operations",
                counted(self.possibly_rebalanced, "time")
            ),
            (Validity::Unknown, Scope::Contents) => f.write_str("no poll returned a message"),
            (Validity::Unknown, _) if self.unverified == 0 => {
                f.write_str("no send was acknowledged, so there is nothing to check")
            }
            (Validity::Unknown, _) if self.polls_without_result > 0 => write!(
                f,
                "{} of {written} may be lost or only unrecorded, because of {} without a result; \
                 a history.txt beside the file may have the results",
                grouped(self.unverified),
                counted(self.polls_without_result, "successful poll")
            ),
            (Validity::Unknown, _) => write!(
                f,
                "{} of {written} may be lost, because no final read of their key succeeded",
                grouped(self.unverified)
            ),
            (_, Scope::Durability) => {
                write!(
                    f,
                    "{} of {written} lost",
                    grouped(count(LOST) + count(UNSEEN))
                )
            }
            (Validity::Valid, _) => write!(f, "no anomalies in {keys} with {written}"),
            (Validity::Invalid, _) => {
                let all = self.violations.iter();
                let all = all.map(|(kind, count)| format!("{} {kind}", grouped(count)));
                write!(
                    f,
                    "{} in {keys} with {written}",
                    Vec::from_iter(all).join(", ")
                )
            }
        }
    }
}

impl Display for Cited {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let operation = match self.f {
            "committed" => "read of the committed offset",
            other => other,
        };
        write!(f, "{}'s {operation} ({})", self.process, self.position)
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "message {:.80}", self.message.to_string())?;
        self.offset
            .map_or(Ok(()), |offset| write!(f, " at offset {offset}"))
    }
}

/// Formats `preposition` and `key`, such as ` in log 3`, or nothing if there is no key.
fn located(preposition: &str, key: Option<&String>) -> String {
    key.map_or(String::new(), |key| format!(" {preposition} log {key}"))
}

impl Display for LogAnomaly {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (title, text) = match &self.violation {
            LogViolation::Cycle { dependencies } => return self.write_cycle(f, dependencies),
            _ => {
                let text = self.presence().or_else(|| self.order());
                text.or_else(|| self.commit()).ok_or(fmt::Error)?
            }
        };
        write!(f, "{title}{}: {text}.", located("in", self.key.as_ref()))
    }
}

/// The name of an anomaly, and its description.
type Wording = (&'static str, String);

impl LogAnomaly {
    /// Returns the first and the last of the operations.
    fn ends(&self) -> Option<(&Cited, &Cited)> {
        self.operations.first().zip(self.operations.last())
    }

    /// Words a violation that is about which messages are in a log.
    fn presence(&self) -> Option<Wording> {
        let (one, other) = self.ends()?;
        Some(match &self.violation {
            LogViolation::Lost { entry } => (
                "Lost message",
                format!("{one} wrote {entry}, but no final read has it, including {other}"),
            ),
            LogViolation::Bypassed { entry, later } => (
                "Lost message",
                format!("{one} wrote {entry}. No poll returned it, but {other} reached {later}"),
            ),
            LogViolation::Unseen { entry } => (
                "Unseen message",
                format!(
                    "{one} wrote {entry}, but no poll returned it. It is lost, or the consumers \
                     stopped before the end of the log"
                ),
            ),
            LogViolation::StaleLog { entry } => (
                "Stale read",
                format!("{one} lacks {entry}, which {other} had reported before it began"),
            ),
            LogViolation::InconsistentOffsets { first, second } => (
                "Inconsistent offsets",
                format!("{one} reported {first}, but {other} reported {second}"),
            ),
            LogViolation::Duplicate {
                message,
                offsets: [first, second],
            } => (
                "Duplicate message",
                format!(
                    "{one} reported message {message} at offset {first}, and {other} at offset \
                     {second}"
                ),
            ),
            LogViolation::Unexpected { entry } => (
                "Unexpected message",
                format!("{one} returned {entry}, which no client sent to this log"),
            ),
            LogViolation::Aborted { entry } => (
                "Aborted read (G1a)",
                format!("{one} returned {entry} from {other}, which failed"),
            ),
            LogViolation::Precommitted { entry } => (
                "Precommitted read",
                format!("{one} polled its own {entry} before it committed"),
            ),
            _ => return None,
        })
    }

    /// Words a violation that is about the order of polls or sends.
    fn order(&self) -> Option<Wording> {
        let (one, other) = self.ends()?;
        let sequence = |verb: &str, previous: &Entry, next: &Entry, is_internal: bool| match self
            .operations
            .get(1)
            .filter(|_| !is_internal)
        {
            Some(earlier) => format!("{earlier} {verb} {previous}, and then {one} {verb} {next}"),
            None => format!("{one} {verb} {previous}, and then {next}"),
        };
        Some(match &self.violation {
            LogViolation::Skip {
                previous,
                next,
                skipped,
                is_internal,
            } => {
                let polls = sequence("returned", previous, next, *is_internal);
                let text = format!("{polls}. This skips {skipped}, which {other} reported");
                ("Poll skip", text)
            }
            LogViolation::NonmonotonicPoll {
                previous,
                next,
                is_internal,
            } => (
                "Nonmonotonic poll",
                sequence("returned", previous, next, *is_internal),
            ),
            LogViolation::NonmonotonicSend {
                previous,
                next,
                is_internal,
            } => (
                "Nonmonotonic send",
                sequence("wrote", previous, next, *is_internal),
            ),
            LogViolation::WrongStart {
                start,
                first,
                skipped,
            } => {
                let start = start.map_or("the beginning".to_owned(), |at| format!("offset {at}"));
                let poll = format!("{one} from {start} began with {first}");
                match skipped {
                    Some(skipped) => (
                        "Poll skip",
                        format!("{poll}. This skips {skipped}, which {other} reported"),
                    ),
                    None => ("Nonmonotonic poll", poll),
                }
            }
            _ => return None,
        })
    }

    /// Words a violation that is about the committed offset.
    fn commit(&self) -> Option<Wording> {
        let (one, other) = self.ends()?;
        let shown = |read: &Option<i64>| read.map_or("nil".to_owned(), |read| read.to_string());
        Some(match &self.violation {
            LogViolation::LostCommit { offset, read } => (
                "Lost commit",
                format!(
                    "{one} of offset {offset} was acknowledged, but in the final phase {other} \
                     returned {}",
                    shown(read)
                ),
            ),
            LogViolation::StaleCommit { offset, read } => (
                "Committed offset went back",
                format!(
                    "{one} returned {}, but {other} had shown that {offset} was committed",
                    shown(read)
                ),
            ),
            LogViolation::UnexpectedCommit { read } => {
                let mut text = format!("{one} returned {read}, which no client had committed");
                if *read < 0 {
                    text += "; if that stands for no offset, record nil instead";
                }
                ("Unexpected committed offset", text)
            }
            _ => return None,
        })
    }

    fn write_cycle(&self, f: &mut Formatter<'_>, dependencies: &[Dependency]) -> fmt::Result {
        let count = counted(self.operations.len(), "operation");
        write!(
            f,
            "Dependency cycle (G1c): each of {count} must follow the next."
        )?;
        let pairs = self
            .operations
            .iter()
            .zip(self.operations.iter().cycle().skip(1));
        for ((one, next), dependency) in pairs.zip(dependencies) {
            match dependency {
                Dependency::Polled { key, message } => {
                    let key = located("of", key.as_ref());
                    write!(
                        f,
                        "\n  {one} polled message {message}{key}, which {next} sent."
                    )?;
                }
                Dependency::Process => write!(f, "\n  {one} followed {next} in its process.")?,
                Dependency::RealTime => write!(f, "\n  {one} began after {next} completed.")?,
            }
        }
        Ok(())
    }
}
