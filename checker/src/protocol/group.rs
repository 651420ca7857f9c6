//! One replication group: its members, and the violations among them.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use super::breach::{Breach, Breaches, Kept, Void};
use super::claims::At;
use super::divergence::Milestones;
use super::event::{Kind, Step};
use super::invariant::{Kinds, Scope};
use super::member::{Member, Shared};
use super::report::{Divergence, Fact, LogView, Place, Report, Violation};
use super::value::Term;

/// The number of entries that a violation shows up to the offending one, and after it.
const SHOWN_ENTRIES: (u64, u64) = (9, 3);

/// The number of members whose logs a violation shows.
const SHOWN_MEMBERS: usize = 12;

/// A member, and the number of the source in which it reports.
#[derive(Debug)]
struct Reporter {
    member: Member,
    source: usize,
    /// The lines of its `start` events.
    starts: Vec<NonZeroU32>,
    milestones: Milestones,
}

#[derive(Debug, Default)]
pub(super) struct Group {
    numbers: BTreeMap<String, u32>,
    reporters: Vec<Reporter>,
    /// The kinds of events that any member has reported.
    reported: Kinds,
    shared: Shared,
    breaches: Breaches,
}

impl Group {
    pub(super) fn has_member(&self, name: &str) -> bool {
        self.numbers.contains_key(name)
    }

    /// Returns the number of the member `name`, which is added if it is new.
    ///
    /// # Errors
    /// Returns the member's source if that is not `source`.
    pub(super) fn member(&mut self, name: String, source: usize) -> Result<u32, usize> {
        let number = *self.numbers.entry(name).or_insert_with_key(|name| {
            let number = u32::try_from(self.reporters.len()).expect("members fit in memory");
            let member = Member::new(name.clone());
            self.reporters.push(Reporter {
                member,
                source,
                starts: Vec::new(),
                milestones: Milestones::default(),
            });
            self.shared.agreement.names.push(name.clone());
            number
        });

        match self.reporters[number as usize].source {
            own if own == source => Ok(number),
            other => Err(other),
        }
    }

    /// Returns the numbers of the members that report in `source`.
    pub(super) fn members_in(&self, source: usize) -> Vec<u32> {
        let numbered = (0..).zip(&self.reporters);
        let in_source = numbered.filter(|(_, reporter)| reporter.source == source);
        in_source.map(|(number, _)| number).collect()
    }

    /// Checks the `step` that `member` reported in `line` of its source.
    pub(super) fn take(&mut self, member: u32, kind: Kind, step: Step, line: u64) {
        let line = u32::try_from(line).ok().and_then(NonZeroU32::new);
        let at = At {
            member,
            line: line.unwrap_or(NonZeroU32::MAX),
        };

        let Reporter {
            member,
            starts,
            milestones,
            ..
        } = &mut self.reporters[member as usize];
        milestones.observe(&step, at.line);
        starts.extend((kind == Kind::Start).then_some(at.line));
        self.reported.insert(kind);
        member.reported.insert(kind);
        member.take(step, at, &mut self.shared);

        for breach in self.shared.agreement.breaches.drain(..) {
            let draw = |breach: &Breach| draw(&self.reporters, breach);
            self.breaches.add(breach, draw);
        }
    }

