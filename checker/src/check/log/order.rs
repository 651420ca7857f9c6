//! Checks that each client polls a log in order and without gaps, and that its sends land in order.
//!
//! A gap in the offsets is a skip only if some operation reported a message in it.

use std::ops::Range;

use rustc_hash::FxHashMap;

use super::analysis::{Analysis, Report};
use super::facts::LogViolation;
use super::history::{Action, Id, Operation, Start};
use crate::history::Process;

/// The last record of each key that a client polled or sent, and the operation that did so.
type Positions = FxHashMap<Id, (Id, Id)>;

#[derive(Default)]
struct ClientState {
    polled: Positions,
    sent: Positions,
    /// True if the system chooses the client's keys, and may move them during an operation.
    is_subscribed: bool,
}

struct OrderCheck<'a, 'r> {
    analysis: &'a Analysis<'a>,
    report: &'a mut Report<'r>,
    /// The logs without the messages that final reads lack, which are reported as lost.
    logs: Vec<Vec<Id>>,
}

pub(super) fn check(analysis: &Analysis<'_>, report: &mut Report<'_>) {
    let history = analysis.history;
    let is_kept = |id: &Id| {
        analysis
            .proof_of_loss(history.record(*id).message)
            .is_none()
    };
    let logs = analysis.logs.iter();
    let logs = logs.map(|log| log.iter().copied().filter(is_kept).collect());
    let mut check = OrderCheck {
        analysis,
        report,
        logs: logs.collect(),
    };
    let mut clients: FxHashMap<Process, ClientState> = FxHashMap::default();
    for (id, operation) in history.all() {
        let client = clients.entry(operation.process).or_default();
        match &operation.action {
            Action::Assign { keys } if !operation.has_failed() => {
                client.is_subscribed = operation.f == "subscribe";
                // As in Jepsen, this also applies to the order of sends.
                for positions in [&mut client.polled, &mut client.sent] {
                    let all = std::mem::take(positions).into_iter();
                    positions.extend(all.filter(|(key, _)| keys.binary_search(key).is_ok()));
                }
            }
            Action::Transfer { .. } => {
                check.polls(id, operation, client);
                check.sends(id, operation, &mut client.sent);
            }
            _ => {}
        }
    }
}

impl OrderCheck<'_, '_> {
    fn polls(&mut self, id: Id, operation: &Operation, client: &mut ClientState) {
        let history = self.analysis.history;
        let mut reached = Positions::default();
        // A poll without a result may have moved its consumer by any distance.
        if operation.lacks_result {
            client.polled.clear();
        }
        for batch in history.batches_of(operation) {
            let (key, records) = (batch.key, history.records_of(batch));
            let (Some(&first), Some(&last)) = (records.first(), records.last()) else {
                continue;
            };
            let mut previous = reached.insert(key, (last, id));
            previous.take_if(|_| operation.lacks_result);
            match batch.start {
                Start::Offset(start) => self.start(key, id, start, first),
                Start::Complete => self.start(key, id, i64::MIN, first),
                Start::Position if history.has_subscriptions => {}
                Start::Position => previous = previous.or(client.polled.get(&key).copied()),
            }
            for &record in records {
                if let Some(previous) = previous.replace((record, id)) {
                    self.step(key, previous, (record, id), client.is_subscribed);
                }
            }
        }
        // A transaction that does not commit leaves its consumer at the old position.
        if operation.is_ok() && operation.has_steps() && !operation.lacks_result {
            client.polled.extend(reached);
        }
    }

    /// Returns the first record of `key` whose offset is in `offsets`.
    fn first_in(&self, key: Id, offsets: Range<i64>) -> Option<Id> {
        if offsets.is_empty() {
            return None;
        }
        let log = &self.logs[key as usize];
        let at = log.partition_point(|record| self.analysis.offset(*record) < offsets.start);
        let record = log.get(at).copied();
        record.filter(|record| self.analysis.offset(*record) < offsets.end)
    }

    /// Checks that `first` is the first record at or after the offset `start`.
    fn start(&mut self, key: Id, poll: Id, start: i64, first: Id) {
        let analysis = self.analysis;
        let skipped = self.first_in(key, start..analysis.offset(first));
        if skipped.is_none() && analysis.offset(first) >= start {
            return;
        }
        let witness = skipped.map(|record| analysis.witness(record));
        let violation = LogViolation::WrongStart {
            start: (start > i64::MIN).then_some(start),
            first: analysis.entry(first),
            skipped: skipped.map(|record| analysis.entry(record)),
        };
        let operations = Vec::from_iter([poll].into_iter().chain(witness));
        self.report.push(key, &operations, violation);
    }

    /// Checks that `next` directly follows `previous`. Each is a record and the poll that has it.
    fn step(&mut self, key: Id, previous: (Id, Id), next: (Id, Id), is_subscribed: bool) {
        let analysis = self.analysis;
        let (from, to) = (analysis.offset(previous.0), analysis.offset(next.0));
        let skipped = self.first_in(key, from.saturating_add(1)..to);
        if skipped.is_none() && from < to {
            return;
        }
        if is_subscribed {
            // Only the operation's rebalance log could decide this, and events do not have it.
            self.report.summary.possibly_rebalanced += 1;
            return;
        }
        let is_internal = previous.1 == next.1;
        let mut operations = vec![next.1];
        operations.extend((!is_internal).then_some(previous.1));
        operations.extend(skipped.map(|record| analysis.witness(record)));
        let (previous, next) = (analysis.entry(previous.0), analysis.entry(next.0));
        let violation = match skipped {
            Some(skipped) => LogViolation::Skip {
                previous,
                next,
                skipped: analysis.entry(skipped),
                is_internal,
            },
            None => LogViolation::NonmonotonicPoll {
                previous,
                next,
                is_internal,
            },
        };
        self.report.push(key, &operations, violation);
    }

    fn sends(&mut self, id: Id, operation: &Operation, positions: &mut Positions) {
        let (analysis, history) = (self.analysis, self.analysis.history);
        let sent = history.sent_by(operation).iter();
        for &message in sent.filter(|message| analysis.fate(**message).is_committed) {
            let key = history.message(message).key;
            if let Some(record) = analysis.placement(message)
                && let Some((previous, sender)) = positions.insert(key, (record, id))
                && analysis.offset(record) <= analysis.offset(previous)
            {
                let is_internal = sender == id;
                let violation = LogViolation::NonmonotonicSend {
                    previous: analysis.entry(previous),
                    next: analysis.entry(record),
                    is_internal,
                };
                let operations = &[id, sender][..if is_internal { 1 } else { 2 }];
                self.report.push(key, operations, violation);
            }
        }
    }
}
