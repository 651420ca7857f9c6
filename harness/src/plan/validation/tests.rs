//! Tests of plan validation and of renamed keys.

use super::*;
use crate::plan::SCENARIOS;
use crate::plan::draft::HIDDEN_KEYS;
use crate::plan::files::parse;
use crate::plan::layer::tests::apply as over;
use crate::target::NodeSpec;
use crate::target::system::Protocol;
use crate::tests::fuzz::{finding_files, fuzz};
use crate::tests::{draft, plan};
use ordeal_workloads::WorkloadName;
use std::net::Ipv4Addr;

/// Returns the key and the minimum of an out-of-range error.
fn out_of_range(result: Result<Plan, PlanError>) -> (&'static str, String) {
    match result {
        Err(PlanError::OutOfRange { key, min, .. }) => (key, min),
        other => panic!("{other:?}"),
    }
}

#[test]
fn same_seed_gives_identical_plan_text() {
    let text = |seed: u64| plan(&format!("seed = {seed}")).unwrap().to_toml();
    assert_eq!(text(42), text(42));
    assert_ne!(text(42), text(43));
    let stored = plan(&text(42)).unwrap();
    assert!(!stored.faults.episodes().is_empty() && stored == plan("seed = 42").unwrap());
}

#[test]
fn invalid_settings_are_rejected() {
    let plans = [
        "nodes = 0",
        "nodes = 2000",
        "time = '500ms'",
        "time = '9000h'",
        "rate = 0",
        "concurrency = 1000",
        "op_timeout = '0s'",
        "nemesis = 'lying-fsync'",
        "format = 9",
        "node_binary = '/nowhere'",
        "node_binary = '/etc/passwd'",
        "node_binary = '/etc'",
        "target = 'etcd'; node_binary = '/bin/sh'",
        "target = 'postgres'; nemesis = 'bit-flip'",
        "target = 'nats'; workload = 'bank'",
        "options.reads = 'local'",
        "workload = 'queue'; readers = 2",
        "workload = 'set'; mix.shares.queue = 1",
        "target = 'etcd'; fault = [{ id = 1, at_ms = 1, for_ms = 1, fault = 'step-down' }]",
        "fault = [{ id = 1, at_ms = 1, for_ms = 9, fault = 'kill n2' }, \
         { id = 2, at_ms = 20, for_ms = 9, fault = 'damage n1: wipe' }]",
    ];
    let errors = plans.map(|toml| format!("{toml} => {}", plan(toml).expect_err(toml)));
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn unknown_names_are_rejected() {
    for (toml, name) in [
        ("workload = 'casino'", "casino"),
        ("target = 'paxos'", "paxos"),
        ("nemesis = 'storm'", "storm"),
        ("defects = ['fast']", "fast"),
    ] {
        let error = plan(toml).unwrap_err();
        assert!(matches!(error, PlanError::Name(_)), "{error}");
        assert!(error.to_string().contains(name), "{error}");
    }
    let [network, disk] = ["network = 'token-ring'", "disk = 'floppy'"].map(plan);
    assert!(matches!(network, Err(PlanError::Network(_))));
    assert!(matches!(disk, Err(PlanError::Invalid(_))));
}

#[test]
fn scenario_rejects_data_loss_near_another_fault() {
    let steps = |between: &str| {
        format!(
            "nodes = 3\n[scenario]\nname = 'close'\nsummary = 'close'\n\
             [[scenario.step]]\ninject = 'kill n2'\nas = 'crash'\n\
             [[scenario.step]]\nheal = 'crash'\n{between}\
             [[scenario.step]]\ninject = 'damage n1: wipe'\n"
        )
    };
    let close = parse(&steps(""), Path::new("close.toml")).unwrap();
    insta::assert_snapshot!(validate(close, &Targets::default(), || 7).unwrap_err());
    plan(&steps("[[scenario.step]]\nwait = '4s'\n")).unwrap();
    plan(&format!("unsurvivable = true\n{}", steps(""))).unwrap();
}

#[test]
fn unknown_key_is_reported_without_old_names() {
    let error = parse("seed = 1\nnodez = 5\n", Path::new("plan.toml")).unwrap_err();
    let message = error.to_string();
    let mut aliases = HIDDEN_KEYS.aliases.iter();
    assert!(aliases.all(|alias| message.contains(alias.new) && !message.contains(alias.old)));
    insta::assert_snapshot!(message);
}

#[test]
fn defect_recipe_fills_only_unset_settings() {
    let plan_of = |more: &str| plan(&format!("defects = ['ack_on_append']\n{more}")).unwrap();
    assert_eq!(plan_of("").clients.workload, WorkloadName::SET);
    assert_eq!(plan_of("").injection.nemesis, Nemesis::IsolateLeader);
    let named = plan_of("workload = 'register'");
    assert_eq!(named.clients.workload, WorkloadName::REGISTER);
    let masked = plan("defects = ['no_log_check_in_vote']").unwrap();
    assert_eq!(
        masked.cluster.node_flags,
        ["--pre-vote=off", "--check-quorum=off"]
    );
    assert_eq!(plan(&masked.to_toml()).unwrap(), masked);
    let explicit = plan("defects = ['no_log_check_in_vote']\nnode_flags = []").unwrap();
    assert!(explicit.cluster.node_flags.is_empty());
}

#[test]
fn recovery_bound_covers_the_restart_timeout() {
    let bound = |toml: &str| plan(toml).unwrap().phases.recovery_bound;
    assert_eq!(bound(""), Span::from_secs(15));
    // ZooKeeper has a restart timeout of 30 s.
    assert_eq!(bound("target = 'zookeeper'"), Span::from_secs(35));
    let explicit = "target = 'zookeeper'\nrecovery_bound = '9s'";
    assert_eq!(bound(explicit), Span::from_secs(9));
}

#[test]
fn target_and_its_options_set_the_minimum_cluster_size() {
    let redis = |wait, more| {
        plan(&format!(
            "target = 'redis'; options.wait = '{wait}'; {more}"
        ))
    };
    let sizes = [(0, "nodes = 1"), (2, "nodes = 3"), (1, ""), (6, "")];
    let sizes = sizes.map(|(wait, more)| redis(wait, more).unwrap().cluster.nodes);
    assert_eq!(sizes, [1, 3, 3, 7]);
    assert_eq!(out_of_range(redis(2, "nodes = 2")), ("nodes", "3".into()));
    let too_few = over("nodes = 1", &with_system("nodes = 2"));
    assert_eq!(out_of_range(too_few), ("nodes", "2".into()));
}

/// Returns a plan with an embedded description that has the extra `keys`.
fn with_system(keys: &str) -> String {
    format!(
        "[system]\nname = 'kv'\nworkloads = ['register']\nport = 80\ncommand = ['kv', '{{id}}']\n\
         client.command = ['client']\n{keys}\n"
    )
}

/// The description in a plan may have been edited by hand.
#[test]
fn embedded_description_is_validated() {
    let edited = with_system("").replace("{id}", "{idd}");
    let errors = [edited, with_system("client.at_once = 0")]
        .map(|file| over("seed = 1", &file).unwrap_err().to_string());
    assert!(errors[0].contains("{idd}") && errors[1].contains("at_once"));
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn protocol_survives_flags_and_storage() {
    for (keys, protocol) in [
        ("", Protocol::V1),
        ("client.tells_leader = true", Protocol::V1),
        ("client.reports_leader = true", Protocol::V2),
        ("settle_time = '1s'", Protocol::V2),
        ("settle_time = '1s'\nclient.protocol = 1", Protocol::V1),
        ("client.protocol = 2", Protocol::V2),
    ] {
        let first = over("nodes = 3", &with_system(keys)).unwrap();
        let second = over("rate = 9", &first.to_toml()).unwrap();
        let stored: Plan = toml::from_str(&second.to_toml()).unwrap();
        assert_eq!(
            stored.cluster.system.unwrap().client.protocol(),
            protocol,
            "{keys}"
        );
    }
}

/// `released.toml` is the output of `ordeal run --dry-run` in a released version.
#[test]
fn old_style_target_is_stored_as_released() {
    let released = include_str!("released.toml");
    let mut draft = draft(released);
    // Generate the exclusions again, but keep the faults, which a later planner may change.
    let faults = draft.fault.take().unwrap();
    let mut plan = validate(draft, &Targets::default(), || 7).unwrap();
    let faults = faults
        .iter()
        .map(|planned| planned.with(planned.fault.parse().unwrap()));
    plan.faults = Faults::Schedule(FaultPlan {
        faults: faults.collect(),
    });
    plan.injection.timing.await_elections = false;
    plan.injection.timing.await_recovery = false;
    assert_eq!(plan.to_toml(), released);
}

#[test]
fn renamed_keys_accept_either_spelling_but_not_both() {
    let values = ["3", "'20s'", "{ clock = 'unavailable' }", "true"];
    let base = "fault = []\nconcurrency = 1\n";
    let stored = |line: &str| plan(&format!("{base}{line}")).unwrap().to_toml();
    let mut errors = Vec::new();
    for (alias, value) in HIDDEN_KEYS.aliases.iter().zip(values) {
        let [old, new] = [alias.old, alias.new].map(|key| format!("{key} = {value}\n"));
        assert_ne!(stored(&old), stored(""), "{old}");
        assert_eq!(stored(&new), stored(&old), "{new}");
        assert!(stored(&new).contains(alias.old) && !stored(&new).contains(alias.new));
        let edited = stored(&new).replace(alias.old, alias.new);
        let reread: Plan = toml::from_str(&edited).unwrap();
        assert_eq!(reread.to_toml(), stored(&old));
        assert!(toml::to_string(&draft(&new)).unwrap().contains(alias.old));
        let error = toml::from_str::<Draft>(&format!("{old}{new}")).unwrap_err();
        assert!(error.message().contains(alias.old) && error.message().contains(alias.new));
        errors.push(error.message().to_owned());
    }
    assert_eq!(errors.len(), HIDDEN_KEYS.aliases.len());
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn range_errors_name_the_key_as_spelled() {
    let old = "patient";
    let new = "long_timeout_clients";
    for (key, other) in [(old, new), (new, old)] {
        let wrong = format!("{key} = 5000");
        let right = format!("{other} = 1");
        assert_eq!(out_of_range(over("", &wrong)).0, key);
        assert_eq!(out_of_range(over(&wrong, &right)).0, key);
    }
    for key in ["whole_read_timeout", "full_read_timeout"] {
        assert_eq!(out_of_range(over("", &format!("{key} = '0s'"))).0, key);
    }
}

/// Returns sample plans, both hand-written and stored.
fn samples() -> Vec<String> {
    let scenarios = SCENARIOS.iter().map(|(_, text)| (*text).to_owned());
    let written = [
        "seed = 7\nnemesis = 'mixed'\nnodes = 3\ntime = '20s'\nworkload = 'set'\n",
        "target = 'etcd'\nseed = 3\nnemesis = 'kill'\n[options]\nreads = 'serializable'\n",
        "node_flags = ['--pre-vote=off']\ndefects = ['vote_for_everybody']\nop_timeout = '500ms'\n",
        "directories = 'strict'\ntcp_backoff = 'kernel'\nunsurvivable = true\nreaders = 2\n",
        "long_timeout_clients = 2\nfull_read_timeout = '20s'\nadmin_commands = false\n",
        "nodes = 5\ntime = '12s'\n[[fault]]\nid = 1\nat_ms = 7000\nfor_ms = 2000\n\
         fault = 'kill n4'\n",
    ];
    let written = written.map(str::to_owned);
    let stored = ["seed = 42", written[0].as_str(), written[1].as_str()];
    let stored = stored.map(|text| plan(text).unwrap().to_toml());
    let kept = finding_files("plan.toml");
    scenarios.chain(written).chain(stored).chain(kept).collect()
}

#[test]
fn plans_fuzzed() {
    fuzz("plans", samples(), |text| {
        let read = |text: &str| {
            let draft = parse(text, Path::new("plan.toml"));
            draft.and_then(|draft| validate(draft, &Targets::default(), || 7))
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
            id: plan.cluster.nodes,
            addresses: &addresses,
            members: plan.cluster.nodes,
            cluster: "c",
            data_dir: Path::new("/run/n1/data"),
            seed: plan.seed,
            defects: &plan.cluster.defects,
            flags: &plan.cluster.node_flags,
            binary: None,
        };
        plan.resolve_target(&Targets::default())
            .target
            .command(&node);
        let stored = plan.to_toml();
        assert_eq!(read(&stored).unwrap(), plan, "{stored}");
        true
    });
}

#[test]
fn merging_drafts_keeps_every_setting() {
    let mut drafts: Vec<Draft> = samples().iter().map(|text| draft(text)).collect();
    drafts.push(Draft {
        seed: Some(u64::MAX),
        ..Draft::default()
    });
    for draft in drafts {
        assert_eq!(draft.clone().or(Draft::default()), draft);
        assert_eq!(Draft::default().or(draft.clone()), draft);
    }
    let file = draft("seed = 1\nreaders = 2\nnode_flags = ['--a']");
    let merged = draft("concurrency = 3\nnode_flags = []").or(file);
    let numbers = (merged.seed, merged.concurrency, merged.readers);
    assert_eq!(numbers, (Some(1), Some(3), None));
    assert_eq!(merged.node_flags, Some(Vec::new()));
    for (target, kept) in [("", ", b = '1'"), ("target = 'redis'", "")] {
        let file = draft("target = 'etcd'\noptions = { a = '1', b = '1' }");
        let merged = draft(&format!("{target}\noptions = {{ a = '2' }}")).or(file);
        let expected = draft(&format!("options = {{ a = '2'{kept} }}"));
        assert_eq!(merged.options, expected.options);
    }
}
