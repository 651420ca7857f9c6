//! Crash points: the moments just before and just after one of a node's disk operations.
//!
//! | notation, after a fault | the fault happens |
//! |---|---|
//! | `after rename snap/*.tmp` | when a matching file has been renamed, before the call returns |
//! | `before fsync wal/* #3` | at the third matching fsync, before it takes effect |
//! | `at new-point` | at a point where the same fault has not happened yet in this run |

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::text::named_enum;

named_enum! {
    /// A kind of operation that changes a disk.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum DiskOperation {
        /// The creation of a file or a link.
        Create = "create",
        /// The creation of a directory.
        Mkdir = "mkdir",
        /// A write, other than the write-back of a mapped page.
        Write = "write",
        /// A change of a file's length, including `O_TRUNC`.
        Truncate = "truncate",
        /// A call of fallocate(2).
        Fallocate = "fallocate",
        /// An fsync or fdatasync of a file or a directory.
        Fsync = "fsync",
        /// A rename. Its path is the old one.
        Rename = "rename",
        /// The removal of a file or a directory.
        Unlink = "unlink",
    }
}

/// The moment before or after each operation of one kind on the files that match a pattern.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CrashPoint {
    /// The kind of operation.
    pub operation: DiskOperation,
    /// A path, or its last components, in which `*` stands for any characters other than `/`.
    pub pattern: String,
    /// Whether the operation has taken effect.
    pub is_after: bool,
}

/// The crash point that a fault waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PointTrigger {
    /// The occurrence of a point with this number, counted from 1 for each node.
    Nth(CrashPoint, u32),
    /// Any point at which the same fault has not happened yet.
    New,
}

const NEW: &str = "at new-point";

impl CrashPoint {
    /// Returns the point that an operation on `path` belongs to. Words that contain a digit vary
    /// between files of the same purpose, so its pattern has `*` in their place.
    pub(crate) fn of(operation: DiskOperation, path: &str, is_after: bool) -> Self {
        let mut pattern = String::new();
        for piece in path.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
            let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
            let varies = word.contains(|c: char| c.is_ascii_digit());
            let word = if varies { "*" } else { word };
            let separator = piece.trim_start_matches(|c: char| c.is_ascii_alphanumeric());
            // The notation of faults and scenarios gives other characters a meaning.
            let is_plain = separator.chars().all(|c| "/._-".contains(c));
            for part in [word, if is_plain { separator } else { "*" }] {
                if part != "*" || !pattern.ends_with('*') {
                    pattern.push_str(part);
                }
            }
        }
        Self {
            operation,
            pattern,
            is_after,
        }
    }

    /// Returns true if an operation of the point `other`, on `path`, passes this point.
    pub(crate) fn matches(&self, other: &CrashPoint, path: &str) -> bool {
        let mut components = path.rsplit('/');
        let mut patterns = self.pattern.rsplit('/');
        (self.operation, self.is_after) == (other.operation, other.is_after)
            && patterns.all(|pattern| components.next().is_some_and(|name| glob(pattern, name)))
    }
}

/// Returns true if `name` matches `pattern`, in which `*` stands for any characters.
fn glob(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(first);
    let inner = inner.and_then(|name| name.strip_suffix(last));
    let skip = |inner: &'_ str, part| inner.find(part).map(|at| at + str::len(part));
    inner.is_some_and(|inner| {
        let mut parts = middle.split('*');
        let end = parts.try_fold(0, |at, part| Some(at + skip(&inner[at..], part)?));
        end.is_some()
    })
}

impl PointTrigger {
    /// Splits the notation of a fault into the fault itself and its trigger, which may be empty.
    pub(crate) fn split(text: &str) -> (&str, &str) {
        // `disk n1: full after 64kb` has no trigger.
        let is_size = |at: usize| text[..at].trim_end().ends_with("full");
        let is_digit = |at: usize| text[at + 7..].starts_with(|c: char| c.is_ascii_digit());
        let afters = text.match_indices(" after ").map(|(at, _)| at);
        let afters = afters.filter(|at| !(is_size(*at) && is_digit(*at)));
        let start = afters.chain(text.find(" before ")).chain(text.find(" at "));
        text.split_at(start.min().unwrap_or(text.len()))
    }

    /// Parses the second result of [`PointTrigger::split`]. Returns `None` if it is malformed.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let (phase, operation, pattern, nth) = match words[..] {
            ["at", "new-point"] => return Some(Self::New),
            [phase @ ("before" | "after"), operation, pattern] => (phase, operation, pattern, 1),
            [phase @ ("before" | "after"), operation, pattern, nth] => {
                let nth = nth.strip_prefix('#')?.parse().ok();
                (phase, operation, pattern, nth.filter(|nth| *nth > 0)?)
            }
            _ => return None,
        };
        let mut operations = DiskOperation::ALL.into_iter();
        let point = CrashPoint {
            operation: operations.find(|known| known.name() == operation)?,
            pattern: pattern.to_owned(),
            is_after: phase == "after",
        };
        let is_relative = !pattern.split('/').any(str::is_empty);
        is_relative.then_some(Self::Nth(point, nth))
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let phase = if self.is_after { "after" } else { "before" };
        write!(f, "{phase} {} {}", self.operation.name(), self.pattern)
    }
}

impl fmt::Display for PointTrigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nth(point, 1) => point.fmt(f),
            Self::Nth(point, nth) => write!(f, "{point} #{nth}"),
            Self::New => f.write_str(NEW),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(path: &str) -> CrashPoint {
        CrashPoint::of(DiskOperation::Write, path, true)
    }

    #[test]
    fn varying_words_become_wildcards() {
        for (path, pattern) in [
            ("wal/00000000-0000002a.wal", "wal/*-*.wal"),
            ("base/16384/2619_fsm", "base/*/*_fsm"),
            ("jetstream/$G/a b/meta.inf", "jetstream/*G/a*b/meta.inf"),
            ("é1/log", "*/log"),
            (".", "."),
        ] {
            let point = write(path);
            assert_eq!(point.pattern, pattern);
            assert!(point.matches(&point, path), "{path}");
            let trigger = PointTrigger::Nth(point, 1);
            assert_eq!(PointTrigger::parse(&trigger.to_string()), Some(trigger));
        }
    }

    #[test]
    fn pattern_matches_the_last_components() {
        let matches = |pattern: &str, path| {
            let pattern = pattern.to_owned();
            let point = write(path);
            CrashPoint {
                pattern,
                ..point.clone()
            }
            .matches(&point, path)
        };
        assert!(matches("snap/*.tmp", "member/snap/a.tmp"));
        assert!(matches("*a*b*", "xaybz") && matches("*", "a/b"));
        assert!(!matches("snap/*.tmp", "snap/old/a.tmp"));
        assert!(!matches("a/snap/*", "snap/x") && !matches("*a*b*", "ba"));
        assert!(!matches("ab*ba", "aba") && !matches("wal", "wal.tmp"));
    }
}
