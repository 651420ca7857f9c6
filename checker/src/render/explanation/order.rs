//! Lists the longest valid order, one step per line. Runs of identical steps share a line.

use super::width::abbreviate;
use crate::linearizability::facts::Explanation;
use crate::linearizability::{OrderStep, SHOWN_MAX};

impl Explanation<'_> {
    /// Returns a heading and the last [`SHOWN_MAX`] steps, or nothing if the order is empty.
    pub(super) fn order(&self) -> Vec<String> {
        let steps = &self.contradiction.steps;
        if steps.is_empty() {
            return Vec::new();
        }
        // The states below lack the effects of the operations that were left out.
        let ignoring = if self.dead_end.ignored > 0 {
            ", ignoring all others"
        } else {
            ""
        };
        let mut lines = vec![format!(
            "Longest valid order of these operations{ignoring}:"
        )];
        let mut index = first_shown(steps);
        if index > 0 {
            lines.push(format!("  … steps 1 to {index} are not shown"));
        }
        while let Some((first, rest)) = steps[index..].split_first() {
            let count = rest.iter().take_while(|step| repeats(step, first)).count();
            let repeated = if count < 2 { &[] } else { &rest[..count] };
            if first.is_needed {
                lines.extend(self.recorded_steps(index + 1, first, repeated));
            } else {
                lines.push(self.assumed_steps(index + 1, first, repeated));
            }
            index += 1 + repeated.len();
        }
        lines
    }

    /// Describes steps that are part of the violation. `number` is the position of `first`.
    fn recorded_steps(
        &self,
        number: usize,
        first: &OrderStep,
        repeated: &[OrderStep],
    ) -> Vec<String> {
        let (operation, state) = (self.locator.cite(&first.telling), state_after(first));
        let mut lines = vec![format!("  {number}. {operation}{state}")];
        if !repeated.is_empty() {
            let others = repeated.iter().map(|step| {
                let operation = self.locator.cite(&step.telling);
                format!("{} ({})", operation.client, operation.location)
            });
            let others = Vec::from_iter(others).join(", ");
            let (from, to) = (number + 1, number + repeated.len());
            lines.push(format!("  {from}–{to}. the same operation by {others}"));
        }
        lines
    }

    /// Describes steps that are only assumed to take effect. `number` is the position of `first`.
    fn assumed_steps(&self, number: usize, first: &OrderStep, repeated: &[OrderStep]) -> String {
        let operation = self.locator.cite(&first.telling);
        let Some(last) = repeated.last() else {
            let state = state_after(first);
            return format!("  ({number}) assume that {operation} takes effect here{state}");
        };
        let (more, to) = (repeated.len(), number + repeated.len());
        let (state, last) = (state_after(last), self.locator.cite(&last.telling));
        format!(
            "  ({number}–{to}) assume that {operation} and {more} similar operations, up to \
             {last}, take effect here{state}"
        )
    }
}

fn state_after(step: &OrderStep) -> String {
    let state = step.state.as_deref().map(abbreviate);
    state.map_or(String::new(), |state| format!("; state: {state}"))
}

/// Returns true if `step` can share a line with `first`. A step that is part of the violation and
/// changes the state always has its own line.
fn repeats(step: &OrderStep, first: &OrderStep) -> bool {
    let can_share = !step.is_needed || step.state.is_none();
    step.is_needed == first.is_needed && can_share && step.telling.what == first.telling.what
}

/// Returns the index of the first step to show, without splitting a run of assumed steps.
fn first_shown(steps: &[OrderStep]) -> usize {
    let mut index = steps.len().saturating_sub(SHOWN_MAX);
    while index > 0 && !steps[index].is_needed && repeats(&steps[index - 1], &steps[index]) {
        index -= 1;
    }
    index
}
