//! `ordeal list`: what there is to choose from.

use crate::console::{end, print};
use crate::plan;
use crate::target::Targets;
use crate::target::system::{Description, ready_made, ready_made_names};
use crate::verdict::Exit;
use ordeal_checker::format::Format;
use ordeal_checker::judge::ModelName;
use ordeal_nemesis::planner::Nemesis;
use ordeal_workloads::WorkloadName;
use std::fmt::Display;

/// Prints targets, workloads, nemeses and defects, and what `ordeal check` knows.
pub(crate) fn list(targets: &Targets) -> Exit {
    end(print(&all(targets)), Exit::Valid)
}

fn all(targets: &Targets) -> String {
    let mut out = section("targets", targets.iter().map(|t| (t.name(), t.summary())));
    let systems: Vec<Description> = described(targets).collect();
    let needs = systems.iter().map(|one| (&one.name, one.in_words()));
    out += &section(
        "targets that are described already, with what they need",
        needs,
    );
    for system in systems.iter().filter(|system| !system.options.is_empty()) {
        let options = system.options.iter();
        let options = options.map(|(name, choice)| (name, choice.in_words()));
        out += &section(&format!("options of {}", system.name), options);
    }
    let workloads = WorkloadName::all();
    let workloads = workloads.map(|w| (w.as_str(), format!("{} ({})", w.summary(), w.functions())));
    out += &section("workloads, with what a target has to serve", workloads);
    let served = served_by_each(targets).into_iter().map(|(name, served)| {
        let names: Vec<&str> = served.into_iter().map(WorkloadName::as_str).collect();
        (name, names.join(", "))
    });
    out += &section("workloads that each target serves", served);
    out += &section("nemeses", Nemesis::ALL.map(|n| (n.name(), n.description())));
    out += &section("scenarios", plan::summaries());
    for target in targets.iter() {
        let orders = target.orders(&[]).into_iter();
        let orders: Vec<String> = orders.map(|kind| kind.to_string()).collect();
        let takes = if orders.is_empty() {
            "none: no fault can be about its members, leaders or logs".to_owned()
        } else {
            orders.join(", ")
        };
        let title = format!("orders of an administrator that {} takes", target.name());
        out += &section(&title, [("", takes)]);
        out += &section(&format!("defects of {}", target.name()), target.defects());
    }
    let models = ModelName::ALL.iter().map(|(name, m)| (name, m.summary()));
    out += &section("models that check knows", models);
    let formats = Format::ALL.map(|(name, format)| (name, format.summary()));
    out + &section("formats that check reads", formats)
}

/// The ready-made descriptions whose name no target has taken.
fn described(targets: &Targets) -> impl Iterator<Item = Description> {
    let free = ready_made_names().filter(|name| targets.get(name).is_none());
    free.filter_map(ready_made)
}

/// Every target with the workloads that it serves.
fn served_by_each(targets: &Targets) -> Vec<(String, Vec<WorkloadName>)> {
    let own = targets
        .iter()
        .map(|target| (target.name().to_owned(), target.serves()));
    let described = described(targets).map(|system| (system.name, system.workloads));
    let all = own.chain(described).map(|(name, served)| {
        let workloads = WorkloadName::all().filter(|workload| workload.is_served(&served));
        (name, workloads.collect())
    });
    all.collect()
}

fn section(
    title: &str,
    lines: impl IntoIterator<Item = (impl AsRef<str>, impl Display)>,
) -> String {
    let lines: Vec<_> = lines.into_iter().collect();
    let lengths = lines.iter().map(|(name, _)| name.as_ref().len());
    let width = lengths.fold(22, usize::max);
    let mut out = format!("{title}\n");
    for (name, summary) in lines {
        out += &format!("  {:<width$} {summary}\n", name.as_ref());
    }
    out + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/systems.md");

    /// `INSTA_UPDATE=always` writes it anew.
    #[test]
    fn the_manual_says_which_target_serves_which_workload() {
        let each = served_by_each(&Targets::default());
        let names = each.iter().map(|(name, _)| format!(" `{name}` |"));
        let mut table = format!(
            "| [workload](workloads.md) |{}\n",
            names.collect::<String>()
        );
        table += &format!("|---|{}\n", "---|".repeat(each.len()));
        for workload in WorkloadName::all() {
            let cells = each.iter().map(|(_, served)| {
                if served.contains(&workload) {
                    " yes |"
                } else {
                    " – |"
                }
            });
            table += &format!("| `{workload}` |{}\n", cells.collect::<String>());
        }
        let manual = fs::read_to_string(MANUAL).unwrap();
        let (before, rest) = manual.split_once("<!-- served -->\n").unwrap();
        let (there, after) = rest.split_once("<!-- end -->").unwrap();
        if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
            let manual = format!("{before}<!-- served -->\n{table}<!-- end -->{after}");
            return fs::write(MANUAL, manual).unwrap();
        }
        assert!(
            there == table,
            "`INSTA_UPDATE=always cargo test -p ordeal --lib the_manual_says` writes {MANUAL} anew"
        );
    }
}
