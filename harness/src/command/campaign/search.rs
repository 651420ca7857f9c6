//! `ordeal run --budget` without `--runs`: a campaign that takes new seeds until its time is up.

use super::{CampaignRunner, CaseAttempt, name_of, open_cases, publish, write_manifest, writing};
use crate::args::CampaignOptions;
use crate::campaign::{self, Campaign, Case, JobResult, Parallelism, Summary};
use crate::console::print_error_line;
use crate::failure::Failure;
use crate::span::Span;
use crate::target::Targets;
use crate::verdict::Exit;
use parking_lot::Mutex;
use std::path::Path;
use std::time::Instant;

/// Runs `campaign` with one seed after another, from its first, until `budget` has passed.
pub(super) fn search(
    mut campaign: Campaign,
    directory: &Path,
    (options, budget): (&CampaignOptions, Span),
    targets: &Targets,
) -> Result<Exit, Failure> {
    let until = Instant::now().checked_add(budget.0);
    let _held = campaign::claim(directory)?;
    let directory = &directory.canonicalize().map_err(writing(directory))?;
    let runner = CampaignRunner::new(directory, until, options.stop_at_first)?;
    let (done, entries) = (runner.journal.done(), Mutex::new(Vec::new()));
    // Seeds that an earlier search with the same first seed has finished are skipped.
    let next = || -> Result<CaseAttempt, Failure> {
        let mut entries = entries.lock();
        loop {
            let first_seed = campaign.first_seed.wrapping_add(entries.len() as u64);
            let cases: Vec<Case> = Campaign {
                first_seed,
                ..campaign.clone()
            }
            .cases(targets)?;
            entries.extend(cases.iter().map(|case| case.entry.clone()));
            if let Some(open) = open_cases(cases, &done).pop() {
                return Ok(open);
            }
        }
    };
    print_error_line(format_args!(
        "ordeal: searching for {budget}, from seed {}",
        campaign.first_seed
    ));
    let parallelism = Parallelism::new(options.jobs);
    let first = (0..parallelism.most)
        .map(|_| next())
        .collect::<Result<_, _>>()?;
    let advance = |attempt| {
        let result = runner.run(attempt)?;
        let again = Some(result.again.map_or_else(next, Ok)?);
        Ok(JobResult { again, ..result })
    };
    let work = || runner.pool.work(first, parallelism, advance);
    let worked: Result<(), Failure> = runner.pool.listening(work).map_err(writing(directory))?;
    let (mut entries, done) = (entries.into_inner(), runner.journal.done());
    let last = entries
        .iter()
        .rposition(|it| done.iter().any(|run| run.run() == it.run()));
    entries.truncate(last.map_or(1, |last| last + 1));
    campaign.seeds = entries.len() as u64;
    write_manifest(directory, &campaign, &entries).map_err(writing(directory))?;
    let exit = publish(
        directory,
        &name_of(directory),
        &Summary::of(&entries, &done),
        None,
        None,
    );
    let exit = worked.map_or_else(|failure| exit.worse(failure.report()), |()| exit);
    Ok(exit.or_interrupted(runner.pool.signal()))
}
