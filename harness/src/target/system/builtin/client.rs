//! Performs the operations on registers, and turns each response into an outcome.
//!
//! Only a rule makes a response `ok` or `fail`. Any other response is `info`, because an error such
//! as "not the leader" may also come after the write was proposed.

use super::super::response::ForeignValues;
use super::operation::{Operation, fits};
use super::response::{Response, text_of};
use super::routing::Observation;
use super::service::{Arguments, Service};
use super::table::Purpose;
use super::wire::{Connection, NoResponse};
use crate::target::{BoxFuture, Client, Reply, RequestContext};
use ordeal_workloads::{Request, large_value};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The error code of an operation that the client has no template for, and did not send.
pub(crate) const NO_TEMPLATE: &str = "NO_TEMPLATE";
/// The error code of a response that no rule matches.
pub(crate) const UNMATCHED: &str = "UNMATCHED";
/// The number of characters that are kept of a value that no client wrote.
const FOREIGN_CHARS_MAX: usize = 80;

/// The built-in client of one logical process.
pub(crate) struct BuiltInClient {
    service: Arc<Service>,
    /// The zero-based index of the client's own node.
    own: usize,
    timeout: Duration,
    connections: BTreeMap<usize, Connection>,
    context: RequestContext,
    /// The node to which the most recent request went.
    last_node: usize,
}

/// One operation in progress.
struct Attempt {
    arguments: Arguments,
    /// The time at which the client gives up. It is shortly before the worker would, so that the
    /// client can still say whether anything was sent.
    end: Instant,
}

/// The content of a register.
struct Content {
    /// An integer, null for an absent key, or the text of a damaged value.
    value: Value,
    version: Option<String>,
}

impl BuiltInClient {
    /// Returns a client of the node at `address`, whose operations take at most `timeout`.
    pub(crate) fn new(service: Arc<Service>, address: SocketAddr, timeout: Duration) -> Self {
        let own = service.index_of(address);
        BuiltInClient {
            service,
            own,
            timeout,
            connections: BTreeMap::new(),
            context: RequestContext::default(),
            last_node: own,
        }
    }

    /// Performs `request`. `Err` is a `fail` or `info` reply.
    async fn perform(&mut self, request: &Request) -> Result<Reply, Reply> {
        let (Some(key), false) = (request.key, self.context.is_custom) else {
            return Err(no_template(request.f));
        };
        let stored = if self.service.settings.has_large_values {
            request.stored()
        } else {
            request.value.clone()
        };
        let mut attempt = Attempt {
            arguments: Arguments {
                process: Some(self.context.process),
                key: key.0.to_string(),
                ..Arguments::default()
            },
            end: Instant::now() + self.timeout * 19 / 20,
        };

        match request.f {
            "read" => {
                let mut value = self.read(&attempt).await?.value;
                let mut foreign = ForeignValues::default();
                if !value.is_null() {
                    foreign.replace([&mut value]);
                }
                Ok(foreign.annotate(Reply::ok(value)))
            }
            "write" => {
                attempt.arguments.value = text_of(&stored);
                self.change(Purpose::Write, &attempt).await?;
                Ok(Reply::ok(Value::Null))
            }
            "delete" => {
                self.change(Purpose::Delete, &attempt).await?;
                Ok(Reply::ok(Value::Null))
            }
            "cas" => {
                if !stored[0].is_null() {
                    attempt.arguments.old = text_of(&stored[0]);
                }
                attempt.arguments.value = text_of(&stored[1]);
                self.cas(&request.value[0], attempt).await.map(Reply::ok)
            }
            other => Err(no_template(other)),
        }
    }

    async fn read(&mut self, attempt: &Attempt) -> Result<Content, Reply> {
        let service = self.service.clone();
        let read = &service.requests().read;
        let result = self.send(true, read, attempt).await;

        let content = result.as_ref().ok().and_then(|response| {
            let is_refused = fits(service.requests().fail.as_ref(), response);
            content(read, response, service.settings.has_large_values).filter(|_| !is_refused)
        });
        let observation = match content {
            Some(_) => Observation::AnsweredRead,
            None => Observation::MissedRead,
        };
        service.routing.lock().observe(self.last_node, observation);

        let is_read = true;
        content.ok_or_else(|| {
            self.inconclusive(Purpose::Read, result)
                .harmless_if(is_read)
        })
    }

