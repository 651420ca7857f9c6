//! Finds committed messages that readers should have received and did not.
//!
//! A run ends with complete reads of each log, which decide whether a message survived. Jepsen's
//! consumers instead poll until they reach the end, so every message must appear in some poll.

use rustc_hash::{FxHashMap, FxHashSet};

use super::analysis::{Analysis, Report};
use super::facts::LogViolation;
use super::history::{Id, Start};
use crate::anomaly::Scope;
use crate::indirect::SortIndirectly;

/// Reports lost and unseen messages, and counts those that no read could have shown to be lost.
pub(super) fn find_lost(analysis: &Analysis<'_>, report: &mut Report<'_>) {
    let history = analysis.history;
    // For each key, the last record that a poll returned, and that poll.
    let furthest = Vec::from_iter(analysis.logs.iter().map(|log| {
        log.iter().rev().find_map(|record| {
            let fate = analysis.fate(history.record(*record).message);
            Some((*record, fate.reader?)).filter(|_| fate.record == Some(*record))
        })
    }));
    let blind = || history.all().filter(|(_, one)| one.lacks_result);
    report.summary.polls_without_result = blind().count() as u64;
    let last_blind_poll = blind().map(|(poll, _)| analysis.end(poll)).max();
    for (sender, operation) in history.all() {
        // A message without an offset is before the operation's next message to the same key.
        let mut bounds = FxHashMap::default();
        for &message in history.sent_by(operation).iter().rev() {
            let (fate, key) = (analysis.fate(message), history.message(message).key);
            bounds.extend(analysis.placement(message).map(|record| (key, record)));
            let entry = || analysis.message_entry(message);
            if let Some(read) = analysis.proof_of_loss(message) {
                report.push(key, &[sender, read], LogViolation::Lost { entry: entry() });
                continue;
            }
            if !fate.is_committed || fate.is_in_final_read {
                continue;
            }
            if !operation.has_steps() {
                let needs_final_read = report.summary.scope == Scope::Durability;
                report.summary.unverified += u64::from(needs_final_read || fate.reader.is_none());
                continue;
            }
            if fate.reader.is_some() {
                continue;
            }
            // A poll without a result may have returned any message that was sent before it ended.
            if last_blind_poll.is_some_and(|end| analysis.start(sender) <= end) {
                report.summary.unverified += 1;
                continue;
            }
            let is_before = |(later, _): &(Id, Id)| {
                let record = bounds.get(&key);
                record.is_some_and(|record| analysis.offset(*record) <= analysis.offset(*later))
            };
            if let Some((later, reader)) = furthest[key as usize].filter(is_before) {
                let (entry, later) = (entry(), analysis.entry(later));
                report.push(
                    key,
                    &[sender, reader],
                    LogViolation::Bypassed { entry, later },
                );
            } else if operation.is_ok() {
                report.push(key, &[sender], LogViolation::Unseen { entry: entry() });
            }
        }
    }
}

/// Reports each complete read that lacks a message which was known before the read began, and which
/// is not lost.
pub(super) fn find_stale(analysis: &Analysis<'_>, report: &mut Report<'_>) {
    let history = analysis.history;
    // For each key, its messages with their proofs, earliest first.
    let mut known: Vec<Vec<(Id, Id)>> = vec![Vec::new(); history.keys.len()];
    for (id, message) in (0..).zip(&history.messages) {
        let fate = analysis.fate(id);
        let is_kept = fate.is_committed && analysis.proof_of_loss(id).is_none();
        known[message.key as usize].extend(fate.proof.filter(|_| is_kept).map(|by| (id, by)));
    }
    for messages in &mut known {
        messages.sort_indirectly(|(_, proof)| analysis.end(*proof));
    }
    for (read, operation) in history.all() {
        let batches = history.batches_of(operation).iter();
        for batch in batches.filter(|batch| batch.start == Start::Complete) {
            let records = history.records_of(batch).iter();
            let present: FxHashSet<Id> = records.map(|id| history.record(*id).message).collect();
            let mut messages = known[batch.key as usize].iter();
            let missing = messages.find(|(message, _)| !present.contains(message));
            if let Some(&(message, proof)) = missing
                && analysis.end(proof) < analysis.start(read)
            {
                let entry = analysis.message_entry(message);
                report.push(batch.key, &[read, proof], LogViolation::StaleLog { entry });
            }
        }
    }
}
