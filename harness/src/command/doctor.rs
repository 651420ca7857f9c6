//! `ordeal doctor`: which faults can be injected on this machine, each really tried.

use crate::args::RESULTS;
use crate::console::{end, print, say};
use crate::plan::Draft;
use crate::target::Targets;
use crate::verdict::Exit;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::doctor::{Row, Setting, examine_all, settings};
use ordeal_nemesis::network::Backend;
use ordeal_nemesis::sandbox;
use std::path::Path;
use std::{fs, process};

/// Prints the table, and whether `ordeal run` works here as it is; undecided where it does not.
pub(crate) fn doctor() -> Exit {
    let settings = settings();
    let sandbox = match sandbox::enter() {
        Ok(sandbox) => sandbox,
        Err(error) => {
            let table = table("NO   no namespaces are to be had here", &settings, &[]);
            let why = "no fault can be injected without a sandbox".to_owned();
            let told = format!("{table}{}", last_line(&Err(why)));
            let exit = end(print(&told), Exit::Harness);
            say(format_args!("ordeal: {error}"));
            return exit;
        }
    };
    let rows = examine_all(&sandbox);
    // Whoever is root depends on none of them.
    let (who, settings) = if sandbox.is_rootless() {
        ("yes  without root, in a user namespace", settings)
    } else {
        ("yes  as root", Vec::new())
    };
    let usual = default_run(&rows);
    let printed = print(&(table(who, &settings, &rows) + &last_line(&usual)));
    let exit = usual.map_or(Exit::Undecided, |_| Exit::Valid);
    end(printed, exit)
}

/// The classes of faults that a run without any flags leaves out here: its plan is asked what it
/// makes of what is missing, as the run itself does.
///
/// # Errors
/// Why such a run is refused.
fn default_run(rows: &[Row]) -> Result<Vec<FaultClass>, String> {
    let plan = Draft::default().validate(&Targets::default(), || 0);
    let mut plan = plan.map_err(|error| error.to_string())?;
    let is_had = |class: &FaultClass| {
        let mut rows = rows.iter().filter(|row| row.fault == *class);
        class.is_offered_by_target() || rows.any(Row::is_available)
    };
    let mut left_out = Vec::new();
    while let Some(class) = plan.classes().into_keys().find(|class| !is_had(class)) {
        let missing: Vec<&Row> = rows.iter().filter(|row| row.fault == class).collect();
        let is_drawn_again = plan
            .do_without(&missing)
            .map_err(|error| error.to_string())?;
        if !is_drawn_again || missing.is_empty() {
            return Err(format!("it needs {class}, which fails as told above"));
        }
        left_out.push(class);
    }
    try_results(Path::new("."))?;
    Ok(left_out)
}

/// Makes something where a run without flags that is begun in this folder leaves its evidence.
fn try_results(folder: &Path) -> Result<(), String> {
    let results = folder.join(RESULTS);
    let here = if results.exists() {
        results
    } else {
        folder.to_owned()
    };
    let probe = here.join(format!(".doctor-{}", process::id()));
    fs::create_dir(&probe)
        .and_then(|()| fs::remove_dir(&probe))
        .map_err(|error| {
            let here = here.canonicalize().unwrap_or_else(|_| here.clone());
            let here = here.display();
            format!(
                "it keeps its evidence in {here}, where nothing can be made ({error}); \
                 `--results DIR` names another folder"
            )
        })
}

/// What is said of the [`default_run`].
fn last_line(run: &Result<Vec<FaultClass>, String>) -> String {
    let works = "run        yes  `ordeal run` works here";
    match run {
        Ok(left_out) if left_out.is_empty() => format!("{works}\n"),
        Ok(left_out) => {
            let left_out: Vec<String> = left_out.iter().map(ToString::to_string).collect();
            format!("{works}, without {}\n", left_out.join(" and "))
        }
        Err(why) => format!("run        NO   `ordeal run` does not work here: {why}\n"),
    }
}

