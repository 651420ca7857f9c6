//! Plans the rounds whose steps a generator writes during the run.

use rand::Rng;

use super::Writer;
use crate::{
    episode::round::Round,
    terms::{Move, TermSettings},
};

impl Writer<'_> {
    /// Returns `count` rounds with the moves that the target supports, or the reason why it cannot
    /// have any.
    pub(super) fn generated_rounds(
        &mut self,
        count: usize,
        extends: bool,
    ) -> Result<Vec<Round>, String> {
        TermSettings::check_topology(&self.subject.model.topology)?;
        self.write_line(TermSettings::ESSENTIAL)?;
        let mut moves = Move::ALL.to_vec();
        moves.retain(|optional| self.write_line(optional.example()).is_ok());
        // A removed member may exit before the others learn that its removal is committed. They are
        // a majority without one node, but could wait forever for a second one.
        if self.subject.may_exit_when_removed {
            moves.retain(|optional| *optional != Move::RemoveSeveral);
        }
        let round = |number| {
            Round::generated(TermSettings {
                seed: self.rng.next_u32(),
                moves: moves.clone(),
                extends: extends && number == count,
            })
        };
        Ok((1..=count).map(round).collect())
    }
}
