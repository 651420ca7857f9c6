//! `ordeal doctor`: tests which faults can be injected on this machine.
//!
//! Each *row* is the result of one probe: a trial of one class of faults with one backend.

use crate::args::RESULTS;
use crate::output::console::{exit_after_printing, print, print_error_line};
use crate::plan::{Draft, MachineAdapter, SandboxSetting, validate};
use crate::target::{Raft, Targets};
use crate::verdict::Exit;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::doctor::{Row, Setting, examine_all, settings};
use ordeal_nemesis::internal::{
    FaultKind, enter_unprivileged, examine_unprivileged, namespace_obstacle,
};
use ordeal_nemesis::network::Backend;
use ordeal_nemesis::sandbox;
use std::path::Path;
use std::{fs, process};

/// The text of the table's `sandbox` line if ordeal runs as root.
const AS_ROOT: &str = "yes  as root";

/// Prints the result of each test, and whether a default `ordeal run` works here. If it does not,
/// the exit status is undecided.
pub(crate) fn doctor() -> Exit {
    let settings = settings();
    let (privileges, sandbox, rows) = match examine() {
        Ok(examined) => examined,
        Err(error) => {
            let table = table("NO   cannot create a sandbox", &settings, &[]);
            let why = "faults cannot be injected without a sandbox".to_owned();
            let text = format!("{table}{}", last_line(&Err(why)));
            let exit = exit_after_printing(print(&text), Exit::Harness);
            print_error_line(format_args!("ordeal: {error}"));
            return exit;
        }
    };
    // The kernel settings matter only without root.
    let settings = if privileges == AS_ROOT {
        Vec::new()
    } else {
        settings
    };
    let default = default_run(&rows, sandbox);
    let printed = print(&(table(&privileges, &settings, &rows) + &last_line(&default)));
    let exit = default.map_or(Exit::Undecided, |_| Exit::Valid);
    exit_after_printing(printed, exit)
}

/// Enters the sandbox that a run would use, and probes the faults in it. Returns the text of the
/// table's `sandbox` line, the kind of sandbox, and the probes' results.
fn examine() -> Result<(String, SandboxSetting, Vec<Row>), Box<dyn std::error::Error>> {
    if let Some(obstacle) = namespace_obstacle()? {
        let margin = " ".repeat(16);
        let text = format!(
            "NO   namespaces; runs use `--sandbox unprivileged`\n{margin}{obstacle}\n{margin}\
             missing: images, `own_host`, crash points, lying-write, read-flip, and packet effects \
             other than delay, rate, reset and refuse"
        );
        let rows = examine_unprivileged(enter_unprivileged(|| ())?, None);
        return Ok((text, SandboxSetting::Unprivileged, rows));
    }
    let sandbox = sandbox::enter()?;
    let rootless = "yes  without root, in a user namespace";
    let text = if sandbox.is_rootless() {
        rootless
    } else {
        AS_ROOT
    };
    Ok((text.to_owned(), SandboxSetting::Auto, examine_all(&sandbox)))
}

/// Returns the fault classes that a default run would omit on this machine. It adapts a plan in the
/// same way as `ordeal run`.
///
/// # Errors
/// The reason why a default run would be rejected.
fn default_run(rows: &[Row], sandbox: SandboxSetting) -> Result<Vec<FaultClass>, String> {
    let draft = Draft {
        sandbox: Some(sandbox),
        ..Draft::default()
    };
    // A fixed seed makes the answer repeatable.
    let fixed_seed = || 2;
    let plan = validate(draft, &Targets::default(), fixed_seed);
    let mut plan = plan.map_err(|error| error.to_string())?;

    // Admin commands are sent to the target, so they need nothing from the machine.
    let is_available = |class: &FaultClass| {
        let mut rows = rows.iter().filter(|row| row.fault == *class);
        class.uses_admin_commands() || rows.any(Row::is_available)
    };
    let mut left_out = Vec::from_iter(plan.injection.excluded_faults.keys().copied());
    // Each pass generates the faults again without one unavailable class, until the plan has none.
    while let Some(class) = plan
        .classes()
        .into_keys()
        .filter_map(FaultKind::released)
        .find(|class| !is_available(class))
    {
        let missing: Vec<&Row> = rows.iter().filter(|row| row.fault == class).collect();
        let is_regenerated = MachineAdapter::new(&mut plan, Some(&Raft))
            .exclude_unavailable(&missing)
            .map_err(|error| error.to_string())?;
        if !is_regenerated || missing.is_empty() {
            return Err(format!("it needs {class} faults, which failed above"));
        }
        left_out.push(class);
    }

    probe_results_directory(Path::new("."))?;
    Ok(left_out)
}