    /// Sends a request that changes a register. Returns false if its condition did not hold.
    async fn change(&mut self, purpose: Purpose, attempt: &Attempt) -> Result<bool, Reply> {
        let service = self.service.clone();
        let operation = service.requests().get(purpose);
        let operation = operation.ok_or_else(|| no_template(purpose.key()))?;
        let result = self.send(false, operation, attempt).await;

        let table = service.api.transport.key();
        let outcome = match &result {
            Ok(response) if fits(operation.fail.as_ref(), response) => {
                let rule = format!("{table}.{}.fail", purpose.key());
                Err(Reply::fail(&rule, response.to_string()))
            }
            Ok(response) if fits(service.requests().fail.as_ref(), response) => {
                Err(Reply::fail(&format!("{table}.fail"), response.to_string()))
            }
            Ok(response) if fits(operation.mismatch.as_ref(), response) => Ok(false),
            Ok(response) if fits(operation.ok.as_ref(), response) => Ok(true),
            _ => Err(self.inconclusive(purpose, result.clone())),
        };
        service.observe_write(self.last_node, &result, outcome.is_ok());
        outcome
    }

    /// Writes the value of `attempt` if the register holds `expected`, which may be null.
    async fn cas(&mut self, expected: &Value, mut attempt: Attempt) -> Result<bool, Reply> {
        let requests = self.service.requests();
        let is_by_version = requests.cas.as_ref().is_some_and(|cas| cas.uses("version"));
        if expected.is_null() && (requests.create.is_some() || !is_by_version) {
            return self.change(Purpose::Create, &attempt).await;
        }
        if !is_by_version {
            return self.change(Purpose::Cas, &attempt).await;
        }

        let content = self.read(&attempt).await?;
        if content.value != *expected {
            // A read may be stale, so this is not the system's own word that the condition failed.
            return Err(Reply::declined("the read found another value"));
        }
        attempt.arguments.version = match content.version {
            Some(version) => version,
            None if expected.is_null() => "0".to_owned(),
            None => return Err(Reply::fail("NO_VERSION", "`read.version` found no version")),
        };

        // Another version does not prove another value, so a mismatch only shows that nothing
        // changed.
        if self.change(Purpose::Cas, &attempt).await? {
            Ok(true)
        } else {
            Err(Reply::declined("the version has changed"))
        }
    }

    async fn send(
        &mut self,
        is_read: bool,
        operation: &Operation,
        attempt: &Attempt,
    ) -> Result<Response, NoResponse> {
        let service = &self.service;
        let node = if self.context.is_pinned {
            self.own
        } else {
            service.recipient(self.own, is_read)
        };
        self.last_node = node;

        let connection = self.connections.entry(node);
        let connection = connection.or_insert_with(|| service.connect(node));
        let left = attempt.end.saturating_duration_since(Instant::now());
        let sent = service.send((node, connection), operation, &attempt.arguments, left);
        sent.await.map_err(|error| match error {
            NoResponse::Timeout(_) => NoResponse::Timeout(self.timeout),
            other => other,
        })
    }

    /// Returns the reply for a request that has no response, or one that no rule matches.
    fn inconclusive(&self, purpose: Purpose, result: Result<Response, NoResponse>) -> Reply {
        match result {
            Err(error @ NoResponse::NotSent(_)) => Reply::fail(error.code(), error.to_string()),
            Err(error) => Reply::info(error.code(), error.to_string()),
            Ok(response) => {
                let table = self.service.api.transport.key();
                let reason = format!("no rule of {table}.{} matches {response}", purpose.key());
                Reply::info(UNMATCHED, reason)
            }
        }
    }
}

/// Returns what `response` says about the register, if the rules of `read` recognize it.
fn content(read: &Operation, response: &Response, has_large_values: bool) -> Option<Content> {
    let version = read.version.as_ref().and_then(|at| at.select(response));
    if fits(read.absent.as_ref(), response) {
        let value = Value::Null;
        return Some(Content { value, version });
    }
    if !fits(read.ok.as_ref(), response) {
        return None;
    }

    let text = read.stored_text(response)?;
    let value = match text.parse().ok().or_else(|| large_value::decode(&text)) {
        Some(number) => number.into(),
        None if has_large_values && begins_like_large_value(&text) => {
            String::from_iter(text.chars().take(FOREIGN_CHARS_MAX)).into()
        }
        // Some servers put an error message or the leader's address where the value belongs.
        None => return None,
    };
    Some(Content { value, version })
}

/// Returns true if `text` starts with digits and a colon, as a damaged large value usually does.
fn begins_like_large_value(text: &str) -> bool {
    let number = text.split_once(':').map(|(number, _)| number);
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}

fn no_template(name: &str) -> Reply {
    Reply::fail(NO_TEMPLATE, format!("the client has no `{name}` request"))
}

impl Client for BuiltInClient {
    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Reply> {
        Box::pin(async move { self.perform(request).await.unwrap_or_else(|reply| reply) })
    }

    fn set_context(&mut self, context: RequestContext) {
        self.context = context;
    }

    fn answered_by(&self) -> Option<IpAddr> {
        Some(self.service.settings.addresses[self.last_node].ip())
    }
}
