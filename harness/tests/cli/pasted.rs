//! The examples of the manual, pasted into a shell.

use crate::{Results, room_for, stdout};
use std::fs;
use std::path::Path;
use std::process::Command;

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

/// Runs the commands of a page that have these words in them, in that folder.
fn paste(page: &str, words: &str, place: &Results) {
    let mut commands = commands(page);
    commands.retain(|(command, ..)| command.contains(words));
    assert!(!commands.is_empty(), "no command has {words:?}");
    let binary = Path::new(env!("CARGO_BIN_EXE_ordeal"));
    let path = format!(
        "{}:{}",
        binary.parent().unwrap().display(),
        std::env::var("PATH").unwrap()
    );
    for (command, code, output) in commands {
        let mut shell = Command::new("bash");
        shell
            .args(["-c", &format!("{command} 2>&1")])
            .current_dir(place.path());
        let done = shell
            .env("HOME", place.path())
            .env("PATH", &path)
            .env("NO_COLOR", "1")
            .output()
            .unwrap();
        let said = stdout(&done);
        assert_eq!(done.status.code(), Some(code), "{command}: {said}");
        let mut rest = said.as_str();
        for line in output.iter().filter(|line| !line.trim().is_empty()) {
            for part in line
                .split('…')
                .map(str::trim)
                .filter(|part| !part.is_empty())
            {
                let found = rest.find(part);
                rest = &rest[found.unwrap_or_else(|| panic!("{command}: no {part:?} in {said}"))..];
            }
        }
    }
}

/// What stands in the first block of TOML.
fn toml(page: &str) -> &str {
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
