//! A compact record of the line and index of each invocation, in two or three bytes per invocation.
//!
//! ```text
//!   lines    3   5   6   9        +3 +2 +1 +3     each line is stored as a difference, and each
//!   indices  2   4   5   8         0  0  0  0     index as its deviation from that difference
//! ```

use rustc_hash::{FxHashMap, FxHashSet};

use super::source::SourcePosition;
use crate::finding::Anomaly;
use crate::history::Position;

/// The lines and indices of invocations, in file order. The rank of an invocation is its position
/// in this sequence, starting at 0.
#[derive(Debug, Default)]
pub(super) struct InvocationLines {
    bytes: Vec<u8>,
    last: (u64, u64),
}

impl InvocationLines {
    pub(super) fn record(&mut self, at: SourcePosition) {
        let line = at.line.wrapping_sub(self.last.0);
        let index = at.index.wrapping_sub(self.last.1).wrapping_sub(line);
        self.last = (at.line, at.index);
        let bytes = std::mem::take(&mut self.bytes);
        let step = (line, index.cast_signed());
        self.bytes = postcard::to_extend(&step, bytes).expect("integers are serializable");
    }

    /// Looks up the invocations with the given `ranks`. `has_lines` is true if a line number
    /// identifies an event, because no two events share a line.
    pub(super) fn locate(&self, ranks: impl Iterator<Item = usize>, has_lines: bool) -> Locations {
        let found = self.find(ranks);
        Locations { found, has_lines }
    }

    /// Returns the line and index for each of `ranks`.
    fn find(&self, ranks: impl Iterator<Item = usize>) -> FxHashMap<usize, (u64, u64)> {
        let wanted: FxHashSet<usize> = ranks.collect();
        let mut bytes = self.bytes.as_slice();
        let (mut line, mut index) = (0_u64, 0_u64);
        let all = std::iter::from_fn(|| {
            let ((lines, indices), rest) = postcard::take_from_bytes::<(u64, i64)>(bytes).ok()?;
            bytes = rest;
            line = line.wrapping_add(lines);
            index = index.wrapping_add(lines).wrapping_add_signed(indices);
            Some((line, index))
        });
        let all = (0..).zip(all);
        all.filter(|(rank, _)| wanted.contains(rank)).collect()
    }
}

/// The lines and indices of selected invocations, keyed by rank (position among all invocations).
pub(super) struct Locations {
    found: FxHashMap<usize, (u64, u64)>,
    has_lines: bool,
}

impl Locations {
    /// Returns the position by which a reader can find the invocation with this `rank`.
    pub(super) fn position(&self, rank: usize) -> Position {
        let (line, index) = self.found[&rank];
        if self.has_lines {
            Position::Line(line)
        } else {
            Position::Index(index)
        }
    }

    /// Replaces the `events` of `anomaly` with event indices, and sets its `lines`. `rank` maps
    /// each current entry of `events` to the rank of its invocation.
    pub(super) fn resolve(&self, anomaly: &mut Anomaly, rank: impl Fn(u64) -> usize) {
        let found = anomaly.events.iter().map(|event| self.found[&rank(*event)]);
        (anomaly.lines, anomaly.events) = found.unzip();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_recorded_lines_and_indices() {
        let at = |line, index| SourcePosition {
            line,
            index,
            ..SourcePosition::default()
        };
        let mut lines = InvocationLines::default();
        for (line, index) in [(3, 2), (5, 4), (6, u64::MAX), (900, 0)] {
            lines.record(at(line, index));
        }
        let found = lines.find([3, 0, 2].into_iter());
        let found = [3, 0, 2].map(|rank| found[&rank]);
        assert_eq!(found, [(900, 0), (3, 2), (6, u64::MAX)]);
        assert_eq!(lines.bytes.len(), 10);
    }
}
