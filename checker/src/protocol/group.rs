//! One replication group: its members, and the violations among them.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use super::breach::{Breach, Breaches, Kept, Void};
use super::claims::At;
use super::divergence::Milestones;
use super::event::{Kind, Step};
use super::gap::{Gap, GapCause};
use super::invariant::Scope;
use super::member::Member;
use super::notices::GroupNotices;
use super::past::Loss;
use super::report::{Divergence, Fact, LogView, Place, Report, Violation};
use super::shared::Shared;
use super::value::Term;

/// The number of entries that a violation shows up to the offending one, and after it.
const SHOWN_ENTRIES: (u64, u64) = (9, 3);

/// The number of members whose logs a violation shows.
const SHOWN_MEMBERS: usize = 12;

/// The facts about a source that a report needs.
pub(super) struct SourceView<'a> {
    pub(super) name: &'a str,
    /// Whether all its lines have been checked, and no more will come.
    pub(super) has_ended: bool,
    /// Whether it is known to be no excerpt.
    pub(super) is_whole: bool,
    pub(super) notices: GroupNotices<'a>,
}

/// A member, and the number of the source in which it reports.
#[derive(Debug)]
struct Reporter {
    member: Member,
    source: usize,
    /// The first line whose notices it has not taken.
    next_line: u64,
    /// The lines of its `start` events.
    starts: Vec<NonZeroU32>,
    milestones: Milestones,
}

impl Reporter {
    /// Returns true if a notice of `kind` is yet to be taken.
    fn awaits(&self, kind: Kind, sources: &[SourceView<'_>]) -> bool {
        let pending = sources[self.source].notices.since(self.next_line);
        pending.iter().any(|(pending, _)| *pending == kind)
    }
}

/// The results that need the events of several members, in whatever order those came.
struct Hindsight {
    breaches: Breaches,
    gap: Option<(GapCause, At)>,
}

#[derive(Debug, Default)]
pub(super) struct Group {
    numbers: BTreeMap<String, u32>,
    reporters: Vec<Reporter>,
    shared: Shared,
    breaches: Breaches,
}

impl Group {
    /// Returns the number of the member `name`, and that of its source.
    pub(super) fn find(&self, name: &str) -> Option<(u32, usize)> {
        let number = *self.numbers.get(name)?;
        Some((number, self.reporters[number as usize].source))
    }

    /// Adds the member `name`, whose first event is in `line` of `source`. Returns its number.
    pub(super) fn add(&mut self, name: String, source: usize, line: u64) -> u32 {
        let number = u32::try_from(self.reporters.len()).expect("members are limited");
        // A member is large, and there may be very many groups with a few members each.
        if self.reporters.len() < SHOWN_MEMBERS {
            self.reporters.reserve_exact(1);
        }
        self.reporters.push(Reporter {
            member: Member::new(name.clone()),
            source,
            next_line: line,
            starts: Vec::new(),
            milestones: Milestones::default(),
        });

        self.shared.conventions.observe_member(&name);
        self.shared.agreement.names.push(name.clone());
        self.numbers.insert(name, number);
        number
    }

    /// Returns the line of the last `start` of `member`.
    pub(super) fn last_start(&self, member: u32) -> Option<u64> {
        let line = self.reporters[member as usize].starts.last()?;
        Some(line.get().into())
    }

    /// Passes to `member` those `notices` of its source that it has not taken yet.
    pub(super) fn catch_up(&mut self, member: u32, notices: GroupNotices<'_>) {
        for (kind, line) in notices.since(self.reporters[member as usize].next_line) {
            self.notify(member, kind, line);
        }
    }

    /// Passes to `member` an event of a `kind` that need not name it.
    pub(super) fn notify(&mut self, member: u32, kind: Kind, line: u64) {
        let step = match kind {
            Kind::Wiped => Step::Wiped,
            Kind::Stopped => Step::Stopped(None),
            _ => Step::Damaged,
        };
        self.take(member, kind, step, line);
    }

