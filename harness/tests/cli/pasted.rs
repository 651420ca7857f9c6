//! Executes the documentation's examples in a shell. `documented.rs` covers those that are too
//! slow.

use crate::{Results, prerequisite, stdout};
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

tests! {
    tutorial_reaches_its_verdicts: Slow("takes 30 s"),
    readme_commands_work: Slow("takes 30 s"),
    sample_history_output_is_current,
    completions_and_man_pages_install,
    sample_scenario_runs: Slow("takes 15 s"),
    sample_campaign_shards_and_merges,
}

/// Returns the commands in the `console` blocks of `text`, each with its exit code and sample
/// output. A trailing `# exit N` comment gives the exit code, which is 0 by default.
pub(crate) fn commands(text: &str) -> Vec<(String, i32, Vec<String>)> {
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

/// Runs `command` in bash in the directory `place`, with stderr redirected to stdout.
fn shell(command: &str, place: &Results) -> Output {
    let binary = Path::new(env!("CARGO_BIN_EXE_ordeal"));
    let path = format!(
        "{}:{}",
        binary.parent().unwrap().display(),
        prerequisite::path()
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

/// Runs `command`, asserts its exit code, and returns its output.
pub(crate) fn expect(command: &str, code: i32, place: &Results) -> String {
    let done = shell(command, place);
    assert_eq!(
        done.status.code(),
        Some(code),
        "{command}: {}",
        stdout(&done)
    );
    stdout(&done)
}

/// Runs the commands of `page` that contain `filter`, and asserts their exit codes.
fn paste(page: &str, filter: &str, place: &Results) {
    let mut commands = commands(page);
    commands.retain(|(command, ..)| command.contains(filter));
    assert!(!commands.is_empty(), "no command has {filter:?}");
    for (command, code, _) in commands {
        expect(&command, code, place);
    }
}

/// Returns the command in the README's table whose task starts with `task`.
fn readme_command(task: &str) -> &'static str {
    let mut rows = include_str!("../../../README.md").lines();
    let row = rows.find(|row| row.starts_with(&format!("| {task}")));
    row.expect(task).split('`').nth(1).unwrap()
}

/// Returns the first TOML block of `page`.
pub(crate) fn toml(page: &str) -> &str {
    let (_, rest) = page.split_once("```toml\n").unwrap();
    rest.split_once("```").unwrap().0
}

fn tutorial_reaches_its_verdicts() {
    let page = include_str!("../../../docs/your-system.md");
    assert!(commands(page).len() >= 4);
    // The guide promises a specific verdict, which an overloaded machine might not reach.
    paste(page, "", &Results::new());
}

fn readme_commands_work() {
    let place = Results::new();
    for task in ["list targets", "print the plan"] {
        expect(readme_command(task), 0, &place);
    }
    let weaker = format!("{} --dry-run", readme_command("check for a weaker"));
    expect(&weaker, 0, &place);
    expect(readme_command("show the faults"), 0, &place);
    let run = shell(readme_command("choose the workload"), &place);
    // The seed is random and the machine may be busy, so the run may be undecided.
    let code = run.status.code().unwrap();
    assert!(matches!(code, 0 | 2), "{}", stdout(&run));
    expect(readme_command("check a run again"), code, &place);
    expect(readme_command("export a history"), 0, &place);
    let exported = fs::read_to_string(place.path().join("h.edn")).unwrap();
    assert!(exported.contains(":enqueue"));
    // `clean` also scans the temporary directory, which other tests are using.
    let clean = format!("TMPDIR=$PWD {}", readme_command("remove old runs"));
    expect(&clean, 0, &place);
    assert!(place.path().join("results/runs/latest/plan.toml").exists());
}

/// The page's sample output is a snapshot, which `INSTA_UPDATE=always` regenerates.
fn sample_history_output_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/histories.md");
    let page = fs::read_to_string(path).unwrap();
    let commands = commands(&page);
    let [(cat, _, typed), (check, _, printed), ..] = &commands[..] else {
        panic!("the page must start with a history and the command that checks it");
    };
    let place = Results::new();
    let cat = format!("{cat} <<'END'\n{}\nEND", typed.join("\n"));
    expect(&cat, 0, &place);
    let (actual, documented) = (expect(check, 1, &place), printed.join("\n") + "\n");
    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        return fs::write(path, page.replacen(&documented, &actual, 1)).unwrap();
    }
    assert_eq!(actual, documented, "regenerate it with INSTA_UPDATE=always");
}

fn completions_and_man_pages_install() {
    paste(
        include_str!("../../../docs/install.md"),
        "~/",
        &Results::new(),
    );
}

fn sample_scenario_runs() {
    let (page, place) = (include_str!("../../../docs/scenarios.md"), Results::new());
    fs::write(place.path().join("failover.toml"), toml(page)).unwrap();
    paste(page, "failover.toml", &place);
}

/// The example would take hours. With a budget of 0 s it is planned, sharded and merged without
/// starting a run.
fn sample_campaign_shards_and_merges() {
    prerequisite::python();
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
