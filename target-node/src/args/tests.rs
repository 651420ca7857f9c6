//! What is made of flags, and which are refused.

use clap::Parser;

use super::*;

#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    node: NodeArgs,
}

fn settings(extra: &[&str]) -> Result<Settings, String> {
    let flags = ["node", "--listen-client", "127.0.0.1:0", "--data-dir", "d"];
    let cli = Cli::try_parse_from(flags.iter().chain(extra)).map_err(|e| e.to_string())?;
    cli.node.into_settings().map_err(|error| error.to_string())
}

#[test]
fn a_good_line_is_understood() {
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
fn the_switches_of_elections_are_told_as_they_were_given() {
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
fn a_profile_sets_the_pace_and_a_switch_of_its_own_wins() {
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
fn a_quorum_is_a_majority_unless_it_is_told_otherwise() {
    let mut line = vec!["--id", "1", "--cluster", "demo", "--replication", "quorum"];
    for peer in ["1=a:1", "2=a:2", "3=a:3", "4=a:4"] {
        line.extend(["--peer", peer]);
    }
    let mode = |extra: &[&str]| settings(&[&line[..], extra].concat()).unwrap();
    let told = mode(&[]).replication_flags();
    assert!(
        told.starts_with("n 4, w 3, r 3, read-repair none"),
        "{told}"
    );
    let told = mode(&["--n", "3", "--r", "1", "--read-repair", "abd"]).replication_flags();
    assert!(told.starts_with("n 3, w 2, r 1, read-repair abd"), "{told}");
}

#[test]
fn each_mistake_has_its_own_message() {
    let base = ["--id", "1", "--cluster", "demo", "--peer", "1=a:1"];
    let with = |extra: &[&str]| settings(&[&base, extra].concat()).unwrap_err();
    assert!(with(&["--peer", "1=b:2"]).contains("twice"));
    assert!(with(&["--peer", "2=a:1"]).contains("1 and 2 one address, a:1"));
    assert!(with(&["--peer", "2"]).contains("ID=HOST:PORT"));
    assert!(with(&["--peer", "2=b:99999"]).contains("ID=HOST:PORT"));
    assert!(with(&["--peer", "2=b:0"]).contains("ID=HOST:PORT"));
    assert!(with(&["--peer", "0=b:1"]).contains("begin at 1"));
    assert!(with(&["--defect", "gremlins"]).contains("read_leader_local"));
    assert!(with(&["--profile", "slow"]).contains("fast"));
    assert!(with(&["--replication", "paxos"]).contains("semisync"));
    assert!(with(&["--w", "2"]).contains("--replication quorum"));
    let timeout = ["--replication", "sync", "--semisync-timeout-ms", "9"];
    assert!(with(&timeout).contains("--replication semisync"));
    let defect = ["--replication", "async", "--defect", "ack_on_append"];
    assert!(with(&defect).contains("mistakes of Raft"));
    let useless = with(&["--replication", "quorum", "--join"]);
    assert!(useless.contains("--join has no effect"), "{useless}");
    let useless = with(&["--replication", "sync", "--conf-change", "joint"]);
    assert!(useless.contains("--replication sync"), "{useless}");
    let useless = with(&["--replication", "quorum", "--read-mode", "log"]);
    assert!(useless.contains("--read-mode"), "{useless}");
    assert!(with(&["--pre-vote", "maybe"]).contains("off"));
    assert!(with(&["--snapshot-entries", "0"]).contains("--snapshot-entries"));
    assert!(with(&["--election-jitter", "lots"]).contains("sofa"));
    let lonely = settings(&["--id", "3", "--cluster", "demo", "--peer", "1=a:1"]).unwrap_err();
    assert!(lonely.contains("--id 3"), "{lonely}");
    let nameless = settings(&["--id", "1", "--cluster", "", "--peer", "1=a:1"]).unwrap_err();
    assert!(nameless.contains("--cluster"), "{nameless}");
}
