//! `ordeal list`: prints the names that the other commands accept, on one screen or by topic.

use crate::args::{Listing, Topic};
use crate::config::names;
use crate::output::console::{exit_after_printing, print};
use crate::plan;
use crate::target::Targets;
use crate::target::system::{Description, built_in, built_in_names};
use crate::verdict::Exit;
use ordeal_checker::check::ModelName;
use ordeal_checker::format::Format;
use ordeal_nemesis::internal::FaultKind;
use ordeal_nemesis::planner::Nemesis;
use ordeal_nemesis::planner::internal::built_in_summaries;
use ordeal_workloads::WorkloadName;
use std::fmt::Display;

/// The width of the smallest usual terminal.
const SCREEN_COLUMNS: usize = 80;

/// Prints `listing`, or else the overview.
pub(crate) fn list(listing: Option<Listing>, targets: &Targets) -> Exit {
    let text = match listing {
        None => overview(targets),
        Some(Listing::Topic(topic)) => details(topic, targets),
        Some(Listing::Theme(file)) => file.to_owned(),
    };
    exit_after_printing(print(&text), Exit::Valid)
}

/// Formats the names of the systems, the workloads and the classes of faults.
fn overview(targets: &Targets) -> String {
    let own = targets.iter().map(|target| target.name().to_owned());
    let systems = own.chain(built_in_systems(targets).map(|system| system.name));
    let classes = FaultKind::ALL.iter().map(ToString::to_string);
    let classes = classes.filter(|class| names::nemeses().any(|name| name == class));

    let mut out = paragraph("systems (--target NAME, or the path of your own)", systems);
    out += &paragraph("workloads (--workload NAME)", names::workloads());
    out += &paragraph("classes of faults (--nemesis NAME,NAME)", classes);
    out + "\
`ordeal list TOPIC` prints the details:
  systems, workloads   requirements, options and operations
  nemeses, themes      all values of --nemesis
  models               data types and file formats for `ordeal check`
  scenarios, defects   scripted tests, and the bugs seeded in the bundled node
  all                  all of these
"
}

fn details(topic: Topic, targets: &Targets) -> String {
    match topic {
        Topic::Systems => systems(targets),
        Topic::Workloads => workloads(),
        Topic::Nemeses => {
            let nemeses = Nemesis::ALL.map(|nemesis| (nemesis.name(), nemesis.description()));
            section("nemeses", nemeses.into_iter().chain(built_in_summaries()))
        }
        Topic::Themes => themes(),
        Topic::Scenarios => section("scenarios (`ordeal scenario NAME`)", plan::summaries()),
        Topic::Defects => defects(targets),
        Topic::Models => models(),
        Topic::All => {
            let topics = Topic::NAMED.iter().map(|(_, topic)| *topic);
            let others = topics.filter(|topic| *topic != Topic::All);
            others.map(|topic| details(topic, targets)).collect()
        }
    }
}

fn systems(targets: &Targets) -> String {
    let own = targets.iter().map(|it| (it.name(), it.summary()));
    let mut out = section("bundled systems", own);

    let systems: Vec<Description> = built_in_systems(targets).collect();
    let needs = systems.iter().map(|it| (&it.name, it.describe()));
    out += &section("built-in systems and their requirements", needs);
    for system in systems.iter().filter(|system| !system.options.is_empty()) {
        let options = system.options.iter();
        let options = options.map(|(name, choice)| (name, choice.describe()));
        out += &section(&format!("options of {}", system.name), options);
    }

    let served = served_by_each(targets).into_iter().map(|(name, served)| {
        let names: Vec<&str> = served.into_iter().map(WorkloadName::as_str).collect();
        (name, names.join(", "))
    });
    out += &section("workloads supported by each target", served);

    for target in targets.iter() {
        // These are the admin commands that the target supports without any node flags.
        let commands = target.orders(&[]).into_iter();
        let commands: Vec<String> = commands.map(|kind| kind.to_string()).collect();
        let supported = if commands.is_empty() {
            "none".to_owned()
        } else {
            commands.join(", ")
        };
        let title = format!("admin commands supported by {}", target.name());
        out += &section(&title, [("", supported)]);
    }
    out
}