fn table(sandbox: &str, settings: &[Setting], rows: &[Row]) -> String {
    let mut text = format!("sandbox    {sandbox}\n");
    for setting in settings {
        text.push_str(&match &setting.remedy {
            None => format!("setting    yes  {setting}\n"),
            Some(remedy) => format!("setting    NO   {setting}\n{:16}{remedy}\n", ""),
        });
    }
    for row in rows {
        text.push_str(&format!("{}\n", row_text(row)));
    }
    text
}

/// A row as it stands in the table, and in the refusal of a plan that needs it.
pub(super) fn row_text(row: &Row) -> String {
    let (answer, seen) = match &row.result {
        Ok(seen) => ("yes", seen),
        Err(why) => ("NO", why),
    };
    // The switch can do all of its class; iptables is told effect by effect.
    let (subject, of) = match row.backend {
        Some(Backend::Iptables) => ("iptables".to_owned(), row.subject() + ": "),
        _ => (row.subject(), String::new()),
    };
    let (mechanism, probe, margin) = (row.mechanism, &row.probe, " ".repeat(16));
    format!("{subject:<10} {answer:<3}  {of}{mechanism}\n{margin}tried: {probe}\n{margin}{seen}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(fault: FaultClass, result: Result<&str, &str>) -> Row {
        Row {
            fault,
            backend: None,
            effects: Vec::new(),
            mechanism: "some",
            probe: "try it".into(),
            result: result.map(str::to_owned).map_err(str::to_owned),
        }
    }

    #[test]
    fn a_run_fails_where_its_evidence_cannot_be_kept() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(try_results(folder.path()), Ok(()));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        fs::write(folder.path().join(RESULTS), "a file").unwrap();
        for place in [folder.path(), Path::new("/proc")] {
            let why = try_results(place).unwrap_err();
            assert!(why.contains("`--results DIR`"), "{why}");
            assert!(why.contains(place.to_str().unwrap()), "{why}");
        }
    }

    #[test]
    fn the_last_line_says_what_becomes_of_a_run_without_flags() {
        let here = |missing: &[FaultClass]| {
            let rows = FaultClass::ALL.map(|class| {
                if missing.contains(&class) {
                    row(class, Err("no such thing"))
                } else {
                    row(class, Ok("seen"))
                }
            });
            last_line(&default_run(&rows))
        };
        let works = "run        yes  `ordeal run` works here";
        assert_eq!(here(&[]), format!("{works}\n"));
        // What it has not, nobody misses.
        assert_eq!(
            here(&[FaultClass::Clock, FaultClass::Memory]),
            format!("{works}\n")
        );
        let disks = [FaultClass::PowerLoss, FaultClass::Disk, FaultClass::Damage];
        let without = here(&disks);
        assert!(
            without.starts_with(&format!("{works}, without ")),
            "{without}"
        );
        assert!(
            without.contains("power-loss") && without.contains("disk"),
            "{without}"
        );
        let fails = "run        NO   `ordeal run` does not work here: it needs partition";
        assert!(here(&[FaultClass::Partition]).starts_with(fails));
        // Of two means one is enough.
        let filtered = [
            row(FaultClass::Disk, Err("no FUSE")),
            row(FaultClass::Disk, Ok("seen")),
        ];
        let others = FaultClass::ALL
            .into_iter()
            .filter(|class| *class != FaultClass::Disk);
        let rows = others.map(|class| row(class, Ok("seen"))).chain(filtered);
        assert_eq!(default_run(&rows.collect::<Vec<_>>()), Ok(Vec::new()));
    }

    #[test]
    fn a_row_says_what_how_and_what_was_seen_or_what_helps() {
        let row = Row {
            fault: FaultClass::Kill,
            backend: None,
            effects: Vec::new(),
            mechanism: "SIGKILL",
            probe: "kill a process".into(),
            result: Err("no TUN; `sudo modprobe tun`".into()),
        };
        let told = row_text(&row);
        let lines: Vec<&str> = told.lines().map(str::trim).collect();
        assert_eq!(
            lines,
            [
                "kill       NO   SIGKILL",
                "tried: kill a process",
                "no TUN; `sudo modprobe tun`"
            ]
        );
    }
}
