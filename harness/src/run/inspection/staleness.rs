//! Tells a stale read from a wrong client: a stale read returns its result if it is repeated.

use super::requests::pinned;
use super::result::InspectionResult;
use super::session::Session;
use super::subject::Subject;
use crate::run::error::RunError;
use crate::target::RequestContext;
use ordeal_nemesis::Node;
use ordeal_workloads::Request;
use serde_json::Value;
use std::time::Duration;
use tokio::time::Instant;

/// The name of the test.
pub(super) const READS: &str = "reads";
/// The line of `target.toml` that permits stale reads.
const LOCAL_READS: &str = "guarantees.reads = \"local\"";
/// The time after which a read that is still stale gets the help of one more write.
const NUDGE_AFTER: Duration = Duration::from_millis(500);

/// A read that missed an acknowledged write, which a later read returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StaleRead {
    pub(super) missed_at: Node,
    /// The node at which a read returned the write.
    pub(super) seen_at: Node,
    /// The node that led, if that is known.
    pub(super) leader: Option<Node>,
    /// The time from the first read to the one that returned the write.
    pub(super) delay: Duration,
}

impl StaleRead {
    /// Returns the result of the test, for a target that permits stale reads if `is_declared`.
    pub(super) fn result(&self, is_declared: bool) -> InspectionResult {
        let StaleRead {
            missed_at, seen_at, ..
        } = *self;
        let observed = if seen_at == missed_at {
            let ms = self.delay.as_millis().max(1);
            format!("{missed_at} missed an acknowledged write, and returned it {ms} ms later")
        } else {
            format!("{missed_at} missed an acknowledged write that {seen_at} returned")
        };
        if is_declared {
            return InspectionResult::passed(READS, format!("{observed}, as the target permits"));
        }

        let cause = match self.leader {
            Some(leader) if leader == missed_at => {
                "the leader acknowledges a write before it has applied it"
            }
            None if seen_at == missed_at => {
                "a node serves reads from its local copy, or acknowledges a write before it has \
                 applied it"
            }
            _ => "a follower serves reads from its local copy",
        };
        InspectionResult::weaker(READS, observed, LOCAL_READS).with_advice(format!(
            "The client is right: {cause}. A run reports that as a violation. If the system does \
             not promise fresh reads, set `{LOCAL_READS}`."
        ))
    }
}

/// Sends `read` to each of `nodes` in turn, until a result satisfies `shows_write`. Returns that
/// node, or `None` if the write does not arrive in time.
///
/// # Errors
/// If a client cannot be created.
pub(super) async fn repeat_read(
    subject: &Subject<'_>,
    nodes: &[Node],
    (read, context): (&Request, RequestContext),
    shows_write: impl Fn(&Value) -> bool,
) -> Result<Option<Node>, RunError> {
    let start = Instant::now();
    let limit = subject.times().serve.max(subject.times().settle);
    let mut has_nudged = false;

    loop {
        for &node in nodes {
            let mut session = Session::open(subject, node).await?;
            let outcome = session.send(read, pinned(context)).await.outcome;
            if outcome.ok().is_some_and(&shows_write) {
                return Ok(Some(node));
            }
        }

        // In some systems, followers learn only from the next write that this one is committed.
        if !has_nudged && start.elapsed() >= NUDGE_AFTER {
            has_nudged = true;
            let leader = subject
                .leader()
                .filter(|node| subject.serving_nodes().contains(node));
            let mut session = Session::open(subject, leader.unwrap_or(Node(1))).await?;
            // The reads show whether it helped.
            let _ = session.write(false).await;
        }
        if !subject.may_retry(start, limit).await {
            return Ok(None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::result::Grade;
    use super::*;

    #[test]
    fn cause_depends_on_where_the_write_was_missed() {
        let stale = |missed_at, seen_at, leader: Option<u16>| StaleRead {
            missed_at: Node(missed_at),
            seen_at: Node(seen_at),
            leader: leader.map(Node),
            delay: Duration::from_millis(40),
        };
        let cases = [
            stale(1, 1, Some(1)),
            stale(2, 2, Some(1)),
            stale(2, 1, None),
            stale(2, 2, None),
        ];
        let texts = cases.map(|stale| {
            assert_eq!(stale.result(true).grade, Grade::Passed);
            let result = stale.result(false);
            assert!(matches!(result.grade, Grade::Weaker { .. }));
            format!("{}\n  {}", result.detail, result.advice.unwrap())
        });
        insta::assert_snapshot!(texts.join("\n"));
    }
}
