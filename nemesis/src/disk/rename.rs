//! Tests of the possible outcomes of a rename that a power loss interrupts.

use std::collections::BTreeSet;

use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    Directories, Keep,
    reference::{FsOp, apply_op, contents, empty},
};

/// Renames the four-byte file `new` to `to`, next to an empty file `log`, and then loses power.
/// Returns the distinct outcomes as lists of files and lengths.
fn after_a_rename(directories: Directories, to: &str) -> Vec<String> {
    let mut volume = empty(directories);
    let ops = [
        FsOp::Mkdir("d".into()),
        FsOp::Create("log".into()),
        FsOp::Create("new".into()),
        FsOp::Write("new".into(), 0, 7, 4),
    ];
    for op in &ops {
        apply_op(&mut volume, op).unwrap();
    }
    volume.sync_all();
    apply_op(&mut volume, &FsOp::Rename("new".into(), to.into())).unwrap();
    let left = |seed| {
        let mut volume = volume.clone();
        let _ = volume.lose_power(Keep::Some, &mut ChaCha8Rng::seed_from_u64(seed));
        let files = contents(&volume).into_iter();
        let files = files.filter_map(|(path, bytes)| Some(format!("{path} {}", bytes?.len())));
        files.collect::<Vec<_>>().join(", ")
    };
    let outcomes: BTreeSet<String> = (0..64).map(left).collect();
    outcomes.into_iter().collect()
}

#[test]
fn rename_within_a_directory_is_atomic() {
    use Directories::{Journalled, Strict};
    for directories in [Journalled, Strict] {
        assert_eq!(
            after_a_rename(directories, "log"),
            ["log 0, new 4", "log 4"]
        );
        assert_eq!(
            after_a_rename(directories, "tmp"),
            ["log 0, new 4", "log 0, tmp 4"]
        );
    }
    assert_eq!(
        after_a_rename(Journalled, "d/new"),
        ["d/new 4, log 0", "log 0, new 4"]
    );
    // The two directories persist independently, so the file can have no name or both.
    let each = [
        "d/new 4, log 0",
        "d/new 4, log 0, new 4",
        "log 0",
        "log 0, new 4",
    ];
    assert_eq!(after_a_rename(Strict, "d/new"), each);
}
