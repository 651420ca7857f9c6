//! The examples of the manual, pasted into a shell. Those that take too long for it are tried in
//! `documented.rs`.

use crate::{Results, room_for, stdout};
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

/// Commands of a manual with what they print: lines that stand there must be in it, in that order;
/// `…` stands for others. A comment behind a command has its exit code.
fn commands(text: &str) -> Vec<(String, i32, Vec<String>)> {
    let mut commands: Vec<(String, i32, Vec<String>)> = Vec::new();
    let mut is_console = false;
    for line in text.lines() {
        if line.starts_with("```") {
            is_console = line == "```console";
        } else if let Some(command) = line.strip_prefix("$ ").filter(|_| is_console) {
            let (command, code) = command.split_once(" # exit ").unwrap_or((command, "0"));
            commands.push((
                command.trim().to_owned(),
                code.trim().parse().unwrap(),
                Vec::new(),
            ));
        } else if let (true, Some((_, _, output))) = (is_console, commands.last_mut()) {
            output.push(line.to_owned());
        }
    }
    commands
}

/// Runs a command in a shell in that folder; what it says on stderr is in its stdout.
fn shell(command: &str, place: &Results) -> Output {
    let binary = Path::new(env!("CARGO_BIN_EXE_ordeal"));
    let path = format!(
        "{}:{}",
        binary.parent().unwrap().display(),
        std::env::var("PATH").unwrap()
    );
    Command::new("bash")
        .args(["-c", &format!("exec 2>&1; {command}")])
        .current_dir(place.path())
        .env("HOME", place.path())
        .env("PATH", &path)
        .env("NO_COLOR", "1")
        .output()
        .unwrap()
}

/// Runs a command, which must end with that code and print these lines.
fn expect(command: &str, code: i32, output: &[String], place: &Results) {
    let done = shell(command, place);
    let said = stdout(&done);
    assert_eq!(done.status.code(), Some(code), "{command}: {said}");
    let mut rest = said.as_str();
    let parts = output
        .iter()
        .flat_map(|line| line.split('…'))
        .map(str::trim);
    for part in parts.filter(|part| !part.is_empty()) {
        let found = rest.find(part);
        rest = &rest[found.unwrap_or_else(|| panic!("{command}: no {part:?} in {said}"))..];
    }
}

/// Runs the commands of a page that have these words in them, in that folder.
fn paste(page: &str, words: &str, place: &Results) {
    let mut commands = commands(page);
    commands.retain(|(command, ..)| command.contains(words));
    assert!(!commands.is_empty(), "no command has {words:?}");
    for (command, code, output) in commands {
        expect(&command, code, &output, place);
    }
}

/// The command of the README's table that is there to do this.
fn readme_command(to: &str) -> &'static str {
    let mut rows = include_str!("../../../README.md").lines();
    let row = rows.find(|row| row.starts_with(&format!("| {to}")));
    row.expect(to).split('`').nth(1).unwrap()
}

/// What stands in the first block of TOML.
pub(crate) fn toml(page: &str) -> &str {
    let (_, rest) = page.split_once("```toml\n").unwrap();
    rest.split_once("```").unwrap().0
}

#[test]
fn the_manual_leads_from_nothing_to_a_verdict() {
    let page = include_str!("../../../docs/your-system.md");
    assert!(commands(page).len() >= 4);
    // The manual promises a verdict, which takes a machine that gets to it.
    let _room = room_for(2);
    paste(page, "", &Results::new());
}

#[test]
fn the_commands_of_the_readme_make_a_run_and_work_on_it() {
    let place = Results::new();
    let txn = "{:process 1, :type :invoke, :f :txn, :value [[:append :a 7] [:r :a nil]]}\n\
               {:process 1, :type :ok, :f :txn, :value [[:append :a 7] [:r :a [7]]]}\n";
    fs::write(place.path().join("txn.edn"), txn).unwrap();
    for to in ["see what there is", "see the plan", "judge at a lower"] {
        expect(readme_command(to), 0, &[], &place);
    }
    let room = room_for(2);
    expect(readme_command("see which faults"), 0, &[], &place);
    let run = shell(readme_command("choose workload"), &place);
    drop(room);
    // Its seed is drawn, and the machine may be busy: the README promises no verdict of it.
    let code = run.status.code().unwrap();
    assert!(matches!(code, 0 | 2), "{}", stdout(&run));
    expect(readme_command("judge a run again"), code, &[], &place);
    expect(readme_command("have a history"), 0, &[], &place);
    let exported = fs::read_to_string(place.path().join("h.edn")).unwrap();
    assert!(exported.contains(":enqueue"));
    // It looks for abandoned checks in the temporary folder, too, where other tests have theirs.
    let clean = format!("TMPDIR=$PWD {}", readme_command("remove old runs"));
    expect(&clean, 0, &["1 kept".to_owned()], &place);
}

#[test]
fn the_history_of_the_manual_is_judged_in_its_words() {
    let commands = commands(include_str!("../../../docs/histories.md"));
    let [(cat, _, typed), (check, _, printed), ..] = &commands[..] else {
        panic!("the page begins with a history and its check");
    };
    let place = Results::new();
    let cat = format!("{cat} <<'END'\n{}\nEND", typed.join("\n"));
    expect(&cat, 0, &[], &place);
    expect(check, 1, printed, &place);
}

#[test]
fn completions_and_man_pages_are_installed_in_an_empty_home() {
    paste(
        include_str!("../../../docs/install.md"),
        "~/",
        &Results::new(),
    );
}

#[test]
fn the_scenario_of_the_manual_is_played() {
    let (page, place) = (include_str!("../../../docs/scenarios.md"), Results::new());
    fs::write(place.path().join("failover.toml"), toml(page)).unwrap();
    let _room = room_for(2);
    paste(page, "failover.toml", &place);
}

/// Its runs take hours: without a budget they are planned, shared out and merged, and none begins.
#[test]
fn the_campaign_of_the_manual_is_planned_in_shards_and_merged() {
    let campaign = toml(include_str!("../../../docs/campaigns.md"));
    let campaign = campaign
        .replace("\"2h\"", "\"0s\"")
        .replace("seeds = 50", "seeds = 2");
    let place = Results::new();
    fs::write(place.path().join("nightly.toml"), campaign).unwrap();
    paste(
        include_str!("../../../docs/your-system.md"),
        "target new",
        &place,
    );
    let page = include_str!("../../../docs/many-machines.md");
    let undecided = page.lines().map(|line| match line.split_once(" # ") {
        Some((command, _)) => format!("{command} # exit 2\n"),
        None => format!("{line}\n"),
    });
    paste(&undecided.collect::<String>(), "nightly", &place);
}
