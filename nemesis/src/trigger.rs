//! Triggers: the observed events that a fault can wait for.
//!
//! | notation, after a fault | the fault happens |
//! |---|---|
//! | `after rename snap/*.tmp`, `at new-point` | at a crash point; see `crash_point.rs` |
//! | `at new-point in first-start` | at a crash point, before the cluster has first served |
//! | `after send`, `after reply` | when a node has sent data to another node, or to a client |
//! | `after send with unsynced wal/*` | as above, while a matching file has unsynced writes |
//! | `at event vote` | while a node writes a protocol event of this kind |
//! | `on new-leader`, `on role candidate` | when a node's status changes |
//! | `on event snapshot-saved`, `on log saved *.snap` | when a node prints a matching line |
//!
//! A final `#3` selects the third occurrence on one node.

pub(crate) mod events;
pub(crate) mod protocol;

use std::fmt;

use self::events::Occurrence;
use crate::{
    crash_point::{CrashPoint, DiskOperation, PointTrigger, is_pattern},
    event_kind::EventKind,
};

/// The event that a fault waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trigger {
    /// A crash point: the moment just before or just after a disk operation.
    Point(PointTrigger),
    /// A crash point during the first start of the nodes.
    FirstStart(PointTrigger),
    /// A packet that a node sends.
    Send(SendTrigger),
    /// A status change or a log line, and which occurrence of it to wait for, counted from 1.
    Event(Occurrence, u32),
    /// A step of the protocol that a node reports, such as a vote, and which event of that kind to
    /// wait for, counted from 1.
    Protocol(EventKind, u32),
}

/// The packet that a fault waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendTrigger {
    /// Whether the packet goes to a client instead of another node.
    pub is_reply: bool,
    /// A pattern for the files of which one must have unsynced writes.
    pub unsynced: Option<String>,
    /// The number of the matching packet, counted from 1 for each node.
    pub nth: u32,
}

const FIRST_START: &str = " in first-start";

impl Trigger {
    /// Splits the notation of a fault into the fault itself and its trigger, which may be empty.
    pub(crate) fn split(text: &str) -> (&str, &str) {
        // The trigger starts at the first `after`, `before`, `at` or `on`. The exception is the
        // `after` in `disk n1: full after 64kb`, which gives a size.
        let is_size_limit = |at: usize| {
            let rest = &text[at + " after ".len()..];
            text[..at].trim_end().ends_with("full")
                && rest.starts_with(|c: char| c.is_ascii_digit())
        };
        let afters = text.match_indices(" after ").map(|(at, _)| at);
        let afters = afters.filter(|at| !is_size_limit(*at));
        let others = [" before ", " at ", " on "].map(|word| text.find(word));
        let start = afters.chain(others.into_iter().flatten()).min();
        text.split_at(start.unwrap_or(text.len()))
    }

    /// Parses the second result of [`Trigger::split`]. Returns `None` if it is malformed.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let first_start = text.trim_end().strip_suffix(FIRST_START);
        let mut words: Vec<&str> = first_start.unwrap_or(text).split_whitespace().collect();
        let nth = match words.pop_if(|word| word.starts_with('#')) {
            Some(word) => word[1..].parse().ok().filter(|nth| *nth > 0)?,
            None => 1,
        };

        let trigger = match words[..] {
            ["at", "new-point"] if nth == 1 => Self::Point(PointTrigger::New),
            ["at", "event", kind] => Self::Protocol(EventKind::from_name(kind)?, nth),
            ["after", word @ ("send" | "reply"), ref rest @ ..] => Self::Send(SendTrigger {
                is_reply: word == "reply",
                unsynced: match rest {
                    [] => None,
                    ["with", "unsynced"] => Some("*".to_owned()),
                    ["with", "unsynced", files] if is_pattern(files) => Some((*files).to_owned()),
                    _ => return None,
                },
                nth,
            }),
            [phase @ ("before" | "after"), operation, pattern] if is_pattern(pattern) => {
                let point = CrashPoint {
                    operation: DiskOperation::from_name(operation)?,
                    pattern: pattern.to_owned(),
                    is_after: phase == "after",
                };
                Self::Point(PointTrigger::Nth(point, nth))
            }
            ["on", ref rest @ ..] => Self::Event(Occurrence::parse(rest)?, nth),
            _ => return None,
        };

        match (trigger, first_start) {
            (trigger, None) => Some(trigger),
            (Self::Point(point), Some(_)) => Some(Self::FirstStart(point)),
            _ => None,
        }
    }

    /// Returns true if the trigger depends on a node's disk operations.
    pub fn watches_disk(&self) -> bool {
        match self {
            Self::Point(_) | Self::FirstStart(_) => true,
            Self::Send(send) => send.unsynced.is_some(),
            Self::Event(..) | Self::Protocol(..) => false,
        }
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nth = match self {
            Self::Point(point) => return point.fmt(f),
            Self::FirstStart(point) => return write!(f, "{point}{FIRST_START}"),
            Self::Send(send) => {
                let word = if send.is_reply { "reply" } else { "send" };
                write!(f, "after {word}")?;
                match send.unsynced.as_deref() {
                    None => {}
                    Some("*") => f.write_str(" with unsynced")?,
                    Some(files) => write!(f, " with unsynced {files}")?,
                }
                send.nth
            }
            Self::Event(occurrence, nth) => {
                write!(f, "on {occurrence}")?;
                *nth
            }
            Self::Protocol(kind, nth) => {
                write!(f, "at event {kind}")?;
                *nth
            }
        };

        // A log text that ends in `#2` needs an explicit `#1`, or it would be parsed as the count.
        let is_ambiguous =
            matches!(self, Self::Event(occurrence, _) if occurrence.to_string().contains(" #"));
        if nth > 1 || is_ambiguous {
            write!(f, " #{nth}")?;
        }
        Ok(())
    }
}
