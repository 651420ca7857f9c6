//! Test support and tests for [`Volume`], the simulated file system.
//!
//! - A notation for file operations, such as `create a; write a 0 7 3; fsync a`. The tests of other
//!   modules also use it, through [`empty`], [`apply`] and [`contents`].
//! - A property test with random operations and power losses.
//! - Tests of writeback, and of when inodes and space are freed.
//!
//! The comparison with ext4 is in `tests/sandboxed/disk`.

use std::{collections::BTreeMap, ffi::OsStr, time::Duration};

use nix::errno::Errno;
use proptest::prelude::*;
use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    Directories, DiskFaultId, DiskFaultKind, Keep,
    change::FileChange,
    disk_state::DiskState,
    page_store::PageStore,
    volume::{Attributes, InodeKind, NewInode, ROOT, Volume},
};

fn inode_at(volume: &Volume, path: &str) -> Result<u64, Errno> {
    let names = path.split('/').filter(|name| !name.is_empty());
    let mut here = ROOT;
    for name in names {
        here = volume.find(here, OsStr::new(name))?;
    }
    Ok(here)
}

fn parent_and_name<'a>(volume: &Volume, path: &'a str) -> Result<(u64, &'a OsStr), Errno> {
    let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
    Ok((inode_at(volume, parent)?, OsStr::new(name)))
}

/// Applies one operation, which is written as its name, a path and further arguments.
///
/// `write PATH OFFSET BYTE LENGTH` writes `LENGTH` copies of `BYTE`. `crash /` is a power loss that
/// keeps only what is durable.
fn apply_op(volume: &mut Volume, op: &str) -> Result<(), Errno> {
    let attributes = Attributes::default();
    let now = Duration::ZERO;
    let words: Vec<&str> = op.split_whitespace().collect();
    let inode = inode_at(volume, words[1]);
    let (parent, name) = parent_and_name(volume, words[1])?;

    match (words[0], &words[2..]) {
        ("create", []) => volume
            .make(parent, name, NewInode::File, attributes)
            .map(drop),
        ("mkdir", []) => volume
            .make(parent, name, NewInode::Directory, attributes)
            .map(drop),
        ("write", [at, byte, length]) => {
            let bytes = vec![byte.parse().unwrap(); length.parse().unwrap()];
            let at = at.parse().unwrap();
            volume.change(inode?, FileChange::Write { at, bytes })
        }
        ("resize", [length]) => volume.change(inode?, FileChange::Resize(length.parse().unwrap())),
        ("unlink", []) => volume.unlink(parent, name, now),
        ("rmdir", []) => {
            volume.directory(inode?)?;
            volume.rmdir(parent, name, now)
        }
        ("rename", [to]) => volume.rename((parent, name), parent_and_name(volume, to)?, now),
        ("link", [to]) => {
            let (parent, name) = parent_and_name(volume, to)?;
            volume.link(inode?, parent, name, now)
        }
        ("fsync", []) => volume.sync(inode?, false),
        ("fdatasync", []) => volume.sync(inode?, true),
        ("fsyncdir", []) => volume.sync_directory(inode?),
        ("crash", []) => {
            let _ = volume.lose_power(Keep::Nothing, &mut ChaCha8Rng::seed_from_u64(0));
            Ok(())
        }
        _ => panic!("unknown operation: {op}"),
    }
}

/// Applies operations that are separated by semicolons, and must all succeed.
pub(super) fn apply(volume: &mut Volume, ops: &str) {
    for op in ops.split(';') {
        apply_op(volume, op).expect(op);
    }
}

/// Returns an empty volume.
pub(super) fn empty(directories: Directories) -> Volume {
    Volume::new(directories, Attributes::default(), PageStore::for_test())
}

/// Returns each path in `volume`, with its bytes if it is a regular file.
pub(super) fn contents(volume: &Volume) -> BTreeMap<String, Option<Vec<u8>>> {
    let contents = volume.walk().into_iter().map(|(path, number)| {
        let path = path.display().to_string();
        match &volume.inode(number).unwrap().kind {
            InodeKind::File(file) => (path, Some(file.current().read(0, usize::MAX))),
            _ => (path, None),
        }
    });
    contents.collect()
}

