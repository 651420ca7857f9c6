//! An HTTP client for targets, without implicit retries or redirects.

#[allow(deprecated, reason = "released path")]
pub use crate::compat::{innermost, unanswered};

use super::{ClientError, Reply};
use std::time::Duration;

/// Returns an HTTP client that sends each request at most once.
///
/// By default, reqwest resends the body after a 307 redirect, retries requests that it considers
/// safe, and uses a proxy from the environment. Each of these could cause an operation that is not
/// in the history. The connect timeout is half of `deadline`, so that it expires first: a failure
/// to connect proves that nothing was sent.
///
/// # Errors
/// If the client cannot be initialized, for example for lack of system resources.
pub fn client(deadline: Duration) -> Result<reqwest::Client, ClientError> {
    let client = reqwest::Client::builder()
        .http1_only()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .connect_timeout(deadline / 2)
        .pool_max_idle_per_host(1)
        .tcp_nodelay(true)
        .build()?;
    Ok(client)
}

/// Classifies a request that got no response. The outcome is `fail` if no connection was
/// established, because then nothing was sent, and `info` otherwise.
pub fn transport_error(error: &reqwest::Error) -> Reply {
    let cause = root_cause(error);
    if error.is_connect() {
        Reply::fail("NOT_CONNECTED", cause)
    } else {
        Reply::info("CONNECTION_LOST", cause)
    }
}

/// Returns the message of the root cause of `error`. reqwest's outer layers add no useful detail.
pub fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
