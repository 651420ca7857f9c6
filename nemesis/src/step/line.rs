//! Parses a step that is written on one line, as its `Display` form prints it.

use std::str::FromStr;

use super::{
    Step, Workload,
    control::VERBS,
    draft::StepDraft,
    error::StepError,
    time::{StepTime, is_election_unit},
};
use crate::{
    fault::ActionSpec,
    text::{expected_one_of, spaced},
};

/// The words with which a line can begin.
pub(super) const ACTIONS: &[&str] = &[
    "let", "inject", "admin", "await", "heal", "wait", "expect", "hold", "resume", "gate",
    "release", "drop", "campaign", "elect", "write", "flood", "read",
];
/// The words that begin a clause at the end of a line.
const KEYWORDS: [&str; 4] = ["as", "for", "within", "or"];

impl FromStr for Step {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let step = parse_line(line).and_then(Self::try_from);
        step.map_err(|why| format!("invalid step `{line}`: {why}"))
    }
}

/// Parses a step such as `inject kill $old for 2s as crash`.
pub(super) fn parse_line(line: &str) -> Result<StepDraft, StepError> {
    let mut words = line.split_whitespace();
    let action = words.next().unwrap_or_default();
    let mut draft = StepDraft::default();
    let rest = take_clauses(&mut draft, words.collect())?;
    let rest = spaced(rest);

    match action {
        "let" => {
            let Some((name, nodes)) = rest.split_once('=') else {
                return Err(expected("a form like `let $old = $leader`"));
            };
            draft.bind = Some(name.trim().trim_start_matches('$').to_owned());
            draft.is = Some(nodes.parse()?);
        }
        "inject" => draft.inject = Some(rest.parse()?),
        "admin" => draft.admin = Some(rest.parse()?),
        "await" => draft.awaited = Some(rest),
        "heal" if rest.is_empty() => return Err(expected("`heal all` or `heal NAME`")),
        "heal" => draft.heal = Some(rest),
        "wait" => draft.wait = Some(rest.trim_start_matches("until ").to_owned()),
        "expect" => draft.expect = Some(rest.parse()?),
        "hold" | "resume" if rest != "the workload" => {
            return Err(expected(&format!("`{action} the workload`")));
        }
        "hold" => draft.workload = Some(Workload::Hold),
        "resume" => draft.workload = Some(Workload::Resume),
        _ if VERBS.contains(&action) => {
            draft.control = Some(format!("{action} {rest}").parse()?);
        }
        _ => {
            let advice = advice_for(action);
            return Err(StepError::Condition(format!(
                "unknown action `{action}`; {advice}"
            )));
        }
    }
    Ok(draft)
}

/// Moves the clauses at the end of `words`, such as `for 2s` or `as crash`, into `draft`, and
/// returns the other words.
fn take_clauses<'a>(
    draft: &mut StepDraft,
    mut words: Vec<&'a str>,
) -> Result<Vec<&'a str>, StepError> {
    // A fault that is triggered by a log line has free text after `on log`.
    let has_log_text = words.windows(2).any(|pair| pair == ["on", "log"]);

    // Take the clauses from right to left. The last word is never a keyword, because a keyword
    // needs a value after it. It may be a name that only looks like one.
    while let Some((_, candidates)) = words.split_last()
        && let Some(start) = candidates.iter().rposition(|word| KEYWORDS.contains(word))
    {
        let keyword = words[start];
        let value = &words[start + 1..];
        if has_log_text && !is_clause_after_log_text(draft, keyword, value) {
            break;
        }

        let clause = match keyword {
            "as" => &mut draft.name,
            "for" => &mut draft.lasts,
            "within" => &mut draft.within,
            _ => &mut draft.or,
        };
        if clause.is_some() {
            return Err(expected(&format!("only one `{keyword}`")));
        }
        *clause = Some(spaced(value));
        words.truncate(start);
    }
    Ok(words)
}

/// Returns true if `keyword` and `value` are a clause, and not part of the text after `on log`,
/// which may contain keywords. Only `for TIME` and then `as NAME` can follow that text. `draft` has
/// the clauses that come later in the line.
fn is_clause_after_log_text(draft: &StepDraft, keyword: &str, value: &[&str]) -> bool {
    let is_time = match value {
        [_] => true,
        [_, unit] => is_election_unit(unit) || matches!(*unit, "ms" | "s" | "m"),
        _ => false,
    };
    match keyword {
        // `for` is the first clause, so everything before it belongs to the text.
        _ if draft.lasts.is_some() => false,
        "as" => draft.name.is_none() && value.len() == 1,
        "for" => is_time && StepTime::parse("for", &spaced(value)).is_ok(),
        _ => false,
    }
}

/// Returns the advice for a line whose first `word` is not an action.
fn advice_for(word: &str) -> String {
    if word == "sleep" {
        "did you mean `wait`?".to_owned()
    } else if ActionSpec::WORDS.contains(&word) {
        format!("did you mean `inject {word}`?")
    } else {
        expected_one_of(word, ACTIONS)
    }
}

fn expected(form: &str) -> StepError {
    StepError::Condition(format!("expected {form}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_round_trip_as_lines_and_as_tables() {
        for line in [
            "let $old = $one except $leader",
            "inject kill $old for 2s as crash",
            "inject pause n1 for 0.5 elections",
            "inject pause that on log waiting for peers or for 5 seconds",
            "inject pause that on log acting as leader for 2s",
            "admin transfer $follower",
            "await crash",
            "heal crash",
            "wait 20ms",
            "wait 0.5 elections",
            "wait leader is not $old",
            "wait ok 3 at $old or 300ms",
            "wait until leader is not $old within 5s",
            "expect no ok at $old within 1s for 2s",
            "hold the workload",
            "gate $a -> $b, $c",
            "gate none",
            "release 2 n1 -> n2",
            "release all",
            "drop $a",
            "campaign $follower",
            "elect $a with $b $c",
            "write 3 at $a",
            "flood 100 at $a",
            "read at n1",
            "read all at $all",
        ] {
            let step: Step = line.parse().unwrap();
            assert_eq!(step.to_string(), line);
            assert_eq!(StepDraft::from(step.clone()).try_into(), Ok(step));
        }
    }

    #[test]
    fn links_need_no_spaces() {
        for verb in ["gate", "release", "release 2", "drop"] {
            let step: Step = format!("{verb} $a->n2,n3").parse().unwrap();
            assert_eq!(step.to_string(), format!("{verb} $a -> n2, n3"));
        }
    }

    #[test]
    fn errors_point_at_the_word() {
        let errors = [
            "",
            "kill n1",
            "sleep 2s",
            "injcet kill n1",
            "let $old",
            "heal",
            "hold on",
            "heal all for 2s",
            "inject kill n1 for 2",
            "inject kill n1 for good",
            "inject kill n1 for 1s for 2s",
            "wait leadre",
            "wait ok many",
            "wait 2h",
            "wait 1.25 elections",
            "wait leader or soon",
            "wait leader within 1s or 2s",
            "gate",
            "gate leader",
            "release 0 n1",
            "elect n1 with",
            "write many at n1",
            "read n1",
        ]
        .map(|line| line.parse::<Step>().unwrap_err());
        insta::assert_snapshot!(errors.join("\n"));
    }
}
