//! Known findings: `ordeal accept`, and the runs and campaigns that apply its file.

use crate::builds::{PLAN, mark_unfinished};
use crate::script::{assert_contains, assert_error, assert_exit, script};
use crate::simulation::{
    Behavior, EARLY_ACK, INVENTED_VALUES, Incident, PANIC, STALE_READS, simulated_ordeal,
};
use crate::terminal::Terminal;
use crate::{Array, Results, edit, read, stderr, stdout, words};
use ordeal_nemesis::Node;
use std::time::Duration;

tests! {
    accepted_bug_passes_until_another_appears,
    known_findings_stop_neither_a_run_nor_a_campaign,
    known_loss_lets_only_an_unrelated_finding_stop_a_run,
    only_a_new_finding_pauses_a_run,
    crash_entry_names_the_function_or_gets_a_warning,
    accepted_crash_of_an_unknown_format_hides_no_other,
    side_effect_is_known_only_next_to_its_finding,
    accepted_entry_has_no_side_effects_on_other_objects,
    entry_that_nearly_matches_is_explained,
    expired_entry_no_longer_applies,
    known_crash_is_restarted_and_the_run_goes_on,
    log_pattern_narrows_an_entry,
    log_pattern_covers_the_life_of_the_answering_process,
    crash_without_the_logged_line_stops_a_run,
    resumed_campaign_applies_the_current_entries,
    known_bug_does_not_pass_a_run_that_tested_too_little,
    accept_rejects_bad_input_and_changes_nothing,
}

const RUN: &str = "run plan.toml --target ./kv --results .";

/// Returns a directory with the target `./kv`, and a run that found its stale reads.
fn with_stale_reads() -> Results {
    let results = Results::new();
    results.build_kv(&[STALE_READS]);
    results.write("plan.toml", format!("seed = 1\n{PLAN}"));
    results.simulated(RUN, 1);
    results
}

fn accepted_bug_passes_until_another_appears() {
    let results = with_stale_reads();
    let accept = "accept runs/latest --reason lease+bug --link https://bugs.invalid/7";
    assert_contains(
        &stdout(&results.simulated(accept, 0)),
        &["hides", "every stale read"],
    );
    let file = read(results.at("kv/known.toml"));
    results.simulated(accept, 0);
    assert_eq!(read(results.at("kv/known.toml")), file);

    let printed = stdout(&results.simulated(&format!("{RUN} --seed 2"), 0));
    assert!(
        printed.starts_with("KNOWN") && !printed.contains("VALID"),
        "{printed}"
    );
    assert_contains(&printed, &["lease bug", "https://bugs.invalid/7"]);
    let verdict = results.verdict();
    assert_eq!(verdict["consistency"]["validity"], "invalid");
    assert_eq!(verdict["findings"][0]["known"]["reason"], "lease bug");
    let junit = results.read("junit.xml");
    assert_contains(
        &junit,
        &[
            "failures=\"0\" errors=\"0\"",
            "<skipped message=\"lease bug",
        ],
    );
    // The run directory has all that its verdict depends on.
    results.exits("check runs/latest", 0);
    results.write("none.toml", "");
    results.exits("check runs/latest --known none.toml", 1);

    results.build_kv(&[STALE_READS, EARLY_ACK]);
    assert_contains(
        &stdout(&results.simulated(RUN, 1)),
        &["not known", "lost write"],
    );
    let verdict = results.verdict();
    assert_ne!(verdict["groups"][0]["symptom"], "stale read");
    assert!(verdict["findings"][0]["known"].is_null());
}

fn known_findings_stop_neither_a_run_nor_a_campaign() {
    let results = with_stale_reads();
    results.simulated(&format!("{RUN} --stop-on-violation"), 1);
    assert!(results.verdict()["interrupted"].is_string());
    results.simulated("accept runs/latest --reason r --known shared.toml", 0);
    results.simulated(&format!("{RUN} --stop-on-violation --known shared.toml"), 0);
    assert!(results.verdict()["interrupted"].is_null());

    let unused = "[[finding]]\nkind = 'duplicated write'\nreason = 'rare'\n";
    results.write("shared.toml", read(results.at("shared.toml")) + unused);
    let flags = "--runs 2 --jobs 1 --stop-at-first --known shared.toml";
    let printed = stdout(&results.simulated(&format!("{RUN} {flags}"), 0));
    assert_contains(
        &printed,
        &[
            "KNOWN: 2 runs: 2 known",
            "never met: every duplicated write",
        ],
    );
    let junit = read(results.at("campaigns/seeds-1/junit.xml"));
    assert_contains(&junit, &["failures=\"0\" errors=\"0\" skipped=\"2\""]);
    results.simulated("accept campaigns/seeds-1 --reason r", 0);
    assert_contains(&read(results.at("kv/known.toml")), &["stale read"]);
}

