//! Tests of flag parsing and validation.

use clap::Parser;

use super::*;
use crate::quorum::Repair;

#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    node: NodeArgs,
}

fn settings(line: &str) -> Result<Settings, Box<dyn std::error::Error>> {
    let line = format!("node --listen-client 127.0.0.1:0 --data-dir d {line}");
    let cli = Cli::try_parse_from(line.split_whitespace())?;
    Ok(cli.node.into_settings()?)
}

/// Returns the settings of node 1 of four, with the additional `flags`.
fn of(flags: &str) -> Settings {
    let peers = "--peer 1=a:1 --peer 2=[::1]:2 --peer 3=a:3 --peer 4=a:4";
    settings(&format!("--id 1 --cluster demo {peers} {flags}")).unwrap()
}

#[test]
fn valid_flags_are_parsed() {
    let settings = of("");
    assert_eq!(settings.membership.addresses[&2], "[::1]:2");
    assert_eq!(settings.raft.election_ticks, 30);
    assert_eq!(settings.routing, Routing::Forward);
    assert_eq!(settings.raft.jitter, Jitter::Etcd);
}

#[test]
fn modes_reflect_election_flags() {
    let on = of("").modes();
    assert!(on.pre_vote && on.check_quorum);
    assert_eq!(on.client_routing, "forward");
    let off = of("--pre-vote off --check-quorum off --election-jitter sofa").modes();
    assert!(!off.pre_vote && !off.check_quorum);
    assert_eq!(off.election_jitter, "sofa");
}

#[test]
fn profile_sets_timing_and_flags_override_it() {
    let etcd = of("--profile fast --profile etcd-default");
    assert_eq!((etcd.raft.election_ticks, etcd.raft.pre_vote), (10, true));
    assert_eq!(
        etcd.tick * etcd.raft.heartbeat_ticks,
        Duration::from_millis(100)
    );
    let source = of("--profile source-defaults");
    assert!(!source.raft.pre_vote && source.raft.check_quorum);
    assert!(of("--profile source-defaults --pre-vote on").raft.pre_vote);
}

#[test]
fn quorum_sizes_default_to_a_majority() {
    let quorum = |flags: &str| {
        let config = of(&format!("--replication quorum {flags}")).quorum(0);
        (config.replicas, config.writes, config.reads, config.repair)
    };
    assert_eq!(quorum(""), (4, 3, 3, Repair::None));
    let abd = quorum("--n 3 --r 1 --read-repair abd");
    assert_eq!(abd, (3, 2, 1, Repair::Abd));
}

#[test]
fn replication_flags_are_summarized() {
    let summaries = ["semisync", "quorum", "quorum --n 3 --r 1 --read-repair abd"].map(|flags| {
        let settings = of(&format!("--replication {flags}"));
        format!("{flags} => {}", settings.replication_flags())
    });
    insta::assert_snapshot!(summaries.join("\n"));
}

/// Returns the first paragraph of the error message for the command line `line`.
fn error_message(line: &str) -> String {
    let error = settings(line).unwrap_err();
    error.to_string().split("\n\n").next().unwrap().to_owned()
}

#[test]
fn invalid_flags_are_rejected() {
    let extended = [
        "--peer 1=b:2",
        "--peer 2=a:1",
        "--peer 2",
        "--peer 2=b:99999",
        "--peer 2=b:0",
        "--peer 0=b:1",
        "--initial-voters 1,2",
        "--profile slow",
        "--replication paxos",
        "--w 2",
        "--replication sync --semisync-timeout-ms 9",
        "--replication async --defect ack_on_append",
        "--replication quorum --join",
        "--replication sync --conf-change joint",
        "--replication quorum --read-mode log",
        "--pre-vote maybe",
        "--snapshot-entries 0",
        "--election-jitter lots",
    ]
    .map(|flags| {
        let message = error_message(&format!("--id 1 --cluster demo --peer 1=a:1 {flags}"));
        format!("{flags} => {message}")
    });
    let complete = [
        "--id 3 --cluster demo --peer 1=a:1",
        "--id 1 --cluster= --peer 1=a:1",
    ]
    .map(|line| format!("{line} => {}", error_message(line)));
    insta::assert_snapshot!([&extended[..], &complete].concat().join("\n"));
}
