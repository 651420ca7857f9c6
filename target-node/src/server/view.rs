//! The handlers for the status, hash and log endpoints.

use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::routing::get;
use serde::Deserialize;

use super::gateway::{Failure, Gateway, JsonResult};
use crate::driver::Request;
use crate::protocol::{ErrorCode, LogResponse, StateHash, Status};

pub(super) fn routes() -> Router<Gateway> {
    Router::new()
        .route("/v1/status", get(status))
        .route("/v1/hash", get(hash))
        .route("/v1/log", get(log))
}

async fn status(State(gateway): State<Gateway>) -> JsonResult<Status> {
    gateway.call(|reply| Request::Status { reply }).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct HashQuery {
    index: Option<u64>,
}

async fn hash(
    State(gateway): State<Gateway>,
    query: Result<Query<HashQuery>, QueryRejection>,
) -> JsonResult<StateHash> {
    let HashQuery { index } = gateway.query(query)?;
    gateway.call(|reply| Request::Hash { index, reply }).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LogQuery {
    #[serde(default)]
    from: u64,
    #[serde(default = "end")]
    to: u64,
}

fn end() -> u64 {
    u64::MAX
}

async fn log(
    State(gateway): State<Gateway>,
    query: Result<Query<LogQuery>, QueryRejection>,
) -> JsonResult<LogResponse> {
    let LogQuery { from, to } = gateway.query(query)?;
    gateway.call(|reply| Request::Log { from, to, reply }).await
}

impl Gateway {
    pub(super) fn query<T>(&self, query: Result<Query<T>, QueryRejection>) -> Result<T, Failure> {
        match query {
            Ok(Query(query)) => Ok(query),
            Err(rejection) => Err(self.error(ErrorCode::Invalid, rejection.body_text())),
        }
    }
}
