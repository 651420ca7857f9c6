//! A client through which the tests send requests. Unlike a run's, they are not recorded.

use super::requests::{context_of, invoke_within};
use super::subject::Subject;
use crate::run::error::RunError;
use crate::target::{Client, Reply, RequestContext};
use ordeal_checker::history::Outcome;
use ordeal_nemesis::Node;
use ordeal_workloads::Request;
use std::time::Duration;

/// A client of one node.
pub(super) struct Session<'a> {
    subject: &'a Subject<'a>,
    client: Box<dyn Client>,
    /// The timeout that the client was given.
    timeout: Duration,
}

impl<'a> Session<'a> {
    /// Creates a client for `node`.
    ///
    /// # Errors
    /// If it cannot be created, or an earlier client has violated the protocol.
    pub(super) async fn open(subject: &'a Subject<'a>, node: Node) -> Result<Self, RunError> {
        let target = &subject.setting.parts.target;
        let timeout = subject.timeout();
        let client = target.connect(subject.address(node), timeout).await?;
        Ok(Session {
            subject,
            client,
            timeout,
        })
    }

    pub(super) async fn send(&mut self, request: &Request, context: RequestContext) -> Reply {
        self.client.set_context(context);
        invoke_within(&mut *self.client, request, self.timeout).await
    }

    /// Sends a write that changes nothing that other tests read. Returns the client's error if it
    /// is not acknowledged. If `is_pinned`, a built-in client does not send it to the leader.
    pub(super) async fn write(&mut self, is_pinned: bool) -> Result<(), String> {
        let workload = &*self.subject.workload;
        let [write, _] = workload.probes(self.subject.next_number());
        let context = RequestContext {
            is_pinned,
            ..context_of(workload, &write)
        };
        match self.send(&write, context).await.outcome {
            Outcome::Ok(_) => Ok(()),
            Outcome::Fail(error) | Outcome::Info(error) => Err(error.0),
        }
    }

    /// Returns the node that answered the last request, if the client names it.
    pub(super) fn responder(&self) -> Option<Node> {
        let ip = self.client.answered_by()?;
        let mut nodes = self.subject.nodes().into_iter();
        nodes.find(|node| self.subject.address(*node).ip() == ip)
    }
}
