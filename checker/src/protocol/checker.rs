//! The incremental checker, which routes each event to its group and member.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Event, Kind, Step};
use super::group::Group;
use super::invariant::Situation;
use super::lines::{Lines, MalformedEvent, Problem};
use super::need::Field;
use super::report::Report;

/// The handle of a file or stream of events, from [`Checker::add_source`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source(usize);

#[derive(Debug)]
struct Input {
    lines: Lines,
    /// The line at which reading stopped.
    error: Option<MalformedEvent>,
    has_members: bool,
    /// Whether its disk is damaged, which also concerns members that have not reported yet.
    is_damaged: bool,
}

/// An incremental checker of events. It needs about 60 bytes per log index and group.
///
/// Sources may be fed in any order and in pieces of any size. Feed them in about the order in which
/// they were written if the [logs](super::Violation::logs) of a violation should show one moment.
#[derive(Debug, Default)]
pub struct Checker {
    inputs: Vec<Input>,
    groups: BTreeMap<Option<String>, Group>,
    counts: BTreeMap<Kind, u64>,
    fields: BTreeSet<Field>,
}

impl Checker {
    /// Creates a checker without sources.
    pub fn new() -> Self {
        Checker::default()
    }

    /// Adds a source, which reports call `name`. It has all events of one or more members.
    pub fn add_source(&mut self, name: &str) -> Source {
        self.inputs.push(Input {
            lines: Lines::new(name),
            error: None,
            has_members: false,
            is_damaged: false,
        });
        Source(self.inputs.len() - 1)
    }

    /// Checks the lines that `bytes`, the next part of `source`, complete.
    ///
    /// # Errors
    /// If a line of this source is malformed, in this call or an earlier one. The lines before it,
    /// and other sources, are still checked.
    ///
    /// # Panics
    /// If `source` is from another checker.
    pub fn push(&mut self, source: Source, bytes: &[u8]) -> Result<(), MalformedEvent> {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.advance(source, |lines| lines.push(piece))?;
        }
        Ok(())
    }

    /// Checks the last line of `source` if it has no line break, unless a kill cut it off.
    ///
    /// # Errors
    /// If a line of this source is malformed.
    pub fn end(&mut self, source: Source) -> Result<(), MalformedEvent> {
        self.advance(source, Lines::finish)
    }

    /// Returns the number of complete lines that `source` has had.
    pub fn lines(&self, source: Source) -> u64 {
        self.inputs[source.0].lines.count
    }

    /// Returns true if a member has reported in `source`.
    pub fn has_members(&self, source: Source) -> bool {
        self.inputs[source.0].has_members
    }

    /// Ends all sources, and returns the result.
    ///
    /// # Errors
    /// If a line of any source is malformed.
    pub fn finish(mut self) -> Result<Report, MalformedEvent> {
        for source in 0..self.inputs.len() {
            self.end(Source(source))?;
        }
        Ok(self.report())
    }

    /// Returns the result for the lines so far.
    pub fn report(&self) -> Report {
        let can_show = |situation: &&Situation| {
            let mut needs = situation.needs().iter();
            needs.all(|kind| self.counts.contains_key(kind))
        };
        let visible = Situation::ALL.iter().filter(can_show);
        let mut report = Report {
            events: self.counts.clone(),
            fields: self.fields.clone(),
            situations: visible.map(|&situation| (situation, 0)).collect(),
            ..Report::default()
        };

        let sources = Vec::from_iter(self.inputs.iter().map(|input| input.lines.name.as_str()));
        let mut violations = Vec::new();
        for (name, group) in &self.groups {
            violations.extend(group.report(name.as_deref(), &sources, &mut report));
        }

        violations.sort_by_key(|(term, found)| (found.follows.is_some(), *term, found.invariant));
        report.violations = violations.into_iter().map(|(_, found)| found).collect();
        for invariants in [&mut report.excused, &mut report.in_doubt] {
            invariants.sort_unstable();
            invariants.dedup();
        }
        report
    }

    /// Checks the event that `read` returns, if there is one.
    fn advance(
        &mut self,
        Source(source): Source,
        read: impl FnOnce(&mut Lines) -> Result<Option<Event>, MalformedEvent>,
    ) -> Result<(), MalformedEvent> {
        let input = &mut self.inputs[source];
        if let Some(error) = &input.error {
            return Err(error.clone());
        }

        let result = read(&mut input.lines).and_then(|event| match event {
            Some(event) => self.take(source, event),
            None => Ok(()),
        });
        result.inspect_err(|error| self.inputs[source].error = Some(error.clone()))
    }

    fn take(&mut self, source: usize, event: Event) -> Result<(), MalformedEvent> {
        let line = self.inputs[source].lines.count;
        *self.counts.entry(event.kind).or_default() += 1;
        let fields = Field::ALL.iter().filter(|field| field.is_in(&event.step));
        self.fields.extend(fields);

        let Some(name) = event.member else {
            self.destroy(source, event.kind, event.group.as_ref());
            return Ok(());
        };

        let group = self.groups.entry(event.group).or_default();
        let is_new_on_damaged_disk = self.inputs[source].is_damaged && !group.has_member(&name);
        let member = group.member(name, source).map_err(|other| {
            let problem = Problem::SharedMember(self.inputs[other].lines.name.clone());
            self.inputs[source].lines.error(&[], problem)
        })?;
        self.inputs[source].has_members = true;

        if is_new_on_damaged_disk {
            group.take(member, Kind::Damaged, Step::Damaged, line);
        }
        group.take(member, event.kind, event.step, line);
        Ok(())
    }

    /// Passes `wiped` or `damaged` to all members of `source`, or to those in the group `only`.
    fn destroy(&mut self, source: usize, kind: Kind, only: Option<&String>) {
        let input = &mut self.inputs[source];
        if only.is_none() {
            input.is_damaged = kind == Kind::Damaged;
        }

        let line = input.lines.count;
        let groups = self.groups.iter_mut();

        for (_, group) in groups.filter(|(name, _)| only.is_none() || only == name.as_ref()) {
            for member in group.members_in(source) {
                let step = match kind {
                    Kind::Wiped => Step::Wiped,
                    _ => Step::Damaged,
                };
                group.take(member, kind, step, line);
            }
        }
    }
}
