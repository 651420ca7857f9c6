//! Checks that offsets and messages correspond one to one, and that polls return only messages of
//! committed sends.

use super::analysis::{Analysis, Report};
use super::facts::LogViolation;
use super::history::Id;
use crate::indirect::SortIndirectly;

pub(super) fn check(analysis: &Analysis<'_>, report: &mut Report<'_>) {
    for (key, log) in (0..).zip(&analysis.logs) {
        check_offsets(analysis, report, key, log);
    }
    check_senders(analysis, report);
}

/// Reports each offset with several messages, and each message with several offsets.
fn check_offsets(analysis: &Analysis<'_>, report: &mut Report<'_>, key: Id, log: &[Id]) {
    // The operation that began later comes first, since its result shows the anomaly.
    let ordered = |mut records: [Id; 2]| {
        records.sort_indirectly(|record| std::cmp::Reverse(analysis.witness(*record)));
        (records, records.map(|record| analysis.witness(record)))
    };
    for records in log.chunk_by(|one, next| analysis.offset(*one) == analysis.offset(*next)) {
        if let [one, other, ..] = *records {
            let (records, witnesses) = ordered([one, other]);
            let [first, second] = records.map(|record| analysis.entry(record));
            report.push(
                key,
                &witnesses,
                LogViolation::InconsistentOffsets { first, second },
            );
        }
    }
    for &record in log {
        let message = analysis.history.record(record).message;
        if let Some(first) = analysis
            .fate(message)
            .record
            .filter(|first| *first != record)
        {
            let (records, witnesses) = ordered([first, record]);
            let violation = LogViolation::Duplicate {
                message: analysis.history.message(message).value.clone(),
                offsets: records.map(|record| analysis.offset(record)),
            };
            report.push(key, &witnesses, violation);
        }
    }
}

/// Reports each polled message that was never sent, whose send failed, or that its sender polled.
fn check_senders(analysis: &Analysis<'_>, report: &mut Report<'_>) {
    let history = analysis.history;
    for (id, message) in (0..).zip(&history.messages) {
        let (fate, entry) = (analysis.fate(id), || analysis.message_entry(id));
        match (message.sender, fate.reader, fate.record) {
            (None, _, Some(record)) => {
                let violation = LogViolation::Unexpected { entry: entry() };
                report.push(message.key, &[analysis.witness(record)], violation);
            }
            (Some(sender), Some(reader), _) if history.operation(sender).has_failed() => {
                let violation = LogViolation::Aborted { entry: entry() };
                report.push(message.key, &[reader, sender], violation);
            }
            _ => {}
        }
    }
    let senders = history
        .all()
        .filter(|(_, one)| !history.sent_by(one).is_empty());
    for (id, operation) in senders {
        for &record in history.polled_by(operation) {
            let message = history.message(history.record(record).message);
            if message.sender == Some(id) {
                let entry = analysis.entry(record);
                report.push(message.key, &[id], LogViolation::Precommitted { entry });
            }
        }
    }
}
