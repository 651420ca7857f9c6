//! Histories of transactions, and a parser for their diagrams.

use ordeal_checker::history::History;
use ordeal_checker::transaction::{Elements, Name, Step};

/// A history of transactions.
pub(crate) type Transactions = History<Vec<Step>, Vec<Step>>;

/// Returns `steps` as they appear in an invocation, without the results of reads.
pub(crate) fn invocation_of(steps: &[Step]) -> Vec<Step> {
    let steps = steps.iter().map(|step| match step {
        Step::Read(name, _) => Step::Read(name.clone(), None),
        other => other.clone(),
    });
    steps.collect()
}

/// Parses the steps of a transaction in a diagram, and returns its invocation and its completion.
/// `x+1` is an append, `x=1` is a write, and `x→[1,2]` and `x→nil` are reads.
pub(crate) fn steps(text: &str, _: u64) -> (Vec<Step>, Vec<Step>) {
    let number = |token: &str| -> i64 {
        token
            .parse()
            .unwrap_or_else(|_| panic!("invalid value: {token}"))
    };
    let name = |token: &str| Name::Word(token.into());
    let seen = |token: &str| -> Elements {
        let list = token.trim_matches(['[', ']']);
        let values = list.split(',').filter(|value| !["", "nil"].contains(value));
        values.map(number).collect()
    };
    let step = |token: &str| match (
        token.split_once('→'),
        token.split_once('+'),
        token.split_once('='),
    ) {
        (Some((of, read)), _, _) => Step::Read(name(of), Some(seen(read))),
        (_, Some((to, value)), _) => Step::Append(name(to), number(value)),
        (_, _, Some((to, value))) => Step::Write(name(to), number(value)),
        _ => panic!("invalid step: {token}"),
    };
    let steps: Vec<Step> = text.split(' ').map(step).collect();
    (invocation_of(&steps), steps)
}
