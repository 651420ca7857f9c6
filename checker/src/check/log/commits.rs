//! Checks the committed offset of each key, which is a linearizable register that keeps the highest
//! offset written to it.
//!
//! A read must return an offset that some client had committed. It takes effect after its own
//! invocation and after that of the commit, so it must not be lower than any offset that was
//! acknowledged or read before either.

use std::collections::BTreeMap;

use super::analysis::{Analysis, Report};
use super::facts::LogViolation;
use super::history::{Action, Id};
use crate::anomaly::Scope;
use crate::indirect::SortIndirectly;

/// The operations on the committed offset of one key.
#[derive(Default)]
struct KeyCommits {
    /// For each offset, the earliest start of a commit that did not fail.
    attempts: BTreeMap<i64, u64>,
    acknowledged: Vec<(Id, i64)>,
    reads: Vec<(Id, Option<i64>)>,
}

pub(super) fn check(analysis: &Analysis<'_>, report: &mut Report<'_>) {
    let mut keys: BTreeMap<Id, KeyCommits> = BTreeMap::new();
    for (id, operation) in analysis.history.all() {
        match operation.action {
            Action::Commit { key, offset } if !operation.has_failed() => {
                let (commits, start) = (keys.entry(key).or_default(), analysis.start(id));
                let earliest = commits.attempts.entry(offset).or_insert(start);
                *earliest = start.min(*earliest);
                commits
                    .acknowledged
                    .extend(operation.is_ok().then_some((id, offset)));
            }
            Action::Committed { key, offset } if operation.is_ok() => {
                keys.entry(key).or_default().reads.push((id, offset));
            }
            _ => {}
        }
    }
    for (key, commits) in keys {
        report.summary.commits += commits.acknowledged.len() as u64;
        let has_loss = commits.find_lost(analysis, report, key);
        commits.check_reads(analysis, report, key, has_loss);
    }
}

impl KeyCommits {
    /// Reports the acknowledged commits that no final read reflects. Returns true if there are any.
    fn find_lost(&self, analysis: &Analysis<'_>, report: &mut Report<'_>, key: Id) -> bool {
        let reads = self.reads.iter();
        let finals = reads.filter(|(id, _)| analysis.history.operation(*id).is_final);
        let highest = finals.clone().filter_map(|(_, offset)| *offset).max();
        let last = finals.max_by_key(|(id, _)| analysis.start(*id));
        let mut has_loss = false;
        for &(commit, offset) in &self.acknowledged {
            match last {
                _ if Some(offset) <= highest => {}
                Some(&(id, read)) if analysis.end(commit) < analysis.start(id) => {
                    has_loss = true;
                    report.push(
                        key,
                        &[commit, id],
                        LogViolation::LostCommit { offset, read },
                    );
                }
                _ if report.summary.scope == Scope::Durability => report.summary.unverified += 1,
                _ => {}
            }
        }
        has_loss
    }

    /// Reports stale and unexpected reads. If `has_loss`, stale final reads are already reported.
    fn check_reads(
        &self,
        analysis: &Analysis<'_>,
        report: &mut Report<'_>,
        key: Id,
        has_loss: bool,
    ) {
        let is_expected = |id: Id, offset: &i64| {
            let start = self.attempts.get(offset);
            start.is_some_and(|start| *start <= analysis.end(id))
        };
        // The operations that raise the lower bound of the offset, in the order of completion.
        let read = self
            .reads
            .iter()
            .filter_map(|(id, read)| Some((*id, (*read)?)));
        let mut bounds = Vec::from_iter(read.filter(|(id, offset)| is_expected(*id, offset)));
        bounds.extend(&self.acknowledged);
        bounds.sort_indirectly(|(id, _)| analysis.end(*id));
        bounds.dedup_by(|next, kept| next.1 <= kept.1);
        for &(id, read) in &self.reads {
            if let Some(read) = read.filter(|read| !is_expected(id, read)) {
                report.push(key, &[id], LogViolation::UnexpectedCommit { read });
                continue;
            }
            let committed = read.map_or(0, |read| self.attempts[&read]);
            let start = analysis.start(id).max(committed);
            let earlier = bounds.partition_point(|(id, _)| analysis.end(*id) < start);
            if let Some(&(bound, offset)) = bounds[..earlier].last()
                && read < Some(offset)
                && !(has_loss && analysis.history.operation(id).is_final)
            {
                report.push(
                    key,
                    &[id, bound],
                    LogViolation::StaleCommit { offset, read },
                );
            }
        }
    }
}