fn workloads() -> String {
    let workloads = WorkloadName::all().map(|workload| {
        let summary = format!("{} ({})", workload.summary(), workload.functions());
        (workload.as_str(), summary)
    });
    section("workloads and their operations", workloads)
}

fn themes() -> String {
    let (optional, default): (Vec<_>, Vec<_>) = plan::built_in_themes()
        .into_iter()
        .map(|theme| (theme.name, theme.summary))
        .partition(|(name, _)| plan::OPTIONAL_THEMES.contains(&name.as_str()));
    section("themes (`ordeal list NAME` prints one)", default)
        + &section("themes that run only if --nemesis names them", optional)
}

fn defects(targets: &Targets) -> String {
    let each = targets.iter().map(|target| {
        let title = format!("seeded defects of {}", target.name());
        section(&title, target.defects())
    });
    each.collect()
}

fn models() -> String {
    let models = ModelName::ALL.iter();
    let models = models.map(|(name, model)| (name, model.summary()));
    let formats = Format::ALL.map(|(name, format)| (name, format.summary()));
    section("models for `ordeal check`", models)
        + &section("history formats for `ordeal check`", formats)
}

/// Returns the built-in systems, except those shadowed by a Rust target of the same name.
fn built_in_systems(targets: &Targets) -> impl Iterator<Item = Description> {
    let unshadowed = built_in_names().filter(|name| targets.get(name).is_none());
    unshadowed.filter_map(built_in)
}

/// Returns each target with the workloads that it supports.
fn served_by_each(targets: &Targets) -> Vec<(String, Vec<WorkloadName>)> {
    let own = targets
        .iter()
        .map(|target| (target.name().to_owned(), target.serves()));
    let built_in_systems = built_in_systems(targets).map(|system| (system.name, system.workloads));
    let all = own.chain(built_in_systems).map(|(name, served)| {
        // A mix combines workloads, so it needs a target that supports more than one.
        let can_run = |workload: &WorkloadName| {
            served.contains(workload) || (workload.is_mix() && served.len() > 1)
        };
        let workloads = WorkloadName::all().filter(can_run);
        (name, workloads.collect())
    });
    all.collect()
}

/// Formats `title`, followed by `names` on as few lines as possible.
fn paragraph(title: &str, names: impl Iterator<Item = impl AsRef<str>>) -> String {
    let mut out = format!("{title}\n");
    let mut line = String::new();
    for name in names {
        let entry = format!("  {}", name.as_ref());
        if line.len() + entry.len() > SCREEN_COLUMNS {
            out += &std::mem::take(&mut line);
            out += "\n";
        }
        line += &entry;
    }
    out + &line + "\n\n"
}

/// Formats `title`, followed by an aligned line for each name and its summary.
fn section(
    title: &str,
    lines: impl IntoIterator<Item = (impl AsRef<str>, impl Display)>,
) -> String {
    let lines: Vec<_> = lines.into_iter().collect();
    let lengths = lines.iter().map(|(name, _)| name.as_ref().len());
    let width_min = 22;
    let width = lengths.fold(width_min, usize::max);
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

    const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/systems.md");

    #[test]
    fn overview_fits_on_one_screen() {
        let text = overview(&Targets::default());
        assert!(text.lines().count() < 24, "{text}");
        assert!(text.lines().all(|line| line.len() <= SCREEN_COLUMNS));
        assert!(Topic::NAMED.iter().all(|(name, _)| text.contains(name)));
        insta::assert_snapshot!(text);
    }

    /// `INSTA_UPDATE=always` regenerates the table.
    #[test]
    fn documented_workload_table_is_current() {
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
        let (current, after) = rest.split_once("<!-- end -->").unwrap();
        if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
            let manual = format!("{before}<!-- served -->\n{table}<!-- end -->{after}");
            return fs::write(MANUAL, manual).unwrap();
        }
        assert!(
            current == table,
            "the table in {MANUAL} is stale; regenerate it with INSTA_UPDATE=always"
        );
    }
}
