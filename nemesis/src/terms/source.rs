//! Feeds a generated round to the engine, one step at a time.
//!
//! A round has an opening, several *terms* (an election and the leadership after it), and an
//! ending. The steps are written part by part, because each election's result decides what follows.

use super::{
    belief::Member,
    chooser::{Depth, HALF_THE_TIME, SOMETIMES, Term},
    script::Script,
    settings::{Move, TermSettings},
};
use crate::{
    engine::{Break, NumberedStep, Outcome, StepSource},
    step::Step,
};

/// The number of failed elections that a round repeats with another candidate.
const REPLACEMENTS: usize = 2;

/// The part of a round whose steps are being executed.
enum Part {
    Opening,
    Election(Term),
    /// The rest of a term after its election.
    Leadership,
    Ending,
}

/// The steps of one generated round.
pub struct TermSource {
    script: Script,
    part: Part,
    /// The last term that took place.
    previous: Option<Term>,
    terms_left: usize,
    replacements_left: usize,
    /// The steps that the engine has taken so far.
    taken: Vec<Step>,
    first_number: usize,
}

impl TermSource {
    /// Creates a round for `size` nodes, at least three. Its steps count from `first_number`.
    pub fn new(settings: &TermSettings, size: u16, first_number: usize) -> Self {
        let mut script = Script::new(settings, size);
        // The number of terms is drawn from a list, in which repeated values are more likely. A
        // round that changes the members gets fewer, because each further term is likely to
        // complete or undo the change before the ending tests it.
        let steered_terms = if script.changes_members {
            [1, 1, 1, 2, 3]
        } else {
            [2, 3, 3, 4, 4]
        };
        let terms_left = script.chooser.one_of(steered_terms);

        Self {
            terms_left,
            script,
            part: Part::Opening,
            previous: None,
            replacements_left: REPLACEMENTS,
            taken: Vec::new(),
            first_number,
        }
    }

    /// Returns the steps that were taken. If the round was cut short, they get a regular ending, so
    /// that they can be replayed.
    pub(crate) fn into_steps(mut self) -> Vec<Step> {
        if !matches!(self.part, Part::Ending) {
            self.script.ending();
        }
        self.taken.extend(self.script.steps);
        self.taken
    }

    /// Writes the steps of the next part. `is_met` is true if the last step succeeded.
    fn advance(&mut self, is_met: bool) {
        let finished = std::mem::replace(&mut self.part, Part::Leadership);
        match finished {
            Part::Opening => self.begin_first_term(),
            Part::Election(term) if is_met => self.continue_term(term),
            Part::Election(term) => self.give_up_term(&term),
            Part::Leadership | Part::Ending => self.begin_next_term(),
        }
    }

    /// Begins with the current leader's term, or else with a steered election.
    fn begin_first_term(&mut self) {
        let script = &mut self.script;
        // A round that changes the members always begins with the current leader, because only a
        // leader that has committed an entry should accept such a change.
        if let Some(leader) = script.belief.leader
            && (script.changes_members || script.chooser.chance(HALF_THE_TIME))
        {
            self.open_with(leader);
        } else {
            self.begin_next_term();
        }
    }

    /// Writes the next election or, if no terms are left, the ending.
    fn begin_next_term(&mut self) {
        let script = &mut self.script;
        if self.terms_left == 0 {
            script.ending();
            self.part = Part::Ending;
            return;
        }

        let is_last = self.terms_left == 1 && !script.ends_unsteered();
        let term = script
            .chooser
            .rival_term(&script.belief, self.previous.as_ref(), is_last);
        script.election(&term);
        self.part = Part::Election(term);
    }

    /// Writes the rest of `term`, whose election has reached its goal.
    fn continue_term(&mut self, term: Term) {
        if term.depth != Depth::VoteRequests {
            let script = &mut self.script;
            script.belief.note_victory(term.candidate, &term.voters);
            script.leadership(&term);
        }
        self.end_term(term);
    }

    /// Decides whether another candidate replaces that of `term`, whose election has failed.
    fn give_up_term(&mut self, term: &Term) {
        let script = &mut self.script;
        script.end_disk_stall();
        script.belief.note_defeat(term.candidate, &term.voters);

        // In a round that changes the members, it is unknown which other node could win, so the
        // round goes straight to its ending.
        if self.replacements_left > 0 && !script.changes_members {
            self.replacements_left -= 1;
        } else {
            self.terms_left = 0;
        }
    }

    /// Writes a first term without a steered election: that of `leader`, or of its successor.
    fn open_with(&mut self, leader: Member) {
        let script = &mut self.script;
        let may_hand_over = !script.changes_members && script.chooser.allows(Move::Transfer);
        let term = if may_hand_over && script.chooser.chance(SOMETIMES) {
            let term = script.chooser.successor_term(&script.belief, leader);
            script.handover(leader, &term);
            term
        } else {
            script.chooser.current_term(&script.belief, leader)
        };
        script.leadership(&term);
        self.end_term(term);
    }

    fn end_term(&mut self, term: Term) {
        self.script.end_of_term(&term);
        self.terms_left -= 1;
        self.previous = Some(term);
    }
}

impl StepSource for TermSource {
    fn next_step(&mut self, last: Option<&Outcome>) -> Option<NumberedStep> {
        if let Some(Err(Break::Missed(_) | Break::Outage(_) | Break::Halt(_))) = last {
            return None;
        }

        while self.script.steps.is_empty() && !matches!(self.part, Part::Ending) {
            self.advance(last.is_none_or(Result::is_ok));
        }

        let step = self.script.steps.pop_front()?;
        let number = self.first_number + self.taken.len();
        self.taken.push(step.clone());
        Some(NumberedStep { number, step })
    }
}
