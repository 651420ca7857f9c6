//! Faults at packets, log lines and status changes, and at chosen places of a disk.

use crate::own_target::StarterTarget;
use crate::script::{LIGHT, assert_exit, script, timed};
use crate::simulation::{Behavior, NO_STORAGE};
use crate::{Results, prerequisite, read, transcript};
use std::collections::BTreeSet;

tests! {
    power_loss_follows_a_reply_and_damage_stays_in_its_region: Cluster(10),
    log_line_fires_a_fault_only_if_it_matches,
    status_change_selects_the_node,
    shrinking_keeps_the_trigger,
    chase_takes_out_each_new_leader,
    scenario_repeats_steps_and_isolates_each_new_leader,
    scenario_whose_trigger_never_fires_is_undecided,
}

/// Simulates the plan `text`, which must find no violation. Returns what it printed.
fn simulate(results: &Results, text: &str) -> String {
    let settings = "workload = 'register'\nconcurrency = 5\nrate = 50\nwarm_up = '200ms'";
    let output = results.simulate_plan(Behavior::default(), &format!("{settings}\n{text}"));
    results.assert_no_violation(&output);
    transcript(&output)
}

/// Runs before the starter's server, and prints which thirds of a file have changed.
const INSPECT: &str = r#"
pad = os.path.join(data, "pads", "1")
if not os.path.exists(pad):
    os.mkdir(os.path.dirname(pad))
    with open(pad, "wb") as new:
        new.write(b"a" * 9000)
content = open(pad, "rb").read()
print("thirds", {at // 3000 for at, byte in enumerate(content) if byte != 97}, flush=True)
is_primary ="#;

fn power_loss_follows_a_reply_and_damage_stays_in_its_region() {
    prerequisite::fuse();
    let (results, starter) = (Results::new(), StarterTarget::new());
    starter.change("server.py", "os.fsync(file.fileno())", "pass");
    starter.change("server.py", "\nis_primary =", INSPECT);
    let target = starter.path();
    let steps = "
        inject = 'power-loss n1 after reply with unsynced log'
        wait = 'ok 10'
        heal = 'all'
        inject = 'damage n1: bit-flip 20 in pads/* tail'
        heal = 'all'";
    let settings = format!("{LIGHT}\nnodes = 1\nunsurvivable = true");
    let plan = results.plan(&script(&settings, steps));
    let printed = transcript(&results.run(&[&plan, "--target", target.to_str().unwrap()]));
    let proofs = results.proofs();
    assert_eq!(proofs[0]["cause"]["kind"], "sent", "{printed}");
    let lost = results.json("course.json")["lost_files"].to_string();
    assert!(lost.contains("\"log\""), "{printed}");
    let log = results.read("nodes/n1/log.txt");
    assert!(log.contains("thirds {2}"), "{log}{printed}");
    let files = proofs[1]["effect"]["nodes"][0]["damaged"]["files"].as_array();
    let files = BTreeSet::from_iter(files.unwrap().iter().map(|file| file.as_str()));
    assert_eq!(files, [Some("pads/1")].into(), "{printed}");
}

fn log_line_fires_a_fault_only_if_it_matches() {
    for (trigger, fires) in [
        ("log wrote entry * #2", true),
        ("event wrote", true),
        ("log wrote nothing", false),
    ] {
        let results = Results::new();
        let target = results.described("[logs]\nevents = { wrote = '^wrote entry' }");
        let faults = [(200, 500, &*format!("kill that on {trigger}"))];
        let plan = results.plan(&timed("nodes = 1\nrate = 40\ntime = '1s'", &faults));
        let printed = transcript(&results.simulate(&[&plan, "--target", &target]));
        let causes = results.proofs().into_iter();
        let causes = Vec::from_iter(causes.map(|proof| proof["cause"]["kind"].clone()));
        assert_eq!(causes == ["event"], fires, "{printed}");
        assert_eq!(printed.contains("did not happen"), !fires, "{printed}");
    }
}

fn status_change_selects_the_node() {
    let results = Results::new();
    let text = "nodes = 3\ntime = '4s'\nfault = [
        { id = 1, at_ms = 100, for_ms = 2500, fault = 'isolate that on role leader' },
        { id = 2, at_ms = 400, for_ms = 1500, fault = 'kill leader' },
    ]";
    let printed = simulate(&results, text);
    let proofs = results.proofs();
    assert_eq!(proofs.len(), 2, "{printed}");
    assert_eq!(proofs[0]["cause"]["kind"], "event", "{printed}");
}

fn scenario_repeats_steps_and_isolates_each_new_leader() {
    let results = Results::new();
    let text = "nodes = 3\n[scenario]\nname = 'x'\nsummary = 'y'\n[[scenario.step]]\nrepeat = 2
        steps = [
            { let = 'old', is = '$leader' },
            { inject = 'isolate that on new-leader', as = 'cut' },
            { inject = 'pause $old' },
            { wait = 'leader is not $old' },
            { wait = '300ms' },
            { heal = 'cut' },
            { heal = 'all' },
            { wait = 'ok 10' },
        ]";
    let printed = simulate(&results, text);
    let mut proofs = results.proofs();
    proofs.retain(|proof| proof["cause"]["kind"] == "event");
    assert_eq!(proofs.len(), 2, "{printed}");
}

fn scenario_whose_trigger_never_fires_is_undecided() {
    let results = Results::new();
    let text = "nodes = 1\n[scenario]\nname = 'x'\nsummary = 'y'\nstep = [
        { inject = 'kill n1', for = '10ms' },
        { inject = 'kill that on log no such line' },
        { wait = 'ok 30' },
    ]";
    simulate(&results, text);
    assert_eq!(results.finding("triggers")["validity"], "unknown");
}

fn shrinking_keeps_the_trigger() {
    let results = Results::new();
    let text = "nodes = 1\nworkload = 'set'\nconcurrency = 2\nrate = 20\ntime = '3s'\nfault = [
        { id = 1, at_ms = 100, for_ms = 200, fault = 'pause n1' },
        { id = 2, at_ms = 500, for_ms = 1000, fault = 'kill that on log wrote entry * #3' },
    ]";
    let output = results.simulate(&[&results.plan(text), "--defect", NO_STORAGE]);
    assert_exit(&output, 1);
    let run = results.latest("").canonicalize().unwrap();
    let shrunk = read(results.rerun("shrink", &run, 0).0.join("plan.toml"));
    assert!(shrunk.contains("on log wrote entry * #3"), "{shrunk}");
    assert!(!shrunk.contains("pause n1"), "{shrunk}");
}

fn chase_takes_out_each_new_leader() {
    let results = Results::new();
    let text = "nodes = 3\ntime = '4s'\nawait_recovery = true\n\
                fault = [{ id = 1, at_ms = 100, for_ms = 1500, fault = 'chase 3: delay 5ms' }]";
    let printed = simulate(&results, text);
    assert_eq!(results.proofs()[0]["kind"], "cut", "{printed}");
    let lines = results.json_lines("faults.jsonl").into_iter();
    let rounds = lines.filter(|line| line["fault"] == 1 && line["what"] == "injecting");
    assert_eq!(rounds.count(), 3, "{printed}");
}
