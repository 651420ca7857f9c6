//! The handlers of the admin API, which [`crate::protocol::admin`] defines.
//!
//! The API has its own address, so a fault on the client or peer network cannot block the request
//! that would heal it.

use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, delete, get, post};
use axum::{Json, Router};
use serde::Deserialize;

use super::gateway::{Body, Failure, Gateway, JsonResult};
use crate::driver::{AdminCommand, Request, RuleCommand};
use crate::protocol::admin::{
    CampaignRequest, ChangeRequest, ClockRate, CompactRequest, Health, MemberRequest,
    PromoteRequest, PromoteResponse, TraceRequest, TransferRequest,
};
use crate::protocol::{ErrorCode, FailpointRequest, Failpoints, NetRule, NetRuleState, Status};
use crate::raft::{Change, NodeId};

/// The allowed clock rates.
const RATE: std::ops::RangeInclusive<f64> = 0.01..=100.0;

pub(super) fn routes() -> Router<Gateway> {
    Router::new()
        .route("/v1/health", get(health))
        .merge(command_routes())
        .route(
            "/v1/admin/net-rules",
            get(list_rules).post(add_rule).delete(clear_rules),
        )
        .route("/v1/admin/net-rules/{id}", delete(remove_rule))
        .route(
            "/v1/admin/failpoints",
            get(list_failpoints)
                .post(set_failpoint)
                .delete(clear_failpoints),
        )
        .route("/v1/admin/failpoints/{site}", delete(clear_failpoint))
        .route("/v1/admin/trace", get(trace).post(set_trace))
}

fn command_routes() -> Router<Gateway> {
    Router::new()
        .route("/v1/cluster/transfer", post(transfer))
        .route("/v1/cluster/add-learner", change_one(Change::AddLearner))
        .route("/v1/cluster/add-voter", change_one(Change::AddVoter))
        .route("/v1/cluster/promote", change_one(Change::Promote))
        .route("/v1/cluster/remove", change_one(Change::Remove))
        .route("/v1/cluster/change", post(change))
        .route("/v1/admin/campaign", post(campaign))
        .route("/v1/admin/step-down", post(step_down))
        .route("/v1/admin/promote-primary", post(promote_primary))
        .route("/v1/admin/snapshot", post(snapshot))
        .route("/v1/admin/compact", post(compact))
        .route("/v1/admin/clock", get(clock).post(set_clock))
}

async fn health(State(gateway): State<Gateway>) -> JsonResult<Health> {
    let status = gateway.call(|reply| Request::Status { reply }).await?;
    Ok(Json(Health {
        has_leader: status.leader.is_some(),
        applied: status.applied,
    }))
}

async fn run_command(gateway: &Gateway, command: AdminCommand) -> JsonResult<Status> {
    gateway
        .call(|reply| Request::Admin { command, reply })
        .await
}

async fn transfer(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let TransferRequest { to } = gateway.parse(body)?;
    run_command(&gateway, AdminCommand::Transfer { to }).await
}

async fn change(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let ChangeRequest { voters, learners } = gateway.parse(body)?;
    let (voters, learners) = (voters.into_iter().collect(), learners.into_iter().collect());
    let change = Change::Replace { voters, learners };
    run_command(&gateway, AdminCommand::Change(change)).await
}

async fn campaign(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let CampaignRequest { pre } = gateway.parse_or_default(body)?;
    run_command(&gateway, AdminCommand::Campaign { pre_vote: pre }).await
}

async fn step_down(State(gateway): State<Gateway>) -> JsonResult<Status> {
    run_command(&gateway, AdminCommand::StepDown).await
}

async fn promote_primary(
    State(gateway): State<Gateway>,
    body: Body,
) -> JsonResult<PromoteResponse> {
    let PromoteRequest { epoch } = gateway.parse_or_default(body)?;
    let promote = |reply| Request::Promote { epoch, reply };
    let Json(epoch) = gateway.call(promote).await?;
    Ok(Json(PromoteResponse { epoch }))
}

async fn snapshot(State(gateway): State<Gateway>) -> JsonResult<Status> {
    run_command(&gateway, AdminCommand::Snapshot).await
}

