//! The incremental checker, which routes each event to its group and member.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Event, Kind, Step};
use super::gap::{Gap, GapCause};
use super::group::{Group, SourceView};
use super::invariant::Situation;
use super::lines::{LineEvents, Lines, MalformedEvent, Problem, follows_process};
use super::need::Field;
use super::notices::Notices;
use super::report::Report;

/// The maximum number of members, summed over all groups. Each takes up to 10 kB.
pub(crate) const MEMBERS_MAX: usize = 250_000;

/// The handle of a file or stream of events, from [`Checker::add_source`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source(usize);

#[derive(Debug)]
struct Input {
    lines: Lines,
    /// The line at which reading stopped.
    error: Option<MalformedEvent>,
    has_members: bool,
    /// Whether [`Checker::end`] has followed its last bytes.
    has_ended: bool,
    /// Whether its writers have stopped, so that it is no excerpt.
    is_whole: bool,
    notices: Notices,
    /// Its first `stopped`.
    stop: Option<Gap>,
}

/// An incremental checker of events. It needs about 60 bytes per log index and group.
///
/// Sources may be fed in any order and in pieces of any size. Feed them in about the order in which
/// they were written if the [logs](super::Violation::logs) of a violation should show one moment.
#[derive(Debug, Default)]
pub struct Checker {
    inputs: Vec<Input>,
    groups: BTreeMap<Option<String>, Group>,
    members: usize,
    counts: BTreeMap<Kind, u64>,
    fields: BTreeSet<Field>,
    ignored_fields: BTreeSet<(Kind, &'static str)>,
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
            has_ended: false,
            is_whole: false,
            notices: Notices::default(),
            stop: None,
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
        self.inputs[source.0].has_ended &= bytes.is_empty();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.advance(source, |lines| lines.push(piece))?;
        }
        Ok(())
    }

    /// Checks the last line of `source` if it has no line break, unless a kill cut it off. From
    /// then on, reports take the absence of a later event as a fact.
    ///
    /// # Errors
    /// If a line of this source is malformed.
    pub fn end(&mut self, source: Source) -> Result<(), MalformedEvent> {
        self.advance(source, Lines::finish)?;
        self.inputs[source.0].has_ended = true;
        Ok(())
    }

    /// Ends `source` like [`Checker::end`], and declares that it has every event that its members
    /// ever wrote. An acknowledgment of an entry that is in none of them is then a gap.
    ///
    /// # Errors
    /// If a line of this source is malformed.
    pub fn end_whole(&mut self, source: Source) -> Result<(), MalformedEvent> {
        self.inputs[source.0].is_whole = true;
        self.end(source)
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
        let qualified = |(kind, field): &(Kind, &str)| format!("{}.{field}", kind.name());
        let mut report = Report {
            events: self.counts.clone(),
            fields: self.fields.clone(),
            ignored_fields: self.ignored_fields.iter().map(qualified).collect(),
            situations: visible.map(|&situation| (situation, 0)).collect(),
            ..Report::default()
        };

        let stops = self.inputs.iter().filter_map(|input| input.stop.clone());
        report.gaps.extend(stops);

        let mut violations = Vec::new();
        for (name, group) in &self.groups {
            let sources = Vec::from_iter(self.inputs.iter().map(|input| SourceView {
                name: &input.lines.name,
                has_ended: input.has_ended,
                is_whole: input.is_whole,
                notices: input.notices.for_group(name.as_deref()),
            }));
            violations.extend(group.report(name.as_deref(), &sources, &mut report));
        }

        violations
            .sort_by_key(|(term, found)| (found.follows.is_some(), *term, found.invariant.rank()));
        report.violations = violations.into_iter().map(|(_, found)| found).collect();
        for invariants in [&mut report.excused, &mut report.in_doubt] {
            invariants.sort_unstable();
            invariants.dedup();
        }
        report
    }

    /// Checks the events that `read` returns.
    fn advance(
        &mut self,
        Source(source): Source,
        read: impl FnOnce(&mut Lines) -> Result<LineEvents, MalformedEvent>,
    ) -> Result<(), MalformedEvent> {
        let input = &mut self.inputs[source];
        if let Some(error) = &input.error {
            return Err(error.clone());
        }

        let result = read(&mut input.lines).and_then(|events| match events {
            LineEvents::None => Ok(()),
            LineEvents::One(event) => self.take(source, event),
            LineEvents::Two(both) => both.into_iter().try_for_each(|it| self.take(source, it)),
        });
        result.inspect_err(|error| self.inputs[source].error = Some(error.clone()))
    }

    fn take(&mut self, source: usize, event: Event) -> Result<(), MalformedEvent> {
        let line = self.inputs[source].lines.count;
        *self.counts.entry(event.kind).or_default() += 1;
        let fields = Field::ALL.iter().filter(|field| field.is_in(&event.step));
        self.fields.extend(fields);
        let ignored = event.ignored_fields.iter();
        (self.ignored_fields).extend(ignored.map(|field| (event.kind, *field)));

        if let Step::Stopped(reason) = &event.step {
            let input = &mut self.inputs[source];
            input.stop.get_or_insert_with(|| Gap {
                source: input.lines.name.clone(),
                line,
                cause: GapCause::Stopped {
                    reason: reason.clone(),
                },
            });
        }

        let is_same_process = !follows_process(&event);
        let Some(name) = event.member else {
            let notices = &mut self.inputs[source].notices;
            notices.add(event.kind, event.group, line);
            return Ok(());
        };

        let input = &self.inputs[source];
        let error = |problem| Err(input.lines.error(&[], problem));
        let notices = input.notices.for_group(event.group.as_deref());
        let group = self.groups.entry(event.group).or_default();
        let member = match group.find(&name) {
            Some((member, own)) if own == source => member,
            Some((_, other)) => {
                return error(Problem::SharedMember(self.inputs[other].lines.name.clone()));
            }
            None if self.members == MEMBERS_MAX => return error(Problem::TooManyMembers),
            None => {
                self.members += 1;
                let member = group.add(name, source, line);
                if notices.is_damaged() {
                    group.notify(member, Kind::Damaged, line);
                }
                member
            }
        };

        if let Some(cut) = &input.lines.cut_by_kill
            && is_same_process
            && group.last_start(member).is_some_and(|at| at < cut.line)
        {
            return Err(cut.clone());
        }

        group.catch_up(member, notices);
        group.take(member, event.kind, event.step, line);
        self.inputs[source].has_members = true;
        Ok(())
    }
}
