//! Parses a step that is written on one line, as its `Display` form prints it.

use super::{
    duration,
    step::{Step, StepDraft, StepError, Workload},
};

impl StepDraft {
    /// Parses a step such as `inject kill $old for 2s as crash`.
    ///
    /// # Errors
    ///
    /// Fails if the line starts with no action, or has an invalid condition or `$name`.
    #[doc(hidden)]
    pub fn from_line(line: &str) -> Result<Self, StepError> {
        let (word, mut rest) = line.trim().split_once(' ').unwrap_or((line.trim(), ""));
        let mut draft = Self::default();
        let is_duration = |text: &str| duration::parse(text).is_some();
        if word == "inject" {
            draft.name = take_clause(&mut rest, " as ", |name| !name.contains(' '));
        }
        draft.lasts = take_clause(&mut rest, " for ", is_duration);
        draft.within = take_clause(&mut rest, " within ", is_duration);
        match (word, rest.trim()) {
            ("let", rest) => {
                let (name, nodes) = rest.split_once('=').unzip();
                let name = name.unwrap_or(rest).trim();
                draft.bind = Some(name.trim_start_matches('$').to_owned());
                draft.is = nodes.map(str::parse).transpose()?;
            }
            ("inject", fault) => draft.inject = Some(fault.parse()?),
            ("admin", command) => draft.admin = Some(command.parse()?),
            ("heal", name) => draft.heal = Some(name.to_owned()),
            ("wait", rest) => draft.wait = Some(rest.trim_start_matches("until ").parse()?),
            ("expect", condition) => draft.expect = Some(condition.parse()?),
            ("hold", "the workload") => draft.workload = Some(Workload::Hold),
            ("resume", "the workload") => draft.workload = Some(Workload::Resume),
            _ => return Err(StepError::Kind(format!("found `{}`", line.trim()))),
        }
        Ok(draft)
    }
}

impl Step {
    pub(crate) fn from_line(line: &str) -> Result<Self, StepError> {
        StepDraft::from_line(line)?.step()
    }
}

/// Removes a final `keyword` and its value from `text`, and returns the value.
fn take_clause(text: &mut &str, keyword: &str, is_value: impl Fn(&str) -> bool) -> Option<String> {
    let (head, value) = text.rsplit_once(keyword)?;
    is_value(value.trim()).then(|| {
        *text = head;
        value.trim().to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_steps_can_be_read_again() {
        for line in [
            "let $old = $one except $leader",
            "inject kill $old for 2s as crash",
            "inject pause that on log waiting for peers",
            "admin transfer $follower",
            "heal crash",
            "wait 20ms",
            "wait until leader is not $old within 5s",
            "expect no ok at $old within 1s for 2s",
            "hold the workload",
        ] {
            assert_eq!(Step::from_line(line).unwrap().to_string(), line);
        }
    }

    #[test]
    fn invalid_lines_are_rejected() {
        for line in [
            "",
            "kill n1",
            "let $old",
            "heal",
            "wait soon",
            "heal all for 2s",
        ] {
            assert!(Step::from_line(line).is_err(), "{line}");
        }
    }
}
