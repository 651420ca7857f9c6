//! Tests of flag parsing and validation.

use clap::Parser;

use super::*;
use crate::quorum::Repair;

#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    node: NodeArgs,
}

fn settings(extra: &[&str]) -> Result<Settings, Box<dyn std::error::Error>> {
    let flags = ["node", "--listen-client", "127.0.0.1:0", "--data-dir", "d"];
    let cli = Cli::try_parse_from(flags.iter().chain(extra))?;
    Ok(cli.node.into_settings()?)
}

#[test]
fn valid_flags_are_parsed() {
    let line = [
        "--id",
        "2",
        "--cluster",
        "demo",
        "--peer",
        "1=a:1",
        "--peer",
        "2=[::1]:2",
    ];
    let settings = settings(&line).unwrap();
    assert_eq!(settings.membership.addresses[&2], "[::1]:2");
    assert_eq!(settings.raft.election_ticks, 30);
    assert_eq!(settings.routing, Routing::Forward);
    assert_eq!(settings.raft.jitter, Jitter::Etcd);
}

#[test]
fn modes_reflect_election_flags() {
    let base = ["--id", "1", "--cluster", "demo", "--peer", "1=a:1"];
    let modes = |extra: &[&str]| settings(&[&base[..], extra].concat()).unwrap().modes();
    assert!(modes(&[]).pre_vote && modes(&[]).check_quorum);
    let off = modes(&["--pre-vote", "off", "--check-quorum", "off"]);
    assert!(!off.pre_vote && !off.check_quorum);
    assert_eq!(
        modes(&["--election-jitter", "sofa"]).election_jitter,
        "sofa"
    );
    assert_eq!(modes(&[]).client_routing, "forward");
}

#[test]
fn profile_sets_timing_and_flags_override_it() {
    let base = ["--id", "1", "--cluster", "demo", "--peer", "1=a:1"];
    let of = |extra: &[&str]| settings(&[&base[..], extra].concat()).unwrap();
    let etcd = of(&["--profile", "fast", "--profile", "etcd-default"]);
    assert_eq!((etcd.raft.election_ticks, etcd.raft.pre_vote), (10, true));
    assert_eq!(
        etcd.tick * etcd.raft.heartbeat_ticks,
        Duration::from_millis(100)
    );
    let source = of(&["--profile", "source-defaults"]);
    assert!(!source.raft.pre_vote && source.raft.check_quorum);
    assert!(
        of(&["--profile", "source-defaults", "--pre-vote", "on"])
            .raft
            .pre_vote
    );
}

#[test]
fn quorum_sizes_default_to_a_majority() {
    let mut line = vec!["--id", "1", "--cluster", "demo", "--replication", "quorum"];
    for peer in ["1=a:1", "2=a:2", "3=a:3", "4=a:4"] {
        line.extend(["--peer", peer]);
    }
    let quorum = |extra: &[&str]| {
        let config = settings(&[&line[..], extra].concat()).unwrap().quorum(0);
        (config.replicas, config.writes, config.reads, config.repair)
    };
    assert_eq!(quorum(&[]), (4, 3, 3, Repair::None));
    let flags = ["--n", "3", "--r", "1", "--read-repair", "abd"];
    assert_eq!(quorum(&flags), (3, 2, 1, Repair::Abd));
}

#[test]
fn replication_flags_are_summarized() {
    let summaries = ["semisync", "quorum", "quorum --n 3 --r 1 --read-repair abd"].map(|flags| {
        let peers = "--peer 1=a:1 --peer 2=a:2 --peer 3=a:3 --peer 4=a:4";
        let line = format!("--id 1 --cluster demo {peers} --replication {flags}");
        let settings = settings(&line.split(' ').collect::<Vec<_>>()).unwrap();
        format!("{flags} => {}", settings.replication_flags())
    });
    insta::assert_snapshot!(summaries.join("\n"));
}

/// Returns the first paragraph of the error message for the command line `line`.
fn error_message(line: &str) -> String {
    let error = settings(&line.split(' ').collect::<Vec<_>>()).unwrap_err();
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

#[test]
fn unknown_defect_error_lists_valid_names() {
    let error = settings(&["--defect", "gremlins"]).unwrap_err().to_string();
    assert!(error.contains("read_leader_local"), "{error}");
}
