//! The handlers that open, keep alive and close sessions.

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};

use super::gateway::{Body, Gateway, JsonResult};
use crate::machine::{Command, Outcome};
use crate::protocol::{ErrorCode, OpenSessionRequest, SessionRequest, SessionResponse};

/// The allowed session TTLs, in milliseconds.
const TTL_MS: std::ops::RangeInclusive<u64> = 100..=24 * 60 * 60 * 1000;

/// The default session TTL, in milliseconds.
const TTL_MS_DEFAULT: u64 = 60_000;

pub(super) fn routes() -> Router<Gateway> {
    Router::new()
        .route("/v1/session/open", post(open))
        .route("/v1/session/keepalive", post(keep))
        .route("/v1/session/close", post(close))
}

async fn open(State(gateway): State<Gateway>, body: Body) -> JsonResult<SessionResponse> {
    let OpenSessionRequest { ttl_ms } = gateway.parse(body)?;
    let ttl_ms = ttl_ms.unwrap_or(TTL_MS_DEFAULT);
    if !TTL_MS.contains(&ttl_ms) {
        let (min, max) = (TTL_MS.start(), TTL_MS.end());
        let message = format!("ttl_ms must be between {min} and {max}, got {ttl_ms}");
        return Err(gateway.error(ErrorCode::Invalid, message));
    }
    run_command(&gateway, Command::OpenSession { ttl_ms }).await
}

async fn keep(State(gateway): State<Gateway>, body: Body) -> JsonResult<SessionResponse> {
    let SessionRequest { session } = gateway.parse(body)?;
    run_command(&gateway, Command::KeepSession { session }).await
}

async fn close(State(gateway): State<Gateway>, body: Body) -> JsonResult<SessionResponse> {
    let SessionRequest { session } = gateway.parse(body)?;
    run_command(&gateway, Command::CloseSession { session }).await
}

async fn run_command(gateway: &Gateway, command: Command) -> JsonResult<SessionResponse> {
    match gateway.write(command, None).await? {
        (meta, Outcome::Session { id }) => Ok(Json(SessionResponse { session: id, meta })),
        (meta, other) => Err(gateway.unexpected(&meta, &other)),
    }
}
