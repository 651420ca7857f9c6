//! What is accepted, what is refused, and with which words.

use super::*;
use crate::fuzz::{fuzz, kept};
use crate::plan::{SCENARIOS, layer};
use crate::target::NodeSpec;
use ordeal_workloads::WorkloadName;
use std::net::Ipv4Addr;

fn plan(toml: &str) -> Result<Plan, PlanError> {
    let draft: Draft = toml::from_str(toml).unwrap();
    draft.validate(&Targets::default(), || 7)
}

fn refused(toml: &str) -> String {
    plan(toml).unwrap_err().to_string()
}

#[test]
fn a_stored_plan_reads_back_as_itself() {
    let stored = plan("seed = 42").unwrap();
    assert!(!stored.schedule.faults.is_empty());
    assert_eq!(plan(&stored.to_toml()).unwrap(), stored);
}

#[test]
fn the_same_seed_gives_the_same_plan_byte_for_byte() {
    let bytes = |seed: u64| plan(&format!("seed = {seed}")).unwrap().to_toml();
    assert_eq!(bytes(42), bytes(42));
    assert_ne!(bytes(42), bytes(43));
}

#[test]
fn what_cannot_be_is_refused_in_words() {
    for (toml, says) in [
        (
            "nodes = 0",
            "nodes = 0 is out of bounds: it must be from 1 to 50",
        ),
        ("nodes = 2000", "nodes = 2000 is out of bounds"),
        (
            "time = '500ms'",
            "time = 500ms is out of bounds: it must be from 1s to 1day",
        ),
        ("time = '9000h'", "is out of bounds"),
        ("rate = 0", "rate = 0 is out of bounds"),
        (
            "concurrency = 1000",
            "concurrency = 1000 is out of bounds: it must be from 1 to 999",
        ),
        (
            "workload = 'casino'",
            "there is no workload \"casino\"; there are: register, set, append, ",
        ),
        (
            "target = 'paxos'",
            "there is no target \"paxos\"; there are: raft",
        ),
        ("nemesis = 'storm'", "there is no nemesis \"storm\""),
        (
            "nemesis = 'lying-fsync'",
            "the faults may destroy 5 of 5 disks, and a cluster of this size can be expected \
             to survive the loss of 2; add --unsurvivable",
        ),
        (
            "network = 'token-ring'",
            "`token-ring` is no network: use auto, iptables or switch",
        ),
        (
            "disk = 'floppy'",
            "`floppy` makes no disks ill: use auto, fuse or seccomp",
        ),
        (
            "defects = ['fast']",
            "there is no defect \"fast\"; there are: ",
        ),
        ("format = 9", "the plan has format 9"),
        ("node_binary = '/nowhere'", "cannot run /nowhere as a node"),
        ("node_binary = '/etc/passwd'", "it is not executable"),
    ] {
        let error = refused(toml);
        assert!(error.contains(says), "{toml}: {error}");
    }
}

#[test]
fn a_script_that_makes_nodes_forget_too_close_to_another_fault_is_refused() {
    let steps = |between: &str| {
        format!(
            "nodes = 3\n[scenario]\nname = 'close'\nsummary = 'close'\n\
             [[scenario.step]]\ninject = 'kill n2'\nas = 'crash'\n\
             [[scenario.step]]\nheal = 'crash'\n{between}\
             [[scenario.step]]\ninject = 'damage n1: wipe'\n"
        )
    };
    let error = refused(&steps(""));
    let says = "step 3, `damage n1: wipe`, makes a node forget what it acknowledged, and step 1, \
                `kill n2`, may keep others from having it";
    assert!(
        error.contains(says) && error.contains("`wait = \"4s\"`"),
        "{error}"
    );
    plan(&steps("[[scenario.step]]\nwait = '4s'\n")).unwrap();
    plan(&format!("unsurvivable = true\n{}", steps(""))).unwrap();
}

#[test]
fn an_unknown_key_in_a_file_is_named_with_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("plan.toml");
    std::fs::write(&path, "seed = 1\nnodez = 5\n").unwrap();
    let error = read(&path).unwrap_err().to_string();
    assert!(
        error.contains("nodez") && error.contains("line 2"),
        "{error}"
    );
}

#[test]
fn a_defect_chooses_the_attack_that_finds_it_unless_told_otherwise() {
    let plan_of = |more: &str| plan(&format!("defects = ['ack_on_append']\n{more}")).unwrap();
    assert_eq!(plan_of("").workload, WorkloadName::SET);
    assert_eq!(plan_of("").nemesis, Nemesis::IsolateLeader);
    assert_eq!(
        plan_of("workload = 'register'").workload,
        WorkloadName::REGISTER
    );
    let hidden = plan("defects = ['no_log_check_in_vote']").unwrap();
    assert_eq!(hidden.node_flags, ["--pre-vote=off", "--check-quorum=off"]);
    assert_eq!(plan(&hidden.to_toml()).unwrap(), hidden);
    let told = plan("defects = ['no_log_check_in_vote']\nnode_flags = []").unwrap();
    assert!(told.node_flags.is_empty());
}