    /// Checks the `step` that `member` reported in `line` of its source.
    pub(super) fn take(&mut self, member: u32, kind: Kind, step: Step, line: u64) {
        let reporter = &mut self.reporters[member as usize];
        // A notice may share its line with an event whose line break a kill has cut off.
        let is_notice = matches!(kind, Kind::Wiped | Kind::Damaged | Kind::Stopped);
        reporter.next_line = reporter.next_line.max(line + u64::from(is_notice));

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
        } = reporter;
        milestones.observe(&step, at.line);
        starts.extend((kind == Kind::Start).then_some(at.line));
        self.shared.conventions.observe(kind, &step);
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
        sources: &[SourceView<'_>],
        report: &mut Report,
    ) -> Vec<(Term, Violation)> {
        report.groups += 1;
        report.members += self.reporters.len();
        for (situation, count) in &self.shared.situations {
            if let Some(total) = report.situations.get_mut(situation) {
                *total += count;
            }
        }

        let hindsight = self.hindsight(sources);
        report.gaps.extend(self.gaps(hindsight.gap, sources));

        let applies = |breach: &Breach| self.shared.conventions.confirms(breach);
        let void = self.void(sources);
        let selection = self.breaches.select(&hindsight.breaches, applies, &void);
        for invariant in selection.excused {
            if void.is_everything && invariant.scope() == Scope::Group {
                report.in_doubt.push(invariant);
            } else {
                report.excused.push(invariant);
            }
        }

        let place = |at: &At| self.place(*at, sources);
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

    fn place(&self, at: At, sources: &[SourceView<'_>]) -> Place {
        let source = &sources[self.reporters[at.member as usize].source];
        Place {
            source: source.name.to_owned(),
            line: at.line.get().into(),
            text: None,
        }
    }

    fn gaps(&self, in_hindsight: Option<(GapCause, At)>, sources: &[SourceView<'_>]) -> Vec<Gap> {
        let skip = self.shared.agreement.doubtful_skip();
        let skip = skip.map(|(index, at)| (GapCause::UnreportedState { index }, at));

        let all = self
            .shared
            .gaps
            .iter()
            .cloned()
            .chain(skip)
            .chain(in_hindsight);
        let confirmed = all.filter(|(cause, _)| self.shared.conventions.confirms_gap(cause));
        let gap = |(cause, at)| {
            let Place { source, line, .. } = self.place(at, sources);
            Gap {
                source,
                line,
                cause,
            }
        };
        confirmed.map(gap).collect()
    }

    /// Finds skipped entries, and received responses that contradict the events of their senders.
    fn hindsight(&self, sources: &[SourceView<'_>]) -> Hindsight {
        let sender = |name: &str, term: Term| {
            let reporter = &self.reporters[*self.numbers.get(name)? as usize];
            let pending = sources[reporter.source].notices.since(reporter.next_line);
            (reporter.member.is_accountable_for(term) && pending.is_empty()).then_some(reporter)
        };

        let mut found = Vec::from_iter(self.shared.agreement.skipped_entries());
        let mut gap = None;
        for (receiver, name) in self.reporters.iter().zip(&self.shared.agreement.names) {
            for (term, responses) in receiver.member.tally.all() {
                for (peer, acks) in &responses.acks {
                    let Some(Reporter { member, source, .. }) = sender(peer, term) else {
                        continue;
                    };
                    found.extend(member.past.stale_request(term, acks));
                    if !sources[*source].has_ended || member.known_log().is_none() {
                        continue;
                    }
                    match member.past.lost_entry(term, name, acks) {
                        Some(Loss::Proven(breach)) => found.push(breach),
                        Some(Loss::Unlogged) if sources[*source].is_whole => {
                            let (peer, (index, at)) = (peer.clone(), acks.highest);
                            gap.get_or_insert((GapCause::UnloggedAck { peer, index }, at));
                        }
                        Some(Loss::Unlogged) | None => {}
                    }
                }
                for (peer, at) in &responses.votes {
                    found.extend(
                        sender(peer, term).and_then(|voter| self.other_vote(voter, term, *at)),
                    );
                }
            }
        }

        // The members' logs have changed since these steps.
        let mut breaches = Breaches::default();
        for breach in found {
            breaches.add(breach, |_| Vec::new());
        }
        Hindsight { breaches, gap }
    }

    /// Returns the breach if `voter`, whose vote in `term` a member has `received`, has voted for
    /// another member after a restart. Without a restart, it would have reported both votes itself.
    fn other_vote(&self, voter: &Reporter, term: Term, received: At) -> Option<Breach> {
        let (candidate, at) = voter.member.elector.vote_in(term)?;
        voter.starts.get(1).filter(|restart| **restart < at.line)?;

        // If it has reported both, the second was checked, and the `received` one may be that.
        if voter.member.elector.has_voted_twice(term) {
            return None;
        }

        // An unknown name may be a second name of the same candidate.
        if *self.numbers.get(candidate)? == received.member {
            return None;
        }

        let fact = Fact::SecondVote {
            term,
            candidate: candidate.to_owned(),
            earlier: self.shared.agreement.name(received).to_owned(),
        };
        Some(Breach::new(fact, at, term).proven_by([received]))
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
    fn own_sources(&self, sources: &[SourceView<'_>]) -> BTreeMap<String, String> {
        let mut counts = vec![0; sources.len()];
        for reporter in &self.reporters {
            counts[reporter.source] += 1;
        }

        let mut own = BTreeMap::new();
        for (name, number) in &self.numbers {
            let source = self.reporters[*number as usize].source;
            if counts[source] == 1 && sources[source].name != name {
                own.insert(name.clone(), sources[source].name.to_owned());
            }
        }
        own
    }

    fn void(&self, sources: &[SourceView<'_>]) -> Void<'_> {
        let shows = |kinds: &[Kind]| self.shared.conventions.kinds.has_all(kinds);

        // Without these, there is no telling what a member forgot, or whom it helped to elect.
        let shows_promises = shows(&[Kind::Start, Kind::Log, Kind::Vote, Kind::Ack]);
        let is_untraced = |it: &Reporter| {
            let was_damaged = it.member.was_damaged || it.awaits(Kind::Damaged, sources);
            let is_covered = it.member.is_covered() && !it.awaits(Kind::Stopped, sources);
            was_damaged && !(shows_promises && is_covered)
        };
        Void {
            terms: &self.shared.void,
            is_everything: self.reporters.iter().any(is_untraced),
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