fn known_loss_lets_only_an_unrelated_finding_stop_a_run() {
    let results = Results::new();
    let entry = "[[finding]]\nkind = 'lost write'\nreason = 'r'\nside_effects = true\n";
    results.write("known.toml", entry);
    let file = results.at("known.toml");
    let plan = results.plan(&format!("seed = 1\nworkload = 'register'\n{PLAN}"));
    let stopping = [&*plan, "--stop-on-violation"];
    let with_entry = [&stopping[..], &["--known", file.to_str().unwrap()]].concat();
    let has_stopped = |behavior, flags: &[&str]| {
        results.simulate_with(behavior, flags);
        results.verdict()["interrupted"].is_string()
    };

    // Clients see the loss as a stale read before the final reads prove it.
    assert!(has_stopped(Behavior::with(EARLY_ACK), &stopping));
    assert!(!has_stopped(Behavior::with(EARLY_ACK), &with_entry));

    let inventing = Behavior {
        invents_values_from: Some(Duration::from_secs(2)),
        ..Behavior::default()
    };
    assert!(has_stopped(inventing, &with_entry));
    let kind = &results.verdict()["findings"][0]["kind"];
    assert_eq!(kind, "read of an unwritten value");
}

fn only_a_new_finding_pauses_a_run() {
    let results = Results::new();
    let entry = "[[finding]]\nkind = 'lost write'\nreason = 'r'\nside_effects = true\n";
    results.write("known.toml", entry);
    let plan = format!("seed = 1\nworkload = 'register'\n{PLAN}");
    results.write("plan.toml", plan);
    let start = |defect| {
        results.build_kv(&[defect]);
        let line = format!("{RUN} --known known.toml --pause-on-violation");
        Terminal::start(results.enter(simulated_ordeal(&words(&line))))
    };

    let mut known = start(EARLY_ACK);
    known.expect("KNOWN");
    assert_eq!(known.exit_code(), Some(0));

    let mut new = start(INVENTED_VALUES);
    new.expect("frozen");
    new.enter("continue", "VIOLATED");
    assert_eq!(new.exit_code(), Some(1));
}

fn crash_entry_names_the_function_or_gets_a_warning() {
    let results = Results::new();
    let behavior = Behavior {
        incidents: vec![(Duration::from_millis(2500), Incident::Crash(Node(2)))],
        ..Behavior::default()
    };
    assert_exit(&results.simulate_plan(behavior, PLAN), 3);
    let course = read(results.latest("course.json"));
    let crash_with = |report: &str| {
        let edited = course.replace(&format!("\"panic\": \"{PANIC}\","), report);
        assert_ne!(edited, course);
        std::fs::write(results.latest("course.json"), edited).unwrap();
    };
    let crash_in = |function| crash_with(&format!("\"panic\": \"panic: nil [in {function}]\","));
    let accept = || stdout(&results.exits("accept runs/latest --reason r", 0));
    let check = |code| stdout(&results.exits("check runs/latest --known known.toml", code));

    crash_in("main.apply");
    assert!(!accept().contains("may hide"));
    assert!(!check(0).contains("may hide"));
    crash_in("main.send");
    check(3);

    // Version 0.1.1 wrote no function, and no end of the log.
    edit(&results.at("known.toml"), "log_end = \"\"\n", "");
    edit(&results.at("known.toml"), " [in main.apply]", "");
    for printed in [check(0), accept()] {
        assert_contains(&printed, &["to narrow it", "main.send"]);
    }

    for report in ["", "\"panic\": \"libc: free(): invalid pointer\","] {
        results.write("known.toml", "");
        crash_with(report);
        assert_contains(&accept(), &["may hide other crashes"]);
    }
}

