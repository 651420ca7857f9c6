//! The command `check`, which checks the consistency of the history so far. Durability needs the
//! final reads, so only the verdict covers it.

use super::Access;
use crate::custom::Checks;
use crate::failure::Failure;
use crate::finding::facts::OwnCommands;
use crate::prompt::Reply;
use crate::run::recorder::FLUSH_INTERVAL;
use crate::store::HistoryFile;
use ordeal_checker::budget::Budget;
use ordeal_checker::finding::{Finding, Validity};
use ordeal_checker::render::counted;
use ordeal_workloads::Axis;
use ordeal_workloads::check::{DEFAULT_BUDGET, check_all};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::time::Duration;

/// The time after which a search gives up, because the user is waiting.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(20);

/// Checks the history so far, and describes each finding that is not valid.
pub(super) fn check(access: &Access) -> Result<Reply, String> {
    if !access.plan.capabilities().has_history {
        return Err("there is no history to check without a --workload".to_owned());
    }
    let history = history_so_far(access);
    let history = history.map_err(|error| format!("cannot read the history: {error}"))?;
    let findings = findings(access, &history).map_err(|error| error.to_string())?;

    let worst = findings.iter().map(|finding| finding.validity).max();
    let mut validity = worst.unwrap_or(Validity::Unknown);
    let mut lines = Vec::from_iter(findings.iter().filter_map(describe));
    if validity == Validity::Invalid {
        // Programs that the user ran with `exec` are not in the history, and may be the cause.
        let first_exec = access.interaction.first_exec.get();
        lines.extend(first_exec.map(|&since| OwnCommands { since }.to_string()));

        // A target with a loss window may lose the writes that it acknowledged around a fault, and
        // the checks here do not know the times of the faults.
        if access.plan.checks.guarantees.loss_window.is_some() {
            lines.push("only the verdict can tell if the loss window permits this".to_owned());
            validity = Validity::Unknown;
        }
    } else {
        let events = counted(history.len(), "event");
        lines.insert(0, format!("no violations in {events} so far"));
    }
    Ok(Reply::ok(lines.join("\n")).with("validity", validity))
}

/// Returns the events that have been written completely, including all from before this call.
fn history_so_far(access: &Access) -> io::Result<HistoryFile> {
    // Wait until the recorder has flushed its buffer.
    std::thread::sleep(2 * FLUSH_INTERVAL);

    let mut file = BufReader::new(File::open(access.directory.file("history.jsonl"))?);
    let mut line = Vec::new();
    let mut count = 0;
    while file.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        count += 1;
        line.clear();
    }
    Ok(HistoryFile::of(&access.directory, count))
}

/// Runs the workload's consistency checks on `history`.
fn findings(access: &Access, history: &HistoryFile) -> Result<Vec<Finding>, Failure> {
    let budget = Budget {
        wall_max: Some(SEARCH_TIME_MAX),
        ..DEFAULT_BUDGET
    };
    let events = || {
        let events = history.events()?;
        Ok::<_, Failure>(events.map(|event| event.map_err(Failure::from)))
    };
    let results = if let Some(custom) = &access.plan.clients.custom {
        let mut results = Checks::of_run(custom, events()?, &budget)?;
        results.retain(|(axis, _)| *axis == Axis::Consistency);
        results.into_iter().map(|(_, result)| result).collect()
    } else {
        let mut checks = access.plan.checks.history_checks(&*access.workload);
        checks.retain(|check| check.axis() == Axis::Consistency);
        check_all(&checks, &budget, history.len(), events)?
    };
    Ok(results.into_iter().map(|result| result.finding).collect())
}

/// Returns a line about `finding`, unless it is valid.
fn describe(finding: &Finding) -> Option<String> {
    let subject = finding.workload.as_ref().unwrap_or(&finding.check);
    let first_anomaly = finding.anomalies.first();
    let details = first_anomaly.map_or(&finding.details, |anomaly| &anomaly.details);
    match finding.validity {
        Validity::Valid => None,
        Validity::Unknown => Some(format!("{subject} is undecided: {}", finding.details)),
        Validity::Invalid => Some(format!("VIOLATION in {subject}: {details}")),
    }
}