/// What flags make of a file: its faults, or the refusal.
fn over(flags: Draft, file: &str) -> Result<Plan, String> {
    let file = toml::from_str(file).unwrap();
    let made = layer::over(flags, file, &Targets::default(), || 7);
    made.map(|(plan, _)| plan)
        .map_err(|error| error.to_string())
}

const OWN: &str = "nodes = 5\ntime = '12s'\nnemesis = 'mixed'\nseed = 1\n\
                   [[fault]]\nid = 1\nat_ms = 7000\nfor_ms = 2000\nfault = 'kill n4'\n";

#[test]
fn the_faults_of_a_file_stay_whatever_flags_say() {
    let flags = |text: &str| toml::from_str::<Draft>(text).unwrap();
    let own = over(Draft::default(), OWN).unwrap().schedule;
    assert_eq!(own.faults.len(), 1);
    for text in [
        "time = '20s'",
        "seed = 2",
        "nodes = 7",
        "nemesis = 'mixed'",
        "rate = 50",
    ] {
        let plan = over(flags(text), OWN).unwrap();
        assert_eq!(plan.schedule, own, "{text}");
    }
    assert_eq!(over(flags("seed = 2"), OWN).unwrap().seed, 2);
    for (text, words) in [
        (
            "nemesis = 'kill'",
            ["--nemesis kill contradicts", "has a fault of its own"],
        ),
        ("nodes = 3", ["--nodes 3 contradicts", "n4"]),
        (
            "time = '8s'\nseed = 3",
            ["--time 8s contradicts", "heals at 9000 ms"],
        ),
    ] {
        let error = over(flags(text), OWN).unwrap_err();
        for word in words.iter().chain(&["remove the plan's [[fault]] tables"]) {
            assert!(error.contains(word), "{text}: {error}");
        }
    }
    // What is wrong without flags is no flag's fault.
    let wrong = OWN.replace("n4", "n9");
    let error = over(flags("time = '20s'"), &wrong).unwrap_err();
    assert!(!error.contains("--time") && error.contains("n9"), "{error}");
}

#[test]
fn a_file_without_faults_has_them_drawn_for_the_flags() {
    let flags = |text: &str| toml::from_str::<Draft>(text).unwrap();
    for file in ["seed = 1", "seed = 1\nfault = []"] {
        let drawn = over(flags("nemesis = 'kill'"), file).unwrap();
        assert!(!drawn.schedule.faults.is_empty(), "{file}");
    }
    assert!(
        !over(flags("time = '20s'"), "seed = 1")
            .unwrap()
            .schedule
            .faults
            .is_empty()
    );
    let none = over(flags("time = '20s'"), "seed = 1\nfault = []").unwrap();
    assert!(none.schedule.faults.is_empty(), "an empty schedule is one");
}

#[test]
fn the_steps_of_a_scenario_stay_whatever_flags_say() {
    let file = "nodes = 3\n[scenario]\nname = 'x'\nsummary = 'x'\n\
                [[scenario.step]]\ninject = 'kill n3'\n[[scenario.step]]\nwait = '5s'\n";
    let flags = |text: &str| toml::from_str::<Draft>(text).unwrap();
    assert!(over(flags("time = '20s'\nnemesis = 'none'"), file).is_ok());
    for (text, words) in [
        (
            "nemesis = 'kill'",
            "--nemesis kill contradicts the plan: it has steps of its own",
        ),
        ("nodes = 2", "--nodes 2 contradicts the plan"),
        ("time = '2s'", "--time 2s contradicts the plan"),
    ] {
        let error = over(flags(text), file).unwrap_err();
        assert!(error.contains(words), "{text}: {error}");
        assert!(error.contains("or change the plan's steps"), "{error}");
    }
}

#[test]
fn nodes_have_all_the_time_to_come_back_that_their_target_grants_them() {
    let bound = |toml: &str| plan(toml).unwrap().recovery_bound;
    assert_eq!(bound(""), Span::from_secs(15));
    // A JVM on a busy machine.
    assert_eq!(bound("target = 'zookeeper'"), Span::from_secs(35));
    let own = "target = 'zookeeper'\nrecovery_bound = '9s'";
    assert_eq!(bound(own), Span::from_secs(9));
}

#[test]
fn a_system_has_as_many_nodes_as_it_needs() {
    let error = refused("target = 'nats'\nworkload = 'set'\nnodes = 1");
    let says = "nodes = 1 is out of bounds: it must be from 2 to 50";
    assert_eq!(error, says);
}

