//! Sends one request over any of the protocols, and returns its response in their common form.
//!
//! Nothing here resends a request or follows a redirect.

mod grpc;
mod http;
mod line;
mod message;
mod protobuf;
mod resp;

pub(super) use grpc::STATUSES as GRPC_STATUSES;
pub(super) use message::NoResponse;
pub(super) use resp::TYPES as RESP_TYPES;

use super::operation::Operation;
use super::response::Response;
use super::schema::Schema;
use super::table::{Requests, Transport};
use message::{Message, Received};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A system's client interface: its protocol and its request templates.
pub(crate) struct Api {
    pub(super) transport: Transport,
    pub(super) requests: Requests,
    /// The compiled `.proto` file, if the protocol is gRPC.
    schema: Option<Schema>,
}

impl Api {
    /// Prepares the validated `requests` for sending.
    ///
    /// # Errors
    /// If the `.proto` file is invalid, or does not fit a template. The message names the key.
    pub(crate) fn new(transport: Transport, requests: &Requests) -> Result<Self, String> {
        let table = transport.key();
        let mut schema = None;
        if transport == Transport::Grpc {
            let compiled =
                Schema::of(requests).map_err(|error| format!("{table}.proto: {error}"))?;
            for (key, operation) in requests.templates() {
                let encoded = grpc::encode(&compiled, &example(requests, operation));
                encoded.map_err(|error| format!("{table}.{key}: {error}"))?;
            }
            schema = Some(compiled);
        }
        Ok(Api {
            transport,
            requests: requests.clone(),
            schema,
        })
    }
}

/// Checks that `transport` can send `operation`, as far as that needs no `.proto` file.
pub(super) fn check_request(
    transport: Transport,
    requests: &Requests,
    operation: &Operation,
) -> Result<(), String> {
    let message = example(requests, operation);
    let is_only_a_line = message.body.is_none() && message.headers.is_empty();
    match transport {
        Transport::Line | Transport::Resp if !is_only_a_line => {
            Err("this protocol has no `body` or `headers`; put everything into `request`".into())
        }
        Transport::Line if message.request.contains('\n') => Err(format!(
            "`request` must be one line without its line break, got {:?}",
            operation.request.as_str()
        )),
        Transport::Line => Ok(()),
        Transport::Resp => resp::encode(operation.request.as_str()).map(drop),
        Transport::Http => {
            http::split(operation.request.as_str())?;
            http::header_map(&message.headers).map(drop)
        }
        Transport::Grpc => http::header_map(&message.headers).map(drop),
    }
}

/// Returns `operation` with a value for each placeholder that fits numbers and strings alike.
fn example(requests: &Requests, operation: &Operation) -> Message {
    fill(requests, operation, &|_| "1".to_owned())
}

fn fill(requests: &Requests, operation: &Operation, value: &dyn Fn(&str) -> String) -> Message {
    let headers = requests.headers.iter().chain(&operation.headers);
    let headers = headers.map(|(name, text)| (name.clone(), text.fill(value)));
    Message {
        request: operation.request.fill(value),
        headers: headers.collect(),
        body: operation.body.as_ref().map(|body| body.fill(value)),
    }
}

/// The way to one node. It connects when needed, and again after any request without a response.
pub(super) struct Connection {
    api: Arc<Api>,
    address: SocketAddr,
    link: Link,
}

enum Link {
    Http(http::Http),
    Line,
    Resp(resp::Resp),
    Grpc(grpc::Grpc),
}

impl Connection {
    pub(super) fn new(api: Arc<Api>, address: SocketAddr) -> Self {
        let link = match api.transport {
            Transport::Http => Link::Http(http::Http::default()),
            Transport::Line => Link::Line,
            Transport::Resp => Link::Resp(resp::Resp::default()),
            Transport::Grpc => Link::Grpc(grpc::Grpc::default()),
        };
        Connection { api, address, link }
    }

    /// Sends `operation` once, with `value(name)` for each placeholder.
    pub(super) async fn send(
        &mut self,
        operation: &Operation,
        value: &(dyn Fn(&str) -> String + Sync),
        within: Duration,
    ) -> Result<Response, NoResponse> {
        let message = fill(&self.api.requests, operation, value);
        let mut received = Received::default();
        let exchange = self.exchange(message, within, &mut received);
        if let Ok(result) = timeout(within, exchange).await {
            return result;
        }

        if received.bytes().is_empty() {
            return Err(NoResponse::Timeout(within));
        }
        let advice = match self.link {
            Link::Line => line::UNFINISHED_ADVICE,
            _ => "; the request must not open a stream",
        };
        Err(NoResponse::Unfinished(received.beginning(), advice))
    }

    async fn exchange(
        &mut self,
        message: Message,
        within: Duration,
        received: &mut Received,
    ) -> Result<Response, NoResponse> {
        let Connection { api, address, link } = self;
        match link {
            Link::Http(http) => http.exchange(*address, within, message, received).await,
            Link::Line => {
                let ending = api.requests.line_ending.as_deref().unwrap_or("\n");
                line::exchange(*address, within, (&message.request, ending), received).await
            }
            Link::Resp(resp) => {
                let command = &message.request;
                resp.exchange(*address, within, command, received).await
            }
            Link::Grpc(grpc) => {
                let schema = api.schema.as_ref().expect("a gRPC interface has a schema");
                let call = (schema, &message);
                grpc.exchange(*address, within, call, received).await
            }
        }
    }
}
