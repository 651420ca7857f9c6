//! A serial model of transactions for exhaustive search, and a parser for their diagrams.

use std::collections::BTreeMap;

use ordeal_checker::history::{History, HistoryBuilder, Outcome, Process, Time};
use ordeal_checker::model::Model;
use ordeal_checker::transaction::{Elements, Kind, Name, Step};

use super::exhaustive;
use super::levels::{apply, contents};
use super::starts::starts;

/// A history of transactions.
pub(crate) type Transactions = History<Vec<Step>, Vec<Step>>;

/// A model of lists or registers, with this initial state.
struct Serial(BTreeMap<Name, Vec<i64>>);

impl Model for Serial {
    type Op = Vec<Step>;
    type Ret = Vec<Step>;
    type State = BTreeMap<Name, Vec<i64>>;
    type Key = ();

    fn init(&self) -> Self::State {
        self.0.clone()
    }

    fn step(
        &self,
        state: &Self::State,
        op: &Vec<Step>,
        ret: Option<&Vec<Step>>,
    ) -> Option<Self::State> {
        let mut state = state.clone();
        for step in ret.unwrap_or(op) {
            apply(&mut state, step);
            if let Step::Read(name, Some(seen)) = step
                && !seen.iter().eq(contents(&state, name))
            {
                return None;
            }
        }
        Some(state)
    }

    fn key(&self, _: &Vec<Step>) {}
}

/// Returns true if an exhaustive search finds a serial order that respects real time, from any
/// plausible initial state.
pub(crate) fn is_strictly_serializable(kind: Kind, history: &Transactions) -> bool {
    let mut starts = starts(kind, history.operations()).into_iter();
    starts.any(|start| exhaustive(&Serial(start), history))
}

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

/// Copies `history` into `builder`. Adds `processes` to each process number, and maps each time `t`
/// to `start + nanoseconds * t`.
pub(crate) fn copy_shifted(
    builder: &mut HistoryBuilder<Vec<Step>, Vec<Step>>,
    history: &Transactions,
    (processes, start, nanoseconds): (u64, u64, u64),
) {
    for transaction in history.operations() {
        let process = Process(processes + transaction.process().0);
        let at = |time: Time| Time(start + nanoseconds * time.0);
        let op = transaction.op().clone();
        builder
            .invoke(process, at(transaction.invoked()), op)
            .unwrap();
        if let Some(completed) = transaction.completed() {
            let outcome: Outcome<Vec<Step>> = transaction.outcome().clone();
            builder.complete(process, at(completed), outcome).unwrap();
        }
    }
}