    /// Adds the results of this group, whose name is `name`, to `report`. Returns each violation
    /// with its last term.
    pub(super) fn report(
        &self,
        name: Option<&str>,
        sources: &[&str],
        report: &mut Report,
    ) -> Vec<(Term, Violation)> {
        report.groups += 1;
        report.members += self.reporters.len();
        for (situation, count) in &self.shared.situations {
            if let Some(total) = report.situations.get_mut(situation) {
                *total += count;
            }
        }

        // A member that never takes a step must not escape the rule that requires it.
        let applies = |breach: &Breach| self.reported.has_all(breach.invariant().needs());
        let void = self.void();
        let selection = self.breaches.select(applies, &void);
        for invariant in selection.excused {
            if void.is_everything && invariant.scope() == Scope::Group {
                report.in_doubt.push(invariant);
            } else {
                report.excused.push(invariant);
            }
        }

        let place = |at: &At| Place {
            source: sources[self.reporters[at.member as usize].source].to_owned(),
            line: at.line.get().into(),
            text: None,
        };
        let violation = |(kept, follows): (&Kept, _)| {
            let breach = &kept.breach;
            let mut proof = breach.proof.clone();
            proof.sort_by_key(|at| (at.member == breach.at.member, *at));
            let starts = &self.reporters[breach.at.member as usize].starts;

            let violation = Violation {
                invariant: breach.invariant(),
                member: self.shared.agreement.name(breach.at).to_owned(),
                group: name.map(str::to_owned),
                incarnation: starts.partition_point(|line| *line <= breach.at.line),
                fact: breach.fact.clone(),
                step: place(&breach.at),
                proof: proof.iter().map(place).collect(),
                index: breach.fact.index(),
                logs: kept.logs.clone(),
                follows,
                divergence: self.divergence(breach),
                sources: self.own_sources(sources),
            };
            (breach.terms.last, violation)
        };
        selection.first.into_iter().map(violation).collect()
    }

    /// Returns the way to `breach`, if that is a differing state.
    fn divergence(&self, breach: &Breach) -> Option<Divergence> {
        let Fact::StateDiffers { .. } = breach.fact else {
            return None;
        };

        // The first event of the proof is the state that the offender contradicts. It may be the
        // offender's own, from before a restart.
        let other = breach
            .proof
            .first()
            .filter(|it| it.member != breach.at.member);
        let activity = |at: &At| {
            let milestones = &self.reporters[at.member as usize].milestones;
            milestones.since(self.shared.agreement.name(*at), breach.last_match, *at)
        };
        Some(Divergence {
            agreed_index: breach.last_match.map(|last| last.index),
            activities: [&breach.at]
                .into_iter()
                .chain(other)
                .map(activity)
                .collect(),
        })
    }

    /// Returns the source of each member that has one to itself, and whose name is another.
    fn own_sources(&self, sources: &[&str]) -> BTreeMap<String, String> {
        let mut own = BTreeMap::new();
        for (name, number) in &self.numbers {
            let source = self.reporters[*number as usize].source;
            if self.members_in(source).len() == 1 && sources[source] != name {
                own.insert(name.clone(), sources[source].to_owned());
            }
        }
        own
    }

    fn void(&self) -> Void<'_> {
        let shows = |kinds: &[Kind]| self.reported.has_all(kinds);
        let has_damage = self.reporters.iter().any(|it| it.member.was_damaged);

        // Without these, there is no telling what a member forgot, or whom it helped to elect.
        let shows_promises = shows(&[Kind::Start, Kind::Log, Kind::Vote, Kind::Ack]);
        Void {
            terms: &self.shared.void,
            is_everything: has_damage && !shows_promises,
            shows_commits: shows(&[Kind::Start, Kind::Log, Kind::Commit]),
        }
    }
}

/// Returns the logs of the members around the entry that `breach` is about.
fn draw(reporters: &[Reporter], breach: &Breach) -> Vec<LogView> {
    let offender = &reporters[breach.at.member as usize].member;
    let Some(offenders_log) = offender.known_log() else {
        return Vec::new();
    };

    let focus = breach.fact.index().unwrap_or(offenders_log.last());
    let (before, after) = SHOWN_ENTRIES;
    let first = focus.saturating_sub(before) + 1;
    let last = first + before + after - 1;

    let is_shown = |(number, reporter): &(u32, &Reporter)| {
        let has_room = (*number as usize) < SHOWN_MEMBERS || *number == breach.at.member;
        has_room && reporter.member.known_log().is_some()
    };
    let view = |(number, reporter): (u32, &Reporter)| {
        let replaced = breach.log.as_ref().filter(|_| number == breach.at.member);
        reporter.member.view(first, last, replaced)
    };
    let mut views = Vec::from_iter((0..).zip(reporters).filter(is_shown).map(view));
    views.sort_by(|one, other| one.member.cmp(&other.member));
    views
}
