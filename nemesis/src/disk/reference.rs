//! Tests the volume with random operations and power losses. `tests/sandboxed/disk` compares it
//! with ext4.

use std::{collections::BTreeMap, ffi::OsStr, time::Duration};

use nix::errno::Errno;
use proptest::prelude::*;
use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    Directories, Keep,
    change::FileChange,
    page_store::PageStore,
    volume::{Attributes, InodeKind, NewInode, ROOT, Volume},
};

#[derive(Debug, Clone)]
pub(super) enum FsOp {
    Create(String),
    Mkdir(String),
    Write(String, u64, u8, usize),
    Resize(String, u64),
    Unlink(String),
    Rmdir(String),
    Rename(String, String),
    Link(String, String),
    Fsync(String),
    Fdatasync(String),
    FsyncDirectory(String),
    LosePower,
}

fn parent_path(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn number(volume: &Volume, path: &str) -> Result<u64, Errno> {
    let names = path.split('/').filter(|name| !name.is_empty());
    let mut here = ROOT;
    for name in names {
        here = volume.find(here, OsStr::new(name))?;
    }
    Ok(here)
}

fn parent_and_name<'a>(volume: &Volume, path: &'a str) -> Result<(u64, &'a OsStr), Errno> {
    let name = path.rsplit('/').next().unwrap_or(path);
    Ok((number(volume, parent_path(path))?, OsStr::new(name)))
}

pub(super) fn apply_op(volume: &mut Volume, op: &FsOp) -> Result<(), Errno> {
    let (by, now) = (Attributes::default(), Duration::ZERO);
    match op {
        FsOp::Create(path) => {
            let (parent, name) = parent_and_name(volume, path)?;
            volume.make(parent, name, NewInode::File, by).map(drop)
        }
        FsOp::Mkdir(path) => {
            let (parent, name) = parent_and_name(volume, path)?;
            volume.make(parent, name, NewInode::Directory, by).map(drop)
        }
        FsOp::Write(path, at, byte, length) => {
            let number = number(volume, path)?;
            let (at, bytes) = (*at, vec![*byte; *length]);
            volume.change(number, FileChange::Write { at, bytes })
        }
        FsOp::Resize(path, len) => volume.change(number(volume, path)?, FileChange::Resize(*len)),
        FsOp::Unlink(path) => {
            let (parent, name) = parent_and_name(volume, path)?;
            volume.unlink(parent, name, now)
        }
        FsOp::Rmdir(path) => {
            let (parent, name) = parent_and_name(volume, path)?;
            volume.directory(volume.find(parent, name)?)?;
            volume.rmdir(parent, name, now)
        }
        FsOp::Rename(from, to) => {
            let (from, to) = (parent_and_name(volume, from)?, parent_and_name(volume, to)?);
            volume.rename(from, to, now)
        }
        FsOp::Link(from, to) => {
            let number = number(volume, from)?;
            let (parent, name) = parent_and_name(volume, to)?;
            volume.link(number, parent, name, now)
        }
        FsOp::Fsync(path) => volume.sync(number(volume, path)?, false),
        FsOp::Fdatasync(path) => volume.sync(number(volume, path)?, true),
        FsOp::FsyncDirectory(path) => volume.sync_directory(number(volume, path)?),
        FsOp::LosePower => {
            let _ = volume.lose_power(Keep::Nothing, &mut ChaCha8Rng::seed_from_u64(0));
            Ok(())
        }
    }
}

/// Returns an empty volume.
pub(super) fn empty(directories: Directories) -> Volume {
    Volume::new(directories, Attributes::default(), PageStore::for_test())
}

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

fn path() -> impl Strategy<Value = String> {
    let paths = ["a", "b", "d", "d/a", "d/b", "d/e", "d/e/a", "f", "f/a"];
    prop::sample::select(paths.to_vec()).prop_map(str::to_owned)
}

fn op() -> impl Strategy<Value = FsOp> {
    let write = (path(), 0..20_000_u64, any::<u8>(), 1..6000_usize);
    prop_oneof![
        4 => path().prop_map(FsOp::Create),
        2 => path().prop_map(FsOp::Mkdir),
        8 => write.prop_map(|(path, at, byte, length)| FsOp::Write(path, at, byte, length)),
        2 => (path(), 0..20_000_u64).prop_map(|(path, len)| FsOp::Resize(path, len)),
        2 => path().prop_map(FsOp::Unlink),
        1 => path().prop_map(FsOp::Rmdir),
        4 => (path(), path()).prop_map(|(from, to)| FsOp::Rename(from, to)),
        1 => (path(), path()).prop_map(|(from, to)| FsOp::Link(from, to)),
        3 => path().prop_map(FsOp::Fsync),
        3 => path().prop_map(FsOp::Fdatasync),
        2 => path().prop_map(FsOp::FsyncDirectory),
        2 => Just(FsOp::LosePower),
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
        let name = OsStr::new("kept");
        let kept = volume.make(ROOT, name, NewInode::File, Attributes::default()).unwrap();
        apply_op(&mut volume, &FsOp::Write("kept".into(), 5, 7, 5)).unwrap();
        volume.sync(kept, true).unwrap();
        volume.sync_directory(ROOT).unwrap();
        apply_op(&mut volume, &FsOp::Write("kept".into(), 600, 1, 600)).unwrap();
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
fn strict_mode_loses_unsynced_directory_entries() {
    let mut volume = empty(Directories::Strict);
    let ops = [
        FsOp::Mkdir("d".into()),
        FsOp::FsyncDirectory(String::new()),
        FsOp::Create("d/a".into()),
        FsOp::Write("d/a".into(), 0, 7, 3),
        FsOp::Fsync("d/a".into()),
    ];
    for one in &ops {
        apply_op(&mut volume, one).unwrap();
    }
    let mut synced = volume.clone();
    apply_op(&mut volume, &FsOp::LosePower).unwrap();
    assert_eq!(contents(&volume), [("d".to_owned(), None)].into());
    apply_op(&mut synced, &FsOp::FsyncDirectory("d".into())).unwrap();
    apply_op(&mut synced, &FsOp::LosePower).unwrap();
    assert_eq!(contents(&synced)["d/a"], Some(vec![7; 3]));
}

#[test]
fn unlinked_file_is_freed_when_closed() {
    let mut volume = empty(Directories::Journalled);
    let (name, by) = (OsStr::new("a"), Attributes::default());
    let number = volume.make(ROOT, name, NewInode::File, by).unwrap();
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
    let cases = [
        (Journalled, 4, None),
        (Journalled, 6, Some(0)),
        (Journalled, 31, Some(3)),
        (Strict, 29, None),
        (Strict, 31, Some(3)),
    ];
    for (directories, seconds, length) in cases {
        let mut volume = empty(directories);
        apply_op(&mut volume, &FsOp::Create("a".into())).unwrap();
        apply_op(&mut volume, &FsOp::Write("a".into(), 0, 7, 3)).unwrap();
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
    apply_op(&mut volume, &FsOp::Create("a".into())).unwrap();
    for _ in 0..17 {
        apply_op(&mut volume, &FsOp::Write("a".into(), 0, 1, 1 << 20)).unwrap();
    }
    apply_op(&mut volume, &FsOp::LosePower).unwrap();
    assert_eq!(contents(&volume)["a"], Some(vec![1; 1 << 20]));
}
