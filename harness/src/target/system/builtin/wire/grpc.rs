//! Unary gRPC calls over HTTP/2 without TLS. Bodies are the JSON form of the messages.

use super::super::response::{Response, Status};
use super::super::schema::{Schema, path_of};
use super::http::header_map;
use super::message::{Message, NoResponse, Received, connect};
use super::protobuf::{to_json, to_message};
use bytes::Bytes;
use h2::client::SendRequest;
use http::HeaderMap;
use prost_reflect::prost::Message as _;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use std::net::SocketAddr;
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;

/// The names of the status codes, in the order of their numbers.
pub(in super::super) const STATUSES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// A connection that is kept between requests.
#[derive(Default)]
pub(super) struct Grpc(Option<Channel>);

/// An HTTP/2 connection, and the task that does its I/O.
struct Channel {
    sender: SendRequest<Bytes>,
    task: AbortOnDropHandle<Result<(), h2::Error>>,
}

impl Channel {
    async fn open(address: SocketAddr, within: Duration) -> Result<Self, NoResponse> {
        let stream = connect(address, within).await?;
        let (sender, connection) = h2::client::handshake(stream).await.map_err(not_sent)?;
        let task = AbortOnDropHandle::new(tokio::spawn(connection));
        Ok(Channel { sender, task })
    }
}

impl Grpc {
    pub(super) async fn exchange(
        &mut self,
        address: SocketAddr,
        within: Duration,
        (schema, message): (&Schema, &Message),
        received: &mut Received,
    ) -> Result<Response, NoResponse> {
        let (method, frame) = encode(schema, message).map_err(NoResponse::NotSent)?;
        let mut request = http::Request::post(format!("http://{address}/{}", path_of(&method)))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())
            .map_err(not_sent)?;
        let headers = header_map(&message.headers).map_err(NoResponse::NotSent)?;
        request.headers_mut().extend(headers);

        let channel = match self.0.take() {
            Some(channel) if !channel.task.is_finished() => channel,
            _ => Channel::open(address, within).await?,
        };
        let mut sender = channel.sender.clone().ready().await.map_err(not_sent)?;
        let (response, mut upload) = sender.send_request(request, false).map_err(not_sent)?;
        // A server may reject the call before it has the message. Its response then says why.
        let _ = upload.send_data(frame, true);

        let (head, mut body) = response.await.map_err(lost)?.into_parts();
        while let Some(chunk) = body.data().await {
            let chunk = chunk.map_err(lost)?;
            received.extend(&chunk)?;
            body.flow_control()
                .release_capacity(chunk.len())
                .map_err(lost)?;
        }
        let trailers = body.trailers().await.map_err(lost)?;
        self.0 = Some(channel);

        // A response without a message has its status in the headers.
        let outcome = trailers.as_ref().unwrap_or(&head.headers);
        decode(&method, outcome, received.bytes()).map_err(NoResponse::Malformed)
    }
}

/// Returns the method that `message` names, and its body as a length-prefixed protobuf message.
pub(super) fn encode(
    schema: &Schema,
    message: &Message,
) -> Result<(MethodDescriptor, Bytes), String> {
    let method = schema.method(&message.request)?;
    let body = message.body.as_deref().unwrap_or("{}");
    let json = serde_json::from_str(body).map_err(|error| {
        format!("`body` must be a table such as {{ key = \"{{key}}\" }}, or JSON: {error}")
    })?;
    let encoded = to_message(&method.input(), &json)?.encode_to_vec();

    let length = u32::try_from(encoded.len()).map_err(|error| error.to_string())?;
    let is_compressed = 0;
    let frame = [&[is_compressed][..], &length.to_be_bytes(), &encoded].concat();
    Ok((method, frame.into()))
}

/// Returns the response with the message in `frame`, or with the text of the error in `outcome`.
fn decode(
    method: &MethodDescriptor,
    outcome: &HeaderMap,
    frame: &[u8],
) -> Result<Response, String> {
    let header = |name| outcome.get(name).and_then(|value| value.to_str().ok());
    let code = header("grpc-status").and_then(|code| code.parse::<usize>().ok());
    let name = code.and_then(|code| STATUSES.get(code));
    let name = *name.ok_or("the response has no gRPC status")?;
    let status = Some(Status::Name(name.to_owned()));
    if name != "OK" {
        let text = percent_encoding::percent_decode_str(header("grpc-message").unwrap_or(""));
        return Ok(Response::new(status, &text.decode_utf8_lossy()));
    }

    let encoded = match frame.split_first_chunk::<5>() {
        Some(([0, length @ ..], encoded))
            if usize::try_from(u32::from_be_bytes(*length)) == Ok(encoded.len()) =>
        {
            encoded
        }
        _ => return Err("the response is not one uncompressed message".to_owned()),
    };
    let output = method.output();
    let invalid = |error| format!("the response is not a {}: {error}", output.name());
    let message = DynamicMessage::decode(output.clone(), encoded).map_err(invalid)?;
    Ok(Response::new(status, &to_json(&message).to_string()))
}

fn not_sent(error: impl std::error::Error) -> NoResponse {
    NoResponse::NotSent(error.to_string())
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn lost(error: h2::Error) -> NoResponse {
    // Our side gives up on a connection only if the peer's frames make no sense.
    if error.is_go_away() && error.is_library() {
        NoResponse::Malformed(format!("the response is not HTTP/2 without TLS: {error}"))
    } else {
        NoResponse::ConnectionLost(error.to_string())
    }
}
