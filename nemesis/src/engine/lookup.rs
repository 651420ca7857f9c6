//! Resolves placeholders for a caller, between steps.

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{Engine, outcome::Break};
use crate::{node::Node, step::Template};

impl Engine<'_> {
    /// Returns the nodes that `nodes` matches now. The random choices of later steps stay the same.
    ///
    /// # Errors
    ///
    /// Fails if it matches none, or if the run ends during the wait for a leader.
    pub fn look_up(&mut self, nodes: &Template) -> Result<Vec<Node>, Break> {
        let rng_of_steps = std::mem::replace(&mut self.rng, ChaCha8Rng::seed_from_u64(0));
        let found = self.resolve(|bindings| nodes.nodes(bindings));
        self.rng = rng_of_steps;
        found
    }
}
