//! Requests over HTTP/1.1, such as `PUT /kv/{key}`.

use super::super::response::{Response, Status};
use super::message::{Message, NoResponse, Received};
use crate::target::http::{client, root_cause};
use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, TRANSFER_ENCODING};
use std::net::SocketAddr;
use std::time::Duration;

/// A connection that is kept between requests.
#[derive(Default)]
pub(super) struct Http(Option<reqwest::Client>);

impl Http {
    pub(super) async fn exchange(
        &mut self,
        address: SocketAddr,
        within: Duration,
        message: Message,
        received: &mut Received,
    ) -> Result<Response, NoResponse> {
        let (method, path) = split(&message.request).map_err(NoResponse::NotSent)?;
        let mut headers = header_map(&message.headers).map_err(NoResponse::NotSent)?;
        if let Some(body) = &message.body {
            let guessed = HeaderValue::from_static(content_type(body));
            headers.entry(CONTENT_TYPE).or_insert(guessed);
        }

        let client = match self.0.take() {
            Some(client) => client,
            None => client(within).map_err(|error| NoResponse::NotSent(error.to_string()))?,
        };
        let mut request = client.request(method, format!("http://{address}{path}"));
        if let Some(body) = message.body {
            request = request.body(body);
        }

        let sent = request.headers(headers).send().await;
        let mut response = sent.map_err(|error| no_response(&error))?;
        let is_chunked = response.headers().contains_key(TRANSFER_ENCODING);
        let may_be_cut = response.content_length().is_none() && !is_chunked;
        while let Some(chunk) = response
            .chunk()
            .await
            .map_err(|error| no_response(&error))?
        {
            received.extend(&chunk)?;
        }
        self.0 = Some(client);

        let status = Status::Code(response.status().as_u16());
        let body = String::from_utf8_lossy(received.bytes());
        Ok(Response {
            may_be_cut,
            ..Response::new(Some(status), &body)
        })
    }
}

/// Splits a request line into its method and its path.
pub(super) fn split(request: &str) -> Result<(Method, &str), String> {
    let invalid = || {
        format!(
            "`request` must be a method in capitals and a path without the host, such as \
             \"GET /kv/{{key}}\", got {request:?}"
        )
    };
    let (method, path) = request.trim().split_once(' ').ok_or_else(invalid)?;
    let path = path.trim_start();
    if !path.starts_with('/') || !method.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return Err(invalid());
    }
    let method = Method::from_bytes(method.as_bytes()).map_err(|_| invalid())?;
    Ok((method, path))
}

/// Converts `headers`, of which a later one replaces an earlier one with the same name.
pub(super) fn header_map(headers: &[(String, String)]) -> Result<HeaderMap, String> {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        let invalid_name = |_| format!("{name:?} is not a valid name for a header");
        let invalid_value = |_| format!("the header {name} has an invalid value, {value:?}");
        map.insert(
            HeaderName::try_from(name).map_err(invalid_name)?,
            HeaderValue::try_from(value).map_err(invalid_value)?,
        );
    }
    Ok(map)
}

/// Returns the type of a body for which the template names none.
fn content_type(body: &str) -> &'static str {
    if body.trim_start().starts_with(['{', '[', '"']) {
        "application/json"
    } else if body.trim_end_matches('=').contains('=') {
        "application/x-www-form-urlencoded"
    } else {
        "text/plain"
    }
}

fn no_response(error: &reqwest::Error) -> NoResponse {
    let cause = root_cause(error);
    if error.is_connect() || error.is_builder() {
        NoResponse::NotSent(cause)
    } else {
        NoResponse::ConnectionLost(cause)
    }
}
