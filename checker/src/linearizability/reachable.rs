//! Enumerates the states of an object with a small state space.

use super::class::Classes;

/// The maximum number of states to enumerate.
const STATES_MAX: usize = 64;

/// Returns every state that the operations can reach in any order, with repetition, or `None` if
/// there are more than [`STATES_MAX`].
pub(super) fn reachable(classes: &mut Classes<'_>) -> Option<Vec<u32>> {
    let examples = classes.examples();
    if examples.len() > STATES_MAX * STATES_MAX {
        return None;
    }
    let mut states = vec![classes.init()];
    let mut at = 0;
    while at < states.len() {
        for index in &examples {
            if let Some(next) = classes.step(states[at], *index)
                && !states.contains(&next)
            {
                states.push(next);
            }
            if states.len() > STATES_MAX {
                return None;
            }
        }
        at += 1;
    }
    Some(states)
}

/// Returns an operation that is illegal in all of `states`, if there is one.
pub(super) fn impossible(classes: &mut Classes<'_>, states: &[u32]) -> Option<u32> {
    let examples = classes.examples();
    examples.into_iter().find(|index| {
        states
            .iter()
            .all(|state| classes.step(*state, *index).is_none())
    })
}