/// Verifies that a default run started in `directory` can create its results directory.
fn probe_results_directory(directory: &Path) -> Result<(), String> {
    let results = directory.join(RESULTS);
    let here = if results.exists() {
        results
    } else {
        directory.to_owned()
    };
    let probe = here.join(format!(".doctor-{}", process::id()));
    fs::create_dir(&probe)
        .and_then(|()| fs::remove_dir(&probe))
        .map_err(|error| {
            let here = here.canonicalize().unwrap_or_else(|_| here.clone());
            let here = here.display();
            format!(
                "cannot write results to {here} ({error}); choose another directory with \
                 `--results DIR`"
            )
        })
}

/// Formats the result of [`default_run`].
fn last_line(run: &Result<Vec<FaultClass>, String>) -> String {
    let works = "run        yes  `ordeal run` works here";
    match run {
        Ok(left_out) if left_out.is_empty() => format!("{works}\n"),
        Ok(left_out) => {
            let left_out: Vec<String> = left_out.iter().map(ToString::to_string).collect();
            format!("{works}, without these faults: {}\n", left_out.join(", "))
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

/// Formats one test result, for the table and for the error about a plan that needs the fault.
pub(super) fn row_text(row: &Row) -> String {
    let (availability, seen) = match &row.result {
        Ok(seen) => ("yes", seen.as_str()),
        Err(_) => ("NO", row.reason().unwrap_or_default()),
    };
    // The switch supports every packet fault, whereas iptables has a row per effect.
    let (subject, effect_prefix) = match row.backend {
        Some(Backend::Iptables) => ("iptables".to_owned(), row.subject() + ": "),
        _ => (row.subject(), String::new()),
    };
    let mechanism = row.mechanism;
    let probe = &row.probe;
    let margin = " ".repeat(16);
    let fix = row
        .remedy()
        .map(|remedy| format!("\n{margin}fix: {remedy}"));
    format!(
        "{subject:<10} {availability:<3}  {effect_prefix}{mechanism}\n{margin}test: {probe}\n\
         {margin}{seen}{}",
        fix.unwrap_or_default()
    )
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
    fn unwritable_results_directory_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(probe_results_directory(directory.path()), Ok(()));
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
        fs::write(directory.path().join(RESULTS), "a file").unwrap();
        for place in [directory.path(), Path::new("/proc")] {
            let why = probe_results_directory(place).unwrap_err();
            assert!(why.contains("--results"), "{why}");
            assert!(why.contains(place.to_str().unwrap()), "{why}");
        }
    }

    #[test]
    fn default_run_omits_unavailable_faults() {
        let here = |missing: &[FaultClass]| {
            let rows = FaultClass::ALL.map(|class| {
                if missing.contains(&class) {
                    row(class, Err("no such thing"))
                } else {
                    row(class, Ok("seen"))
                }
            });
            default_run(&rows, SandboxSetting::Auto)
        };
        assert_eq!(here(&[]), Ok(Vec::new()));
        let missing = [FaultClass::Memory, FaultClass::Clock];
        assert_eq!(here(&missing), Ok(missing.into()));
        let disks = [FaultClass::PowerLoss, FaultClass::Disk, FaultClass::Damage];
        let omitted = here(&disks).unwrap();
        assert!(omitted.contains(&FaultClass::PowerLoss) && omitted.contains(&FaultClass::Disk));
        assert!(here(&[FaultClass::Partition]).is_err());
        let cases = [&[][..], &disks, &[FaultClass::Partition]];
        insta::assert_snapshot!(cases.map(|missing| last_line(&here(missing))).concat());
        // One working backend is enough.
        let filtered = [
            row(FaultClass::Disk, Err("no FUSE")),
            row(FaultClass::Disk, Ok("seen")),
        ];
        let others = FaultClass::ALL
            .into_iter()
            .filter(|class| *class != FaultClass::Disk);
        let rows = others.map(|class| row(class, Ok("seen"))).chain(filtered);
        assert_eq!(
            default_run(&rows.collect::<Vec<_>>(), SandboxSetting::Auto),
            Ok(Vec::new())
        );
    }

    #[test]
    fn failed_row_shows_reason_and_remedy() {
        let error = "TUN devices are not available\nrun `sudo modprobe tun`";
        let mut row = row(FaultClass::Kill, Err(error));
        row.mechanism = "SIGKILL";
        row.probe = "kill a process".into();
        insta::assert_snapshot!(row_text(&row));
    }
}