fn accepted_crash_of_an_unknown_format_hides_no_other() {
    let results = Results::new();
    let behavior = Behavior {
        incidents: vec![(Duration::from_millis(2500), Incident::Crash(Node(2)))],
        ..Behavior::default()
    };
    assert_exit(&results.simulate_plan(behavior, PLAN), 3);
    let crash_after = |reason: &str| {
        let path = results.latest("course.json");
        let mut course: serde_json::Value = serde_json::from_str(&read(&path)).unwrap();
        course["deaths"][0]["panic"].take();
        course["deaths"][0]["log_tail"] = [reason, "fatal: giving up"].into();
        std::fs::write(path, course.to_string()).unwrap();
    };
    let check = |code| stdout(&results.exits("check runs/latest --known known.toml", code));

    crash_after("gap at 7");
    let accepted = results.exits("accept runs/latest --reason r", 0);
    assert_contains(&stdout(&accepted), &["known.schema.json"]);
    assert!(read(results.at("known.toml")).starts_with("#:schema ./known.schema.json\n"));
    assert!(read(results.at("known.schema.json")).contains("log_end"));
    crash_after("gap at 12");
    assert!(!check(0).contains("may hide"));
    crash_after("bad term");
    assert_contains(&check(3), &["near miss", "`log_end`"]);

    // The entry for an identified crash covers no other crash that follows the same report.
    let panic = "thread 'main' panicked at src/log.rs:8:1:\nno entry";
    let crash_with = |status: &str, log: &str| {
        let path = results.latest("course.json");
        let mut course: serde_json::Value = serde_json::from_str(&read(&path)).unwrap();
        course["deaths"][0]["status"] = status.into();
        course["deaths"][0]["panic"] = panic.replace('\n', " ").into();
        course["deaths"][0]["log_tail"] = log.lines().collect();
        std::fs::write(path, course.to_string()).unwrap();
    };
    crash_with("exit status: 101", panic);
    results.exits("accept runs/latest --reason panic", 0);
    assert!(!check(0).contains("may hide"));
    crash_with("exit status: 1", &format!("{panic}\n\ngiving up"));
    check(3);
}

fn side_effect_is_known_only_next_to_its_finding() {
    let results = with_stale_reads();
    let entry = "[[finding]]\nkind = 'lost write'\nreason = 'r'\nside_effects = true\n";
    results.write("kv/known.toml", entry);
    results.simulated(RUN, 1);
    results.build_kv(&[STALE_READS, EARLY_ACK]);
    results.simulated(RUN, 0);
    results.write("strict.toml", entry.replace("true", "false"));
    results.exits("check runs/latest --known strict.toml", 1);
}

fn accepted_entry_has_no_side_effects_on_other_objects() {
    let results = with_stale_reads();
    results.build_kv(&[STALE_READS, EARLY_ACK]);
    results.simulated(RUN, 1);
    results.simulated("accept runs/latest --reason r --finding lost+write", 0);

    results.exits("check runs/latest --known kv/known.toml", 1);
    results.simulated("accept runs/latest --reason r", 0);
    results.exits("check runs/latest --known kv/known.toml", 0);
}

fn entry_that_nearly_matches_is_explained() {
    let results = Results::new();
    let behavior = Behavior {
        incidents: vec![(Duration::from_millis(2500), Incident::Crash(Node(2)))],
        ..Behavior::default()
    };
    assert_exit(&results.simulate_plan(behavior, PLAN), 3);

    let last_word = PANIC.rsplit(' ').next().unwrap();
    for (key, expected) in [
        (
            "target = 'KV'",
            &["it is for \"KV\", but the target is"][..],
        ),
        (
            "workload = 'registr'",
            &["\"registr\" is no workload", "covers nothing"],
        ),
        (
            &format!("message = '{last_word}'"),
            &["near miss", "`message`"],
        ),
    ] {
        results.write(
            "k.toml",
            format!("[[finding]]\nkind = 'crash'\nreason = 'r'\n{key}"),
        );
        let output = results.exits("check runs/latest --known k.toml", 3);
        assert_contains(&(stderr(&output) + &stdout(&output)), expected);
    }

    // A file may be shared with other targets.
    results.write(
        "k.toml",
        "[[finding]]\nkind = 'crash'\nreason = 'r'\ntarget = 'etcd'",
    );
    let output = results.exits("check runs/latest --known k.toml", 3);
    assert!(!stderr(&output).contains("warning"));
}

