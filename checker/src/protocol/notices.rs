//! The events without `member`, which apply to all members of a source, or to those in one group.
//!
//! A source may have very many members, so each one takes these events only before its own next
//! one.

use std::collections::BTreeMap;

use super::event::Kind;

/// The `wiped`, `damaged` and `stopped` events without `member` in one source.
#[derive(Debug, Default)]
pub(super) struct Notices {
    for_all: NoticeLines,
    by_group: BTreeMap<String, NoticeLines>,
}

/// The lines of the notices that have the same recipients, in ascending order.
#[derive(Debug, Default)]
struct NoticeLines {
    wiped: Vec<u64>,
    damaged: Vec<u64>,
    stopped: Vec<u64>,
}

impl NoticeLines {
    fn of(&self, kind: Kind) -> &[u64] {
        match kind {
            Kind::Wiped => &self.wiped,
            Kind::Damaged => &self.damaged,
            _ => &self.stopped,
        }
    }
}

impl Notices {
    /// Records a notice for the members of `group`, or for all members.
    pub(super) fn add(&mut self, kind: Kind, group: Option<String>, line: u64) {
        let lines = match group {
            Some(group) => self.by_group.entry(group).or_default(),
            None => &mut self.for_all,
        };
        match kind {
            Kind::Wiped => lines.wiped.push(line),
            Kind::Damaged => lines.damaged.push(line),
            _ => lines.stopped.push(line),
        }
    }

    /// Returns the notices that apply to the members of `group`.
    pub(super) fn for_group(&self, group: Option<&str>) -> GroupNotices<'_> {
        GroupNotices {
            shared: &self.for_all,
            own: group.and_then(|group| self.by_group.get(group)),
        }
    }
}

/// The notices of one source that apply to the members of one group.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupNotices<'a> {
    shared: &'a NoticeLines,
    own: Option<&'a NoticeLines>,
}

impl<'a> GroupNotices<'a> {
    /// Returns true if the disk is damaged, which also concerns members that have not reported yet.
    pub(super) fn is_damaged(self) -> bool {
        self.last(Kind::Damaged) > self.last(Kind::Wiped)
    }

    /// Returns at most five events that have the same effect as all those from `line` on. Once a
    /// member has been both wiped and damaged, it has nothing left to lose, so only the first and
    /// the last of each matter.
    pub(super) fn since(self, line: u64) -> Vec<(Kind, u64)> {
        let mut pending = Vec::new();
        for kind in [Kind::Wiped, Kind::Damaged, Kind::Stopped] {
            let Some(last) = self.last(kind).filter(|last| *last >= line) else {
                continue;
            };
            let first = self.first(kind, line).filter(|_| kind != Kind::Stopped);
            pending.extend(first.filter(|first| *first < last).map(|at| (kind, at)));
            pending.push((kind, last));
        }

        pending.sort_by_key(|(_, at)| *at);
        pending
    }

    /// Returns the first line with a notice of `kind`, from `line` on.
    fn first(self, kind: Kind, line: u64) -> Option<u64> {
        let next = |lines: &[u64]| lines.get(lines.partition_point(|at| *at < line)).copied();
        self.lines(kind).filter_map(next).min()
    }

    fn last(self, kind: Kind) -> Option<u64> {
        self.lines(kind).filter_map(<[u64]>::last).max().copied()
    }

    fn lines(self, kind: Kind) -> impl Iterator<Item = &'a [u64]> {
        let both = [self.shared].into_iter().chain(self.own);
        both.map(move |lines| lines.of(kind))
    }
}
