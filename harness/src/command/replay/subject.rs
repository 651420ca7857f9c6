//! The run that `replay` or `shrink` repeats, and the finding that they look for.

use super::super::approval::{self, Origin};
use super::super::known;
use crate::args::RerunArgs;
use crate::campaign::{self, Parallelism, Replays, RunPool};
use crate::config::span::Span;
use crate::evaluate::open_with_findings;
use crate::evidence::{Evidence, StoredRun};
use crate::failure::Failure;
use crate::finding::anomaly_kind::AnomalyKind;
use crate::finding::known::{KNOWN_FILE, KnownFile};
use crate::finding::signature::{Signature, masked};
use crate::plan::{self, Draft, Plan, read_named_files};
use crate::store::confined;
use crate::target::Targets;
use crate::verdict::Verdict;
use parking_lot::Mutex;
use std::fmt::Display;
use std::fs::File;
use std::sync::atomic::AtomicU32;
use std::time::Instant;

/// A stored run that is not valid, and the one finding or reason for being undecided to reproduce.
pub(super) struct Subject {
    pub(super) run: StoredRun,
    pub(super) verdict: Verdict,
    /// The kind and the message of the problem to look for, which are the same across seeds.
    pub(super) sought: Signature,
}

impl Subject {
    /// Opens the run that `args` name.
    ///
    /// # Errors
    /// If it is unreadable or valid, or lacks the requested finding.
    pub(super) fn open(args: &RerunArgs) -> Result<Self, Failure> {
        let (mut run, verdict) = open_with_findings(&args.run)?;
        if let Some(system) = &mut run.evidence.plan.cluster.system {
            system.resolve_programs(run.directory.path())?;
        }
        repeat_choices(&mut run.evidence);

        let name = run.directory.name();
        let sought = select(&campaign::problems(&verdict), args.finding.as_deref())
            .map_err(|why| Failure::usage(format!("run {name} {why}")))?;
        Ok(Subject {
            run,
            verdict,
            sought,
        })
    }

    pub(super) fn plan(&self) -> &Plan {
        &self.run.evidence.plan
    }

    /// Returns the run's plan, with today's version of `target` if one is named, and `options`.
    ///
    /// # Errors
    /// If that target is unreadable, or cannot run the plan.
    pub(super) fn plan_on(
        &self,
        target: Option<&str>,
        options: &[(String, String)],
        targets: &Targets,
    ) -> Result<Plan, Failure> {
        let stored = self.plan();
        if target.is_none() && options.is_empty() {
            return Ok(stored.clone());
        }

        let mut flags = Draft {
            target: target.map(str::to_owned),
            ..Draft::default()
        };
        read_named_files(&mut flags)?;
        if target.is_none() {
            // Keep the stored target. Pass it as a flag, because the TOML text below would lose the
            // resolved paths of the run's programs.
            flags.system.clone_from(&stored.cluster.system);
        }

        // Validate the stored plan again, as if it were a plan file that the flags override.
        let mut changed = stored.clone();
        changed.cluster.options.extend(options.iter().cloned());
        let file = toml::from_str(&changed.to_toml()).map_err(Failure::usage)?;
        let mut plan = plan::validate_with_flags(flags, file, targets, || stored.seed)?.plan;
        if !options.is_empty() {
            // Keep the run's guarantees. An option can weaken them, which must not pass as a fix.
            plan.checks.guarantees = changed.checks.guarantees;
        }
        Ok(plan)
    }

