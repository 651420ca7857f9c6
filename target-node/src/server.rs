//! The HTTP server for the API defined in [`crate::protocol`].
//!
//! The server validates each request and passes the valid ones to the driver.
//!
//! | module | purpose |
//! |---|---|
//! | [`admin`] | admin commands, message rules and failpoints, on a separate address |
//! | [`body`] | strict JSON parsing of request bodies |
//! | [`gateway`] | sends requests to the driver and converts its results |
//! | [`keys`] | reads, writes and transactions |
//! | [`session`] | client sessions |
//! | [`socket`] | TCP and Unix listeners |
//! | [`view`] | the status, hash and log endpoints |

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "requests time out"
)]

mod admin;
mod body;
mod gateway;
mod keys;
mod session;
mod socket;
mod view;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::header::LOCATION;
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::middleware::{self, Next};
use axum::response::Response;
use tokio::sync::watch;

pub(crate) use gateway::Gateway;
pub(crate) use socket::Socket;

use crate::protocol::ErrorCode;
use gateway::{BODY_BYTES_MAX, Failure, LeaderUrl};

/// Serves the client API until `stop` becomes true.
pub(crate) async fn serve(
    socket: Socket,
    gateway: Gateway,
    stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let mut router = router(keys::routes().merge(session::routes()), gateway.clone());
    if gateway.redirects {
        router = router.layer(middleware::from_fn(redirect));
    }
    socket.serve(router, stop).await
}

/// Serves the admin API until `stop` becomes true.
pub(crate) async fn serve_admin(
    socket: Socket,
    gateway: Gateway,
    stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    socket.serve(router(admin::routes(), gateway), stop).await
}

/// Turns a `NOT_LEADER` response into a redirect if the leader's URL is known. The body is kept.
async fn redirect(request: Request, next: Next) -> Response {
    let path = request.uri().path().to_owned();
    let mut response = next.run(request).await;
    if let Some(LeaderUrl(url)) = response.extensions_mut().remove()
        && let Ok(location) = HeaderValue::try_from(format!("{url}{path}"))
    {
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        response.headers_mut().insert(LOCATION, location);
    }
    response
}

async fn unknown_route(State(gateway): State<Gateway>, uri: Uri) -> Failure {
    let message = format!("unknown path {}", uri.path());
    let Failure(_, error) = gateway.error(ErrorCode::Invalid, message);
    Failure(StatusCode::NOT_FOUND, error)
}

async fn unknown_method(State(gateway): State<Gateway>, method: Method, uri: Uri) -> Failure {
    let message = format!("method {method} is not allowed for {}", uri.path());
    let Failure(_, error) = gateway.error(ErrorCode::Invalid, message);
    Failure(StatusCode::METHOD_NOT_ALLOWED, error)
}

/// Adds the parts that both APIs share: the status endpoints, the body limit and the 404 and 405
/// handlers.
fn router(routes: Router<Gateway>, gateway: Gateway) -> Router {
    routes
        .merge(view::routes())
        .fallback(unknown_route)
        .method_not_allowed_fallback(unknown_method)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(gateway)
}
