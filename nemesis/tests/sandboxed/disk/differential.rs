//! Runs the same operations on ext4 and on the simulated disk, cuts the power, and compares.
//!
//! ext4 is shut down before it writes anything in the background, so it keeps only what it
//! guarantees. Each part of a disk is dated by the operations after which a program saw it in that
//! state, and the model must be at least as recent as ext4 in every part. Both must also be in a
//! state that ext4 permits at all: the names are those of one moment, and so is each sector.

use std::{collections::BTreeMap, fs, ops::Range, path::Path};

use nix::sys::stat::{Mode, umask};
use ordeal_nemesis::{
    Keep,
    disk::{Disks, FileSystem},
    sandbox::Sandbox,
};

use super::{
    N1, fixture, real,
    sequence::{Op, Sequence, State, observe},
};

const SECTOR: usize = 512;
/// The number of executions in which ext4 must keep a part for that to count as a guarantee. In a
/// single one, another process's sync(2) or memory pressure can make it keep more.
const EXECUTIONS_MAX: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Names,
    Length { file: usize },
    Sector { file: usize, at: usize },
}

/// The first and the last moment at which each part of a disk was as it is now.
type Dates = BTreeMap<Part, (usize, usize)>;

fn seeds() -> Range<u64> {
    match std::env::var("ORDEAL_SEEDS").as_deref() {
        Err(_) => 0..40,
        Ok("all") => 0..10_000,
        Ok(range) => {
            let (from, to) = range
                .split_once("..")
                .expect("ORDEAL_SEEDS is `all` or FROM..TO");
            from.parse().unwrap()..to.parse().unwrap()
        }
    }
}

pub(crate) fn model_keeps_what_ext4_keeps(sandbox: &Sandbox) {
    umask(Mode::empty());
    let directory = tempfile::tempdir().unwrap();
    let Some(ext4) = real::mount(sandbox, directory.path(), FileSystem::Ext4) else {
        return;
    };
    let (model, mut failures) = (fixture(sandbox), Vec::new());
    let (mut parts, mut repeats) = (0, 0);
    for seed in seeds() {
        let sequence = Sequence::generate(seed);
        let on_ext4 = || crash(&sequence, directory.path(), &ext4, None, seed);
        let mut compare = || -> Result<(), String> {
            let mut executions = vec![on_ext4()?];
            for keep in [Keep::Nothing, Keep::Some, Keep::Torn] {
                let mut kept = crash(&sequence, &model.path, &model.disks, Some(keep), seed)?;
                kept.retain(|part, _| is_comparable(*part, &sequence));
                while let Some((part, _)) = kept.iter().find(|it| is_older(*it, &executions)) {
                    if executions.len() == EXECUTIONS_MAX {
                        return Err(format!("{keep:?} loses {part:?}, which ext4 keeps"));
                    }
                    executions.push(on_ext4()?);
                }
                parts += kept
                    .keys()
                    .filter(|it| executions[0].contains_key(it))
                    .count();
            }
            repeats += executions.len() - 1;
            Ok(())
        };
        if let Err(failure) = compare() {
            failures.push(format!("seed {seed}: {failure}\n{:?}", sequence.ops));
        }
    }
    assert!(
        failures.is_empty(),
        "{} failed\n{}",
        failures.len(),
        failures.join("\n")
    );
    println!(
        "compared {parts} parts in seeds {:?}, with {repeats} repeats on ext4",
        seeds()
    );
    assert!(parts > 0);
}

fn is_comparable(part: Part, sequence: &Sequence) -> bool {
    match part {
        Part::Names => true,
        Part::Length { file } | Part::Sector { file, .. } => !sequence.has_side_effects(file),
    }
}

/// Returns true if a part of the model is older than that part of ext4 in all `executions`.
fn is_older((part, (_, latest)): (&Part, &(usize, usize)), executions: &[Dates]) -> bool {
    let is_newer = |ext4: &Dates| ext4.get(part).is_some_and(|(first, _)| first > latest);
    executions.iter().all(is_newer)
}

/// Performs `sequence` on an empty disk, cuts the power, and dates what is left. `keep` is `None`
/// for ext4. Fails if a part was never in its state.
fn crash(
    sequence: &Sequence,
    disk: &Path,
    disks: &dyn Disks,
    keep: Option<Keep>,
    seed: u64,
) -> Result<Dates, String> {
    let root = disk.join("root");
    fs::create_dir_all(root.join("d")).unwrap();
    disks.flush().unwrap();
    sequence.perform(&root, disks, keep.is_none());
    let _ = disks
        .lose_power(N1, keep.unwrap_or(Keep::Nothing), seed)
        .unwrap();
    let found = observe(&root);
    fs::remove_dir_all(root).unwrap();

    let mut dates = Dates::new();
    let mut date = |part, matches: &dyn Fn(usize, &State) -> bool| {
        let moments = sequence.states.iter().enumerate();
        let mut moments = moments.filter(|(moment, state)| matches(*moment, state));
        let (first, _) = moments.next().ok_or(format!("{keep:?} invents {part:?}"))?;
        dates.insert(
            part,
            (first, moments.next_back().map_or(first, |(last, _)| last)),
        );
        Ok::<_, String>(())
    };
    let names = found
        .iter()
        .map(|(name, (file, _))| (*name, *file))
        .collect();
    date(Part::Names, &|_, state| state.names == names)?;
    // The model leaves zeros in place of data only after a failed fsync.
    let has_failure = sequence
        .ops
        .iter()
        .any(|op| matches!(op, Op::FailedFsync(_)));
    let may_have_holes = has_failure || keep.is_none();
    for (file, bytes) in found.into_values() {
        let length = |state: &State| state.files.get(file).map(Vec::len);
        // ext4 journals the length of an append within a block before it writes the data. That
        // guarantees nothing, so only the data counts.
        let written = bytes.iter().rposition(|byte| *byte != 0).map(|at| at + 1);
        let has_same_end =
            |then: &Vec<u8>| (then.len(), then.last()) == (bytes.len(), bytes.last());
        let mut versions = sequence.states.iter().filter_map(|it| it.files.get(file));
        let has_zero_tail = keep.is_none() && !versions.any(has_same_end);
        date(Part::Length { file }, &|moment, state| {
            if has_zero_tail {
                return length(state) >= written;
            }
            // The next operation may have been interrupted, after truncating if it does that.
            let next = sequence.states.get(moment + 1).and_then(length);
            let is_replace = matches!(sequence.ops.get(moment), Some(Op::Replace(..)));
            let from = length(state).map(|len| if is_replace { 0 } else { len });
            length(state) == Some(bytes.len()) || (from..next).contains(&Some(bytes.len()))
        })?;
        for (at, sector) in (0..).step_by(SECTOR).zip(bytes.chunks(SECTOR)) {
            date(Part::Sector { file, at }, &|_, state| {
                let then = state.files.get(file).and_then(|then| then.get(at..));
                let zeros = std::iter::repeat_n(&0, SECTOR * usize::from(may_have_holes));
                let then = then.unwrap_or_default().iter().chain(zeros);
                then.take(sector.len()).eq(sector)
            })?;
        }
    }
    Ok(dates)
}