    /// Prepares to run `plan` in `RESULTS/kind/RUN`. That directory stays locked until the returned
    /// file is dropped. The commands of the stored plan are shown first, and may need approval.
    ///
    /// # Errors
    /// If they are not approved, or the directory is unusable.
    pub(super) fn replays<'a>(
        &self,
        args: &RerunArgs,
        kind: &str,
        plan: &Plan,
        pool: &'a RunPool,
    ) -> Result<(Replays<'a>, File), Failure> {
        approval::permit_faults(plan, args.allow_faults)?;
        approval::permit_faults(self.plan(), args.allow_faults)?;
        approval::admit(self.plan(), Origin::Plan, args.yes)?;
        // `plan` differs from the stored plan only by the user's own flags, so it inherits the
        // approval.
        if approval::is_approved(self.plan()) {
            approval::admit(plan, Origin::User, args.yes)?;
        }

        // Pass the other known findings to the new runs, so that those do not end a run early.
        let others = self.other_known_findings(plan)?;
        let directory = confined::inside(&args.results.join(kind), self.run.directory.name())?;
        let held = campaign::claim(&directory)?;
        let known = directory.join(KNOWN_FILE);
        confined::replace(&known, others.text()).map_err(Failure::writing(&known))?;
        let replays = Replays {
            pool,
            directory,
            sought: self.sought.clone(),
            known,
            parallelism: Mutex::new(Parallelism::new(args.jobs)),
            started: AtomicU32::new(0),
        };
        Ok((replays, held))
    }

    /// Returns true if the sought finding was known in the run, or is now known to its target or to
    /// that of `plan`. An unreadable file has no entries.
    pub(super) fn is_accepted(&self, plan: &Plan) -> bool {
        let evidence = &self.run.evidence;
        let files = [known::file_for(plan, None), known::file_of_run(evidence)];
        let readable = files.iter().flatten().flat_map(|path| known::read(path));
        let current = Vec::from_iter(readable.flat_map(|file| file.entries));
        let mut entries = current.iter().chain(&evidence.record.known);
        entries.any(|entry| entry.is_about(&plan.cluster.target) && entry.has_symptom(&self.sought))
    }

    /// Returns the known findings of the run and of the target of `plan`, except the sought one.
    fn other_known_findings(&self, plan: &Plan) -> Result<KnownFile, Failure> {
        let mut entries = known::applicable(plan, None)?;
        entries.extend(self.run.evidence.record.known.iter().cloned());
        entries.retain(|entry| !entry.has_symptom(&self.sought));

        let mut file = KnownFile::default();
        for entry in entries {
            if !file.entries.contains(&entry) {
                file = file
                    .with(&entry, "not the sought finding")
                    .map_err(Failure::usage)?;
            }
        }
        Ok(file)
    }
}

/// Makes the run's plan repeat the crash points and files that the run chose, instead of choosing
/// new ones.
fn repeat_choices(evidence: &mut Evidence) {
    let reports = &evidence.record.faults;
    evidence.plan.faults.retain_scheduled(|planned| {
        let Some(report) = reports.iter().find(|report| report.planned == *planned) else {
            // The run did not inject this fault. Keep it, unless it is a crash during the cluster's
            // first start: the run did not need that, so neither does its replay.
            return !planned.fault.is_in_first_start();
        };
        planned.fault = report.fault_as_injected();
        true
    });
}

/// Returns the symptom of the first of `problems` that has the `wanted` kind or message.
fn select(problems: &[Signature], wanted: Option<&str>) -> Result<Signature, String> {
    if problems.is_empty() {
        return Err("is valid, so there is no violation to reproduce".to_owned());
    }
    let is_wanted = |problem: &&Signature| {
        wanted.is_none_or(|name| {
            let mut message = problem.message.iter();
            problem.kind == AnomalyKind::named(name)
                || message.any(|text| text.contains(&masked(name)))
        })
    };
    let found = problems.iter().find(is_wanted);
    found.map(Signature::symptom).ok_or_else(|| {
        let mut all = Vec::from_iter(problems.iter().map(|problem| problem.symptom().to_string()));
        all.sort();
        all.dedup();
        let name = wanted.unwrap_or_default();
        format!(
            "has no finding {name:?}; its findings are: {}",
            all.join("; ")
        )
    })
}

/// Returns the end of a `budget` that starts now.
pub(super) fn deadline(budget: Option<Span>) -> Option<Instant> {
    Instant::now().checked_add(budget?.0)
}

pub(super) fn no_signals(error: impl Display) -> Failure {
    Failure::harness(format!("cannot install signal handlers: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finding_is_selected_by_kind_or_message() {
        let problems = [
            Signature::of_kind(AnomalyKind::LostWrite),
            Signature::with_message(AnomalyKind::Crash, "disk 3 is full"),
            Signature::with_message(AnomalyKind::Crash, "index 7 is missing"),
        ];
        for (wanted, index) in [(None, 0), (Some("crash"), 1), (Some("index 9"), 2)] {
            assert_eq!(select(&problems, wanted).unwrap(), problems[index]);
        }
        let error = select(&problems, Some("stale read")).unwrap_err();
        assert!(error.contains("lost write"), "{error}");
    }
}