#[test]
fn a_plan_tells_what_is_asked_of_registers_that_have_no_compare_and_set() {
    let plain = plan("target = 'etcd'\nworkload = 'register'\nseed = 1").unwrap();
    let without = "tells_leader = true\nwithout = [\"cas\"]";
    let stored = plain.to_toml().replace("tells_leader = true", without);
    let told = |plan: &Plan| plan.to_string().contains("compare-and-set");
    assert!(told(&plain) && !told(&plan(&stored).unwrap()), "{stored}");
}

/// Plans as people write them, and as they are stored.
fn samples() -> Vec<String> {
    let scenarios = SCENARIOS.iter().map(|(_, text)| (*text).to_owned());
    let written = [
        "seed = 7\nnemesis = 'mixed'\nnodes = 3\ntime = '20s'\nworkload = 'set'\n",
        "target = 'etcd'\nseed = 3\nnemesis = 'kill'\n[options]\nreads = 'serializable'\n",
        "node_flags = ['--pre-vote=off']\ndefects = ['vote_for_everybody']\nop_timeout = '500ms'\n",
        "directories = 'strict'\ntcp_backoff = 'kernel'\nunsurvivable = true\nreaders = 2\n",
        OWN,
    ];
    let written = written.map(str::to_owned);
    let stored = ["seed = 42", written[0].as_str(), written[1].as_str()];
    let stored = stored.map(|text| plan(text).unwrap().to_toml());
    let kept = kept("plan.toml");
    scenarios.chain(written).chain(stored).chain(kept).collect()
}

#[test]
fn plans_fuzzed() {
    fuzz("plans", samples(), |text| {
        let read = |text: &str| {
            let draft = parse(text, Path::new("plan.toml"));
            draft.and_then(|draft| draft.validate(&Targets::default(), || 7))
        };
        let plan = match read(text) {
            Ok(plan) => plan,
            Err(error) => {
                assert!(!error.to_string().is_empty());
                return false;
            }
        };
        let addresses = vec![Ipv4Addr::LOCALHOST; usize::from(plan.processes())];
        let node = NodeSpec {
            id: plan.nodes,
            addresses: &addresses,
            members: plan.nodes,
            cluster: "c",
            data_dir: Path::new("/run/n1/data"),
            seed: plan.seed,
            defects: &plan.defects,
            flags: &plan.node_flags,
            binary: None,
        };
        plan.on_trial(&Targets::default()).command(&node);
        let stored = plan.to_toml();
        assert_eq!(read(&stored).unwrap(), plan, "{stored}");
        true
    });
}

#[test]
fn a_draft_over_another_keeps_all_that_it_says() {
    let mut drafts: Vec<Draft> = samples()
        .iter()
        .map(|text| toml::from_str(text).unwrap())
        .collect();
    drafts.push(Draft {
        seed: Some(u64::MAX),
        ..Draft::default()
    });
    for draft in drafts {
        assert_eq!(draft.clone().or(Draft::default()), draft);
        assert_eq!(Draft::default().or(draft.clone()), draft);
    }
    let file: Draft = toml::from_str("seed = 1\nreaders = 2\nnode_flags = ['--a']").unwrap();
    let flags: Draft = toml::from_str("concurrency = 3\nnode_flags = []").unwrap();
    let both = flags.or(file);
    assert_eq!(
        (both.seed, both.concurrency, both.readers),
        (Some(1), Some(3), None)
    );
    assert_eq!(both.node_flags, Some(Vec::new()));
}

/// A plan takes a description along, and may be changed by hand.
#[test]
fn a_description_in_a_plan_is_checked_as_one_in_a_file() {
    let stored = plan("target = 'etcd'\nseed = 1\nnemesis = 'none'")
        .unwrap()
        .to_toml();
    let told = refused(&stored.replace("--name=n{id}", "--name=n{idd}"));
    assert!(told.contains("there is nothing called {idd}"), "{told}");
}

#[test]
fn a_run_has_a_node_more_than_an_option_wants_replicas() {
    let nodes = |wait: &str, nodes| {
        let draft = Draft {
            target: Some("redis".to_owned()),
            options: Some([("wait".to_owned(), wait.to_owned())].into()),
            nodes,
            ..Draft::default()
        };
        let plan = draft.validate(&Targets::default(), || 7);
        plan.map_or_else(|error| error.to_string(), |plan| plan.nodes.to_string())
    };
    assert_eq!([nodes("0", Some(1)), nodes("2", Some(3))], ["1", "3"]);
    assert_eq!([nodes("1", None), nodes("6", None)], ["5", "7"]);
    let words = "nodes = 2 is out of bounds: it must be from 3 to 50";
    assert_eq!(nodes("2", Some(2)), words);
}
