//! The port for administrators, and for a harness: see [`crate::protocol::admin`].
//!
//! It is a port of its own so that what is done to the network of clients and peers does not keep
//! anybody from undoing it.

use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, delete, get, post};
use axum::{Json, Router};
use serde::Deserialize;

use super::gateway::{Body, Failure, Gateway, JsonResult};
use crate::driver::{Order, Request, RuleOrder};
use crate::protocol::admin::{
    CampaignRequest, ChangeRequest, ClockRate, CompactRequest, Health, MemberRequest,
    PromoteRequest, PromoteResponse, TraceRequest, TransferRequest,
};
use crate::protocol::{ErrorCode, FailpointRequest, Failpoints, NetRule, NetRuleState, Status};
use crate::raft::{Change, NodeId};

/// What the rate of a clock may be.
const RATE: std::ops::RangeInclusive<f64> = 0.01..=100.0;

pub(super) fn routes() -> Router<Gateway> {
    Router::new()
        .route("/v1/health", get(health))
        .merge(orders())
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

fn orders() -> Router<Gateway> {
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
    let status = gateway.ask(|reply| Request::Status { reply }).await?;
    Ok(Json(Health {
        has_leader: status.leader.is_some(),
        applied: status.applied,
    }))
}

async fn order(gateway: &Gateway, order: Order) -> JsonResult<Status> {
    gateway.ask(|reply| Request::Order { order, reply }).await
}

async fn transfer(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let TransferRequest { to } = gateway.parse(body)?;
    order(&gateway, Order::Transfer { to }).await
}

async fn change(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let ChangeRequest { voters, learners } = gateway.parse(body)?;
    let (voters, learners) = (voters.into_iter().collect(), learners.into_iter().collect());
    order(
        &gateway,
        Order::Change(Change::Replace { voters, learners }),
    )
    .await
}

async fn campaign(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let CampaignRequest { pre } = gateway.parse_or_default(body)?;
    order(&gateway, Order::Campaign { asks_first: pre }).await
}

async fn step_down(State(gateway): State<Gateway>) -> JsonResult<Status> {
    order(&gateway, Order::StepDown).await
}

async fn promote_primary(
    State(gateway): State<Gateway>,
    body: Body,
) -> JsonResult<PromoteResponse> {
    let PromoteRequest { epoch } = gateway.parse_or_default(body)?;
    let promote = |reply| Request::Promote { epoch, reply };
    let Json(epoch) = gateway.ask(promote).await?;
    Ok(Json(PromoteResponse { epoch }))
}

async fn snapshot(State(gateway): State<Gateway>) -> JsonResult<Status> {
    order(&gateway, Order::Snapshot).await
}

async fn compact(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let CompactRequest { keep } = gateway.parse_or_default(body)?;
    order(&gateway, Order::Compact { keep }).await
}

async fn clock(State(gateway): State<Gateway>) -> JsonResult<ClockRate> {
    let status = gateway.ask(|reply| Request::Status { reply }).await?;
    Ok(Json(ClockRate {
        rate: status.clock_rate,
    }))
}

async fn set_clock(State(gateway): State<Gateway>, body: Body) -> JsonResult<ClockRate> {
    let ClockRate { rate } = gateway.parse(body)?;
    if !RATE.contains(&rate) {
        let message = format!(
            "rate is {rate}, and may be {} to {}",
            RATE.start(),
            RATE.end()
        );
        return Err(gateway.error(ErrorCode::Invalid, message));
    }
    let Json(status) = order(&gateway, Order::ClockRate(rate)).await?;
    Ok(Json(ClockRate {
        rate: status.clock_rate,
    }))
}

async fn set_trace(State(gateway): State<Gateway>, body: Body) -> JsonResult<Status> {
    let request: TraceRequest = gateway.parse(body)?;
    order(&gateway, Order::Trace(request)).await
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

async fn rules(gateway: &Gateway, order: RuleOrder) -> JsonResult<Vec<NetRuleState>> {
    gateway.ask(|reply| Request::Rule { order, reply }).await
}

async fn list_rules(State(gateway): State<Gateway>) -> JsonResult<Vec<NetRuleState>> {
    rules(&gateway, RuleOrder::List).await
}

async fn add_rule(State(gateway): State<Gateway>, body: Body) -> JsonResult<Vec<NetRuleState>> {
    let rule: NetRule = gateway.parse(body)?;
    rules(&gateway, RuleOrder::Add(rule)).await
}

async fn clear_rules(State(gateway): State<Gateway>) -> JsonResult<Vec<NetRuleState>> {
    rules(&gateway, RuleOrder::Clear).await
}

async fn remove_rule(
    State(gateway): State<Gateway>,
    Path(id): Path<String>,
) -> JsonResult<Vec<NetRuleState>> {
    let Ok(number) = id.parse() else {
        let message = format!("{id:?} is no number of a rule");
        return Err(gateway.error(ErrorCode::Invalid, message));
    };
    rules(&gateway, RuleOrder::Remove(number)).await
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

/// The route of a change that names one node.
fn change_one(change: fn(NodeId) -> Change) -> MethodRouter<Gateway> {
    post(
        move |State(gateway): State<Gateway>, body: Body| async move {
            let MemberRequest { id } = gateway.parse(body)?;
            order(&gateway, Order::Change(change(id))).await
        },
    )
}
