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
use std::{fmt, fs, process};

/// Prints the table, and whether `ordeal run` works here as it is; undecided where it does not.
pub(crate) fn doctor() -> Exit {
    let settings = settings();
    let sandbox = match sandbox::enter() {
        Ok(sandbox) => sandbox,
        Err(error) => {
            let table = table("NO   no namespaces are to be had here", &settings, &[]);
            let why = "no fault can be injected without a sandbox".to_owned();
            let told = format!("{table}{}", DefaultRun::Fails(why));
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
    let usual = DefaultRun::of(&rows);
    let printed = print(&format!("{}{usual}", table(who, &settings, &rows)));
    let exit = match usual {
        DefaultRun::Works(_) => Exit::Valid,
        DefaultRun::Fails(_) => Exit::Undecided,
    };
    end(printed, exit)
}

/// What becomes of a run without any flags here.
#[derive(Debug, PartialEq, Eq)]
enum DefaultRun {
    /// It works, and leaves these out.
    Works(Vec<FaultClass>),
    /// It is refused, and why.
    Fails(String),
}

impl DefaultRun {
    /// Asks the plan of such a run what it makes of what is missing, as the run itself does.
    fn of(rows: &[Row]) -> Self {
        let plan = Draft::default().validate(&Targets::default(), || 0);
        let mut plan = match plan {
            Ok(plan) => plan,
            Err(error) => return DefaultRun::Fails(error.to_string()),
        };
        let is_had = |class: &FaultClass| {
            let mut rows = rows.iter().filter(|row| row.fault == *class);
            class.is_offered_by_target() || rows.any(Row::is_available)
        };
        let mut left_out = Vec::new();
        loop {
            let mut needed = plan.classes().into_keys();
            let Some(class) = needed.find(|class| !is_had(class)) else {
                break;
            };
            let missing: Vec<&Row> = rows.iter().filter(|row| row.fault == class).collect();
            match plan.do_without(&missing) {
                Ok(true) if !missing.is_empty() => left_out.push(class),
                Ok(_) => {
                    return DefaultRun::Fails(format!(
                        "it needs {class}, which fails as told above"
                    ));
                }
                Err(error) => return DefaultRun::Fails(error.to_string()),
            }
        }
        match try_results(Path::new(".")) {
            Ok(()) => DefaultRun::Works(left_out),
            Err(why) => DefaultRun::Fails(why),
        }
    }
}

/// Makes something where a run without flags that is begun in this folder leaves its evidence.
fn try_results(folder: &Path) -> Result<(), String> {
    let results = folder.join(RESULTS);
    let here = match results.exists() {
        true => results,
        false => folder.to_owned(),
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

impl fmt::Display for DefaultRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DefaultRun::Works(left_out) if left_out.is_empty() => {
                writeln!(f, "run        yes  `ordeal run` works here")
            }
            DefaultRun::Works(left_out) => {
                let left_out: Vec<String> = left_out.iter().map(ToString::to_string).collect();
                let left_out = left_out.join(" and ");
                writeln!(
                    f,
                    "run        yes  `ordeal run` works here, without {left_out}"
                )
            }
            DefaultRun::Fails(why) => {
                writeln!(f, "run        NO   `ordeal run` does not work here: {why}")
            }
        }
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
        text.push_str(&format!("{}\n", RowText(row)));
    }
    text
}

/// A row as it stands in the table, and in the refusal of a plan that needs it.
pub(super) struct RowText<'a>(pub(super) &'a Row);

impl fmt::Display for RowText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Row {
            mechanism,
            probe,
            result,
            backend,
            ..
        } = self.0;
        let (answer, seen) = match result {
            Ok(seen) => ("yes", seen),
            Err(why) => ("NO", why),
        };
        // The switch can do all of its class; iptables is told effect by effect.
        let (subject, of) = match backend {
            Some(Backend::Iptables) => ("iptables".to_owned(), self.0.subject() + ": "),
            _ => (self.0.subject(), String::new()),
        };
        write!(
            f,
            "{subject:<10} {answer:<3}  {of}{mechanism}\n{:16}tried: {probe}\n{:16}{seen}",
            "", ""
        )
    }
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
            let rows = FaultClass::ALL.map(|class| match missing.contains(&class) {
                true => row(class, Err("no such thing")),
                false => row(class, Ok("seen")),
            });
            DefaultRun::of(&rows).to_string()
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
        assert_eq!(
            DefaultRun::of(&rows.collect::<Vec<_>>()),
            DefaultRun::Works(Vec::new())
        );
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
        let told = RowText(&row).to_string();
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
