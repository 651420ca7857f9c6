//! Tests of the nodes' traces and of the audit that checks them for invariant violations.

use std::fs;
use std::path::Path;

use serde_json::json;
use target_node::trace::audit::audit;
use target_node::trace::{Event, Record};

use super::process::{Cluster, eventually};

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![
        traces_of_crashing_cluster_pass_the_audit: 4,
        trace_can_be_started_fetched_and_stopped,
    ]
}

/// Returns the complete records. SIGKILL can end a write at a page boundary, in which case the next
/// process continues on the same line.
pub(super) fn read(path: &Path) -> Vec<Record> {
    let text = fs::read_to_string(path).unwrap();
    let record = |line: &str| {
        let last = &line[line.rfind(r#"{"seq":"#).unwrap()..];
        serde_json::from_str(last).unwrap_or_else(|error| panic!("{error}: {line}"))
    };
    let complete = text.split_inclusive('\n').filter(|it| it.ends_with('\n'));
    complete.map(record).collect()
}

/// Waits until the trace file at `path` shows that the node truncated its log.
pub(super) fn wait_for_truncation(path: &Path) {
    eventually("the node truncates its log", || {
        let text = fs::read_to_string(path).ok()?;
        text.contains(r#""event":"truncate""#).then_some(())
    });
}

fn traces_of_crashing_cluster_pass_the_audit() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("n{id}.ndjson");
    let flags = ["--snapshot-entries", "20", "--snapshot-trailing", "5"];
    let traced = [&flags[..], &["--trace", file.to_str().unwrap()]].concat();
    let mut cluster = Cluster::start(3, &traced);
    for round in 0..3 {
        let leader = cluster.leader();
        let lagging = leader % 3 + 1;
        if round == 2 {
            cluster.kill(lagging);
        }
        for number in 0..30 {
            let append = json!({"key": "l", "element": [round, number]});
            cluster.node(leader).post("/v1/kv/append", &append).ok();
        }
        if round == 2 {
            cluster.restart(lagging);
        }
        cluster.kill(leader);
        cluster.leader();
        cluster.restart(leader);
    }
    let leader = cluster.leader();
    let other = leader % 3 + 1;
    cluster
        .node(leader)
        .command("/v1/cluster/transfer", &json!({"to": other}));
    eventually("all nodes have the same state hash", || {
        let hash = |id| Some(cluster.node(id).status()?["hash"].take());
        let first = hash(1)?;
        (first == hash(2)? && first == hash(3)?).then_some(())
    });
    (1..=3).for_each(|id| cluster.kill(id));

    let path = |id: usize| dir.path().join(format!("n{id}.ndjson"));
    let records: Vec<Record> = (1..=3).flat_map(|id| read(&path(id))).collect();
    let report = audit(records.clone());
    let findings: Vec<String> = report.findings.iter().map(ToString::to_string).collect();
    assert_eq!(findings, [""; 0], "{report:?}");
    assert!(report.lives == 7 && report.leaders >= 4, "{report:?}");
    assert!(
        report.applied > 200 && report.promises > 50 && report.commits > 10,
        "{report:?}"
    );
    let is_snapshot = |record: &&Record| matches!(record.event, Event::Snapshot { .. });
    assert!(records.iter().filter(is_snapshot).count() > 3);

    assert!(audit(forge(records)).findings.len() >= 2);
}

/// Corrupts one vote and one state hash in the traces. It picks the first applied entry, because
/// all nodes have applied it. A late entry may appear in only one node's trace.
fn forge(mut forged: Vec<Record>) -> Vec<Record> {
    let vote = forged
        .iter_mut()
        .find_map(|record| match &mut record.event {
            Event::Promise { to, kind, .. } if kind == "vote_response" => Some(to),
            _ => None,
        });
    *vote.unwrap() = 9;
    let applied = forged
        .iter_mut()
        .find_map(|record| match &mut record.event {
            Event::Apply { state, .. } => Some(state),
            _ => None,
        });
    applied.unwrap().state.0 ^= 1;
    forged
}

fn trace_can_be_started_fetched_and_stopped() {
    let cluster = Cluster::single(&[]);
    let node = cluster.node(1);
    let path = "/v1/admin/trace";
    let lines = |since: u64| {
        let response = node.admin("GET", &format!("{path}?since={since}"));
        assert_eq!(response.status, 200);
        response.text
    };
    assert_eq!(lines(0), "");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("trace.ndjson");
    node.command(path, &json!({"on": true, "file": file}));
    node.put("x", 1).ok();
    let text = lines(0);
    let first: Record = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    assert!(matches!(first.event, Event::Start { .. }), "{first:?}");
    assert!(
        text.lines().any(|line| line.contains(r#""event":"apply""#)),
        "{text}"
    );
    assert_eq!(fs::read_to_string(&file).unwrap(), text);
    node.command(path, &json!({"on": false}));
    node.put("x", 2).ok();
    assert_eq!(lines(text.lines().count() as u64), "");
    let nowhere = json!({"on": true, "file": "/no/such/place"});
    assert_eq!(
        node.admin_post(path, &nowhere).error(),
        (400, "INVALID", true)
    );
}