async fn compact(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let CompactRequest { keep } = gateway.parse_or_default(body)?;
    run_command(&gateway, AdminCommand::Compact { keep }).await
}

async fn clock(State(gateway): State<Gateway>) -> JsonResult<ClockRate> {
    let status = gateway.call(|reply| Request::Status { reply }).await?;
    Ok(Json(ClockRate {
        rate: status.clock_rate,
    }))
}

async fn set_clock(State(gateway): State<Gateway>, body: Body) -> JsonResult<ClockRate> {
    let ClockRate { rate } = gateway.parse(body)?;
    if !RATE.contains(&rate) {
        let message = format!(
            "rate must be between {} and {}, got {rate}",
            RATE.start(),
            RATE.end()
        );
        return Err(gateway.error(ErrorCode::Invalid, message));
    }
    let Json(status) = run_command(&gateway, AdminCommand::ClockRate(rate)).await?;
    Ok(Json(ClockRate {
        rate: status.clock_rate,
    }))
}

async fn set_trace(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let request: TraceRequest = gateway.parse(body)?;
    run_command(&gateway, AdminCommand::Trace(request)).await
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TraceQuery {
    #[serde(default)]
    since: u64,
}

async fn trace(
    State(gateway): State<Gateway>,
    query: Result<Query<TraceQuery>, QueryRejection>,
) -> Result<Response, Failure> {
    let TraceQuery { since } = gateway.query(query)?;
    let lines = gateway.tracer.since(since);
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], lines).into_response())
}

async fn rules(gateway: &Gateway, command: RuleCommand) -> JsonResult<Vec<NetRuleState>> {
    gateway.call(|reply| Request::Rule { command, reply }).await
}

async fn list_rules(State(gateway): State<Gateway>) -> JsonResult<Vec<NetRuleState>> {
    rules(&gateway, RuleCommand::List).await
}

async fn add_rule(State(gateway): State<Gateway>, body: Body) -> JsonResult<Vec<NetRuleState>> {
    let rule: NetRule = gateway.parse(body)?;
    rules(&gateway, RuleCommand::Add(rule)).await
}

async fn clear_rules(State(gateway): State<Gateway>) -> JsonResult<Vec<NetRuleState>> {
    rules(&gateway, RuleCommand::Clear).await
}

async fn remove_rule(
    State(gateway): State<Gateway>,
    Path(id): Path<String>,
) -> JsonResult<Vec<NetRuleState>> {
    let Ok(number) = id.parse() else {
        let message = format!("invalid rule ID {id:?}: expected an integer");
        return Err(gateway.error(ErrorCode::Invalid, message));
    };
    rules(&gateway, RuleCommand::Remove(number)).await
}

async fn list_failpoints(State(gateway): State<Gateway>) -> JsonResult<Failpoints> {
    Ok(Json(gateway.failpoints.list()))
}

async fn set_failpoint(State(gateway): State<Gateway>, body: Body) -> JsonResult<Failpoints> {
    let request: FailpointRequest = gateway.parse(body)?;
    let set = gateway.failpoints.set(request);
    set.map_err(|error| gateway.error(ErrorCode::Invalid, error.to_string()))?;
    Ok(Json(gateway.failpoints.list()))
}

async fn clear_failpoints(State(gateway): State<Gateway>) -> JsonResult<Failpoints> {
    clear(&gateway, None)
}

async fn clear_failpoint(
    State(gateway): State<Gateway>,
    Path(site): Path<String>,
) -> JsonResult<Failpoints> {
    clear(&gateway, Some(&site))
}

fn clear(gateway: &Gateway, site: Option<&str>) -> JsonResult<Failpoints> {
    let cleared = gateway.failpoints.clear(site);
    cleared.map_err(|error| gateway.error(ErrorCode::Invalid, error.to_string()))?;
    Ok(Json(gateway.failpoints.list()))
}

/// Returns the route for a membership change that affects one node.
fn change_one(change: fn(NodeId) -> Change) -> MethodRouter<Gateway> {
    post(
        move |State(gateway): State<Gateway>, body: Body| async move {
            let MemberRequest { id } = gateway.parse(body)?;
            run_command(&gateway, AdminCommand::Change(change(id))).await
        },
    )
}