fn expired_entry_no_longer_applies() {
    let results = with_stale_reads();
    results.simulated("accept runs/latest --reason r --expires 9999-01-01", 0);
    results.simulated(RUN, 0);
    edit(&results.at("kv/known.toml"), "9999", "2001");
    assert_contains(
        &stderr(&results.simulated(RUN, 1)),
        &["expired after 2001-01-01"],
    );
}

/// Returns true if an operation succeeded in the last two seconds of the latest run's main phase.
fn has_served_at_the_end(results: &Results) -> bool {
    let parse = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    let course = parse(&read(results.latest("course.json")));
    let end = course["phases"]["stopped"].as_u64().unwrap();
    let history = read(results.latest("history.jsonl"));
    let mut successes = history.lines().map(parse).filter(|it| it["type"] == "ok");
    successes.any(|it| (end - 2_000_000_000..end).contains(&it["time"].as_u64().unwrap()))
}

fn known_crash_is_restarted_and_the_run_goes_on() {
    let results = Results::new();
    let crash = |ms, node| (Duration::from_millis(ms), Incident::Crash(Node(node)));
    let run = |plan: &str, flags: &[&str]| {
        let behavior = Behavior {
            incidents: vec![crash(2500, 2), crash(4000, 3)],
            ..Behavior::default()
        };
        let plan = results.plan(&format!("nodes = 3\nrate = 60\nconcurrency = 3\n{plan}"));
        results.simulate_with(behavior, &[&[&*plan], flags].concat())
    };
    let schedule =
        "time = '8s'\nfault = [{ id = 1, at_ms = 100, for_ms = 500, fault = 'pause n1' }]";
    let episodes = "nemesis = 'leader-churn'\ntime = '8s'";
    assert_exit(&run(schedule, &[]), 3);
    // That the nodes did not recover is no finding of its own.
    let findings = results.verdict()["findings"].clone();
    assert_eq!(
        (findings.items().len(), &findings[0]["count"]),
        (1, &2.into())
    );
    results.exits("accept runs/latest --reason r", 0);
    let file = results.at("known.toml");
    assert_contains(&read(&file), &["entry # is not there"]);
    // A node that is running, but does not serve, has another bug.
    results.exits("check runs/latest --known known.toml", 0);
    let course = read(results.latest("course.json"));
    let mut course: serde_json::Value = serde_json::from_str(&course).unwrap();
    for status in course["statuses"].as_array_mut().unwrap() {
        status["has_exited"] = false.into();
    }
    std::fs::write(results.latest("course.json"), course.to_string()).unwrap();
    results.exits("check runs/latest --known known.toml", 3);

    let flags = ["--known", file.to_str().unwrap(), "--stop-on-violation"];
    for plan in [schedule, episodes] {
        assert_exit(&run(plan, &flags), 0);
        assert!(has_served_at_the_end(&results), "{plan}");
        assert_eq!(results.finding("recovery")["validity"], "valid");
        assert!(results.main_ms() >= 8000, "{plan}");
    }
    let below_minimum = [&flags[..], &["--min-rounds", "50"]].concat();
    assert_exit(&run("time = '8s'", &below_minimum), 2);

    edit(&file, "is not there", "is corrupt");
    assert_exit(&run(schedule, &flags), 3);
}

fn resumed_campaign_applies_the_current_entries() {
    let results = Results::new();
    results.build_kv(&[STALE_READS]);
    results.write("plan.toml", format!("seed = 1\n{PLAN}"));
    results.simulated(&format!("{RUN} --runs 1"), 1);
    let resume = |code| {
        mark_unfinished(&results.at("campaigns/seeds-1"));
        results.simulated("campaign campaigns/seeds-1 --budget 0s", code);
    };
    results.simulated("accept campaigns/seeds-1 --reason r", 0);
    resume(0);
    std::fs::remove_file(results.at("kv/known.toml")).unwrap();
    resume(1);
}