fn op() -> impl Strategy<Value = String> {
    let paths = ["a", "b", "d", "d/a", "d/b", "d/e", "d/e/a", "f", "f/a"];
    let path = || prop::sample::select(paths.to_vec());
    let on = |name| path().prop_map(move |path| format!("{name} {path}"));
    let between = |name| (on(name), path()).prop_map(|(op, to)| format!("{op} {to}"));
    let write = (on("write"), 0..20_000, any::<u8>(), 1..6000);
    prop_oneof![
        4 => on("create"),
        2 => on("mkdir"),
        8 => write.prop_map(|(op, at, byte, length)| format!("{op} {at} {byte} {length}")),
        2 => (on("resize"), 0..20_000).prop_map(|(op, length)| format!("{op} {length}")),
        2 => on("unlink"),
        1 => on("rmdir"),
        4 => between("rename"),
        1 => between("link"),
        3 => on("fsync"),
        3 => on("fdatasync"),
        2 => on("fsyncdir"),
        2 => Just("crash /".to_owned()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// After any power loss, the tree is consistent and contains the synced data.
    #[test]
    fn synced_data_survives_any_power_loss(
        ops in prop::collection::vec(op(), 1..60),
        seed: u64,
        torn: bool,
        strict: bool,
    ) {
        let mut volume = empty([Directories::Journalled, Directories::Strict][usize::from(strict)]);
        for one in &ops {
            let _ = apply_op(&mut volume, one);
        }
        apply(&mut volume, "create kept; write kept 5 7 5; fdatasync kept; fsyncdir /");
        apply(&mut volume, "write kept 600 1 600");
        let keep = if torn { Keep::Torn } else { Keep::Some };
        let mut again = volume.clone();
        let _ = volume.lose_power(keep, &mut ChaCha8Rng::seed_from_u64(seed));
        let found = contents(&volume);
        let bytes = found["kept"].as_ref().unwrap();
        prop_assert_eq!(&bytes[5..10], [7; 5]);
        for number in volume.inodes.keys() {
            let links = volume.inode(*number).unwrap().links;
            prop_assert!(*number == ROOT || links > 0, "{} has no name", number);
        }
        let _ = again.lose_power(keep, &mut ChaCha8Rng::seed_from_u64(seed));
        prop_assert_eq!(found, contents(&again), "the same seed gives the same result");
    }
}

#[test]
fn unlinked_file_is_freed_when_closed() {
    let mut volume = empty(Directories::Journalled);
    let name = OsStr::new("a");
    let attributes = Attributes::default();
    let number = volume.make(ROOT, name, NewInode::File, attributes).unwrap();
    volume.look_up(number);
    volume.sync(number, false).unwrap();
    volume.unlink(ROOT, name, Duration::ZERO).unwrap();
    volume.sync_directory(ROOT).unwrap();
    volume.change(number, FileChange::Resize(9)).unwrap();
    volume.forget(number, 1);
    assert_eq!(volume.inodes.len(), 1, "only the root directory remains");
}

#[test]
fn old_changes_are_written_back() {
    use Directories::{Journalled, Strict};
    // Without an fsync, the journal commits a new name after 5 s (`COMMIT_NS` in `durability.rs`),
    // and data is written back after 30 s (`WRITEBACK_NS`). With `Strict`, the name also takes
    // 30 s. Each case has the seconds until the power loss, and the file's length if it survives.
    let cases = [
        (Journalled, 4, None),
        (Journalled, 6, Some(0)),
        (Journalled, 31, Some(3)),
        (Strict, 29, None),
        (Strict, 31, Some(3)),
    ];
    for (directories, seconds, length) in cases {
        let mut volume = empty(directories);
        apply(&mut volume, "create a; write a 0 7 3");
        volume.advance(Duration::from_secs(seconds));
        let (_, files) = volume.lose_power(Keep::Nothing, &mut ChaCha8Rng::seed_from_u64(0));
        let left = contents(&volume).remove("a").flatten();
        assert_eq!(
            left.map(|bytes| bytes.len()),
            length,
            "{directories:?} {seconds}"
        );
        assert_eq!(files.is_empty(), length == Some(3));
    }
}

#[test]
fn excess_unsynced_data_is_written_back() {
    let mut volume = empty(Directories::Journalled);
    // A file has at most 16 MiB of unsynced writes (`PENDING_MAX` in `file.rs`), so the 17th write
    // of 1 MiB makes the older half of them durable. All write the same bytes.
    let writes = "write a 0 1 1048576;".repeat(17);
    apply(&mut volume, &format!("create a; {writes} crash /"));
    assert_eq!(contents(&volume)["a"], Some(vec![1; 1 << 20]));
}

#[test]
fn space_query_is_a_hit_only_without_room() {
    let mut state = DiskState::new(empty(Directories::Journalled));
    let id = DiskFaultId(1);
    // The fault leaves 8 KiB. A query counts as a hit of the fault once less than one block is free
    // (`ROOM_MIN` in `disk_state.rs`).
    state.install(id, DiskFaultKind::FullAfter(8));
    assert_eq!((state.free_space(), state.hits(id)), (8192, Some(0)));
    apply(&mut state.volume, "create a; write a 0 7 8000");
    assert_eq!((state.free_space(), state.hits(id)), (192, Some(1)));
}

#[test]
fn space_is_free_before_an_unlink_is_durable() {
    let mut volume = empty(Directories::Journalled);
    apply(&mut volume, "create a; write a 0 7 4096; fsync a");
    let number = inode_at(&volume, "a").unwrap();
    volume.look_up(number);
    volume.open(number);
    apply(&mut volume, "unlink a");
    assert_eq!(volume.allocated(), 4096);
    volume.close(number);
    assert_eq!(volume.allocated(), 0);
    apply(&mut volume, "crash /");
    assert_eq!(volume.allocated(), 4096);
}
