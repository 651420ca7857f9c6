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
    /// A point, and which occurrence of it to wait for, counted from 1 for each node.
    Nth(CrashPoint, u32),
    /// Any point at which the same fault has not happened yet.
    New,
}

const NEW: &str = "at new-point";

impl CrashPoint {
    /// Returns the point that an operation on `path` belongs to.
    pub(crate) fn of(operation: DiskOperation, path: &str, is_after: bool) -> Self {
        Self {
            operation,
            pattern: pattern_of(path),
            is_after,
        }
    }

    /// Returns true if this point has the operation and the phase of `other`, and its pattern
    /// matches `path`. The pattern of `other` is ignored.
    pub(crate) fn matches(&self, other: &CrashPoint, path: &str) -> bool {
        (self.operation, self.is_after) == (other.operation, other.is_after)
            && matches_path(&self.pattern, path)
    }
}

/// Returns the pattern for the class of files that `path` belongs to. Words that contain a digit
/// vary between files of the same purpose, so it has `*` in their place: `wal/0007.log` becomes
/// `wal/*.log`.
pub(crate) fn pattern_of(path: &str) -> String {
    // This runs for every disk operation, so it makes a single pass. A word is copied until its
    // first digit, and is then cut back to `word_start` and replaced with `*`.
    let mut pattern = String::with_capacity(path.len());
    let mut word_start = 0;
    let mut word_varies = false;
    for &byte in path.as_bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' if word_varies => {}
            b'a'..=b'z' | b'A'..=b'Z' => pattern.push(char::from(byte)),
            b'0'..=b'9' => {
                word_varies = true;
                pattern.truncate(word_start);
                push_star(&mut pattern);
            }
            _ => {
                match byte {
                    b'/' | b'.' | b'_' | b'-' => pattern.push(char::from(byte)),
                    // The pattern must be valid in the notation of faults and scenarios, in which
                    // other characters may have a meaning.
                    _ => push_star(&mut pattern),
                }
                word_start = pattern.len();
                word_varies = false;
            }
        }
    }
    pattern
}

fn push_star(pattern: &mut String) {
    if !pattern.ends_with('*') {
        pattern.push('*');
    }
}

/// Returns true if `text` is a relative path, which may contain `*`.
pub(crate) fn is_pattern(text: &str) -> bool {
    !text.split('/').any(str::is_empty)
}

/// Returns true if the last components of `path` match those of `pattern`.
pub(crate) fn matches_path(pattern: &str, path: &str) -> bool {
    let mut patterns = pattern.rsplit('/');
    let mut components = path.rsplit('/');
    patterns.all(|pattern| components.next().is_some_and(|name| glob(pattern, name)))
}

/// Returns true if `name` matches `pattern`, in which `*` stands for any characters.
pub(crate) fn glob(pattern: &str, name: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    // The text before the first `*` and after the last must match the ends of `name`. The literals
    // between them must then occur in order.
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let after_prefix = name.strip_prefix(prefix);
    let Some(mut unmatched) = after_prefix.and_then(|name| name.strip_suffix(suffix)) else {
        return false;
    };
    for literal in middle.split('*') {
        let Some(at) = unmatched.find(literal) else {
            return false;
        };
        unmatched = &unmatched[at + literal.len()..];
    }
    true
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
            let parsed = crate::trigger::Trigger::parse(&trigger.to_string());
            assert_eq!(parsed, Some(crate::trigger::Trigger::Point(trigger)));
        }
    }

    #[test]
    fn pattern_matches_the_last_components() {
        let matches = matches_path;
        assert!(matches("snap/*.tmp", "member/snap/a.tmp"));
        assert!(matches("*a*b*", "xaybz") && matches("*", "a/b"));
        assert!(!matches("snap/*.tmp", "snap/old/a.tmp"));
        assert!(!matches("a/snap/*", "snap/x") && !matches("*a*b*", "ba"));
        assert!(!matches("ab*ba", "aba") && !matches("wal", "wal.tmp"));
    }
}