fn log_pattern_narrows_an_entry() {
    let results = with_stale_reads();
    results.write("runs/latest/nodes/n1/log.txt", "lease renewed late\n");
    let accept = |pattern, code| {
        results.simulated(
            &format!("accept runs/latest --reason r --log {pattern}"),
            code,
        )
    };
    accept("lease.*lost", 64);
    assert!(!results.at("kv/known.toml").exists());
    accept("lease.*late", 0);
    results.exits("check runs/latest --known kv/known.toml", 0);
    results.simulated(RUN, 1);
}

fn log_pattern_covers_the_life_of_the_answering_process() {
    let stale_read = "wait = '12s'\nlet = 'old', is = '$leader'\ninject = 'isolate $old'\n\
                      wait = 'leader is not $old'\nwait = '3s'\nheal = 'all'";
    let restart = "inject = 'kill all'\nheal = 'all'\nwait = 'serves $all'\n";

    for (before, code) in [("", 0), (restart, 64)] {
        let results = Results::new();
        results.build_kv(&[STALE_READS]);
        let settings = "seed = 1\nnodes = 3\nworkload = 'register'\nrate = 50";
        results.plan(&script(settings, &format!("{before}{stale_read}")));
        results.simulated(RUN, 1);

        // Each node's first process has printed this line, over 10 s before the stale read.
        let mut times = "{\"origin_ns\":0}\n".to_owned();
        for node in Node::first(3) {
            results.write(&format!("runs/latest/nodes/{node}/log.txt"), "mode A\n");
            let mark = serde_json::json!({ "time": 1, "node": node, "bytes": 7 });
            times.extend([mark.to_string(), "\n".to_owned()]);
        }
        results.write("runs/latest/log-times.jsonl", times);
        results.simulated("accept runs/latest --reason r --log mode.A", code);
    }
}

fn crash_without_the_logged_line_stops_a_run() {
    let results = Results::new();
    let plan = results.plan(&format!("{PLAN}stop_on_violation = true"));
    let file = results.at("known.toml");

    for (log, is_known) in [("", true), ("log = 'never printed'", false)] {
        let entry = format!("[[finding]]\nkind = 'crash'\nreason = 'r'\n{log}");
        results.write("known.toml", entry);
        let behavior = Behavior {
            incidents: vec![(Duration::from_millis(2500), Incident::Crash(Node(2)))],
            ..Behavior::default()
        };

        let output = results.simulate_with(behavior, &[&plan, "--known", file.to_str().unwrap()]);
        assert_exit(&output, if is_known { 0 } else { 3 });
        assert_eq!(results.verdict()["interrupted"].is_null(), is_known);
    }
}

fn known_bug_does_not_pass_a_run_that_tested_too_little() {
    let results = with_stale_reads();
    results.simulated("accept runs/latest --reason r", 0);
    let steps = "['inject isolate $leader', 'wait 2s', 'heal all', 'wait no leader within 1s']";
    let plan = PLAN.split("time").next().unwrap();
    let scenario = format!("[scenario]\nname = 's'\nsummary = 's'\nstep = {steps}");
    results.write("plan.toml", format!("seed = 1\n{plan}{scenario}"));
    assert_contains(
        &stdout(&results.simulated(RUN, 2)),
        &["all findings are known, but"],
    );
}

fn accept_rejects_bad_input_and_changes_nothing() {
    let results = with_stale_reads();
    for (flags, culprit) in [
        ("--reason +", "reason"),
        ("--reason r --finding crash", "stale read"),
        ("--reason r --expires 2001-01-01", "2001-01-01"),
        ("--reason r --log (", "("),
        ("--reason r --known plan.toml", "plan.toml"),
        ("--reason r --known absent/known.toml", "absent/known.toml"),
    ] {
        let output = results.simulated(&format!("accept runs/latest {flags}"), 64);
        assert_error(&output, 64, &[culprit]);
    }
    let preview = results.simulated("accept runs/latest --reason r --dry-run", 0);
    assert_contains(&stdout(&preview), &["[[finding]]"]);
    assert!(!results.at("kv/known.toml").exists());
    results.write("kv/known.toml", "[[finding]]\nkind = 'crash'");
    assert_error(&results.simulated(RUN, 64), 64, &["known.toml", "reason"]);
}
