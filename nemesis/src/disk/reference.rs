//! Compares the volume with a naive reference model, under random operations and power losses.
//!
//! The model has paths instead of directories, and no journal: its durable state is a copy of the
//! whole tree from the last fsync that committed directory entries.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    time::Duration,
};

use nix::errno::Errno;
use proptest::prelude::*;
use rand::{SeedableRng, rngs::ChaCha8Rng};

use super::{
    Directories, Keep,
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

// ---------------------------------------------------------------- the reference

#[derive(Debug, Clone, PartialEq, Eq)]
enum Entry {
    Directory,
    File(usize),
}

type Tree = BTreeMap<String, Entry>;

#[derive(Default)]
struct Model {
    tree: Tree,
    durable_tree: Tree,
    /// The current and durable contents of each file.
    files: Vec<(Vec<u8>, Vec<u8>)>,
    /// The files that have gained a directory entry since the last commit.
    named: BTreeSet<usize>,
}

fn parent_path(path: &str) -> &str {
    path.rsplit_once('/')
        .map_or("", |(parent_path, _)| parent_path)
}

impl Model {
    fn has_parent(&self, path: &str) -> bool {
        parent_path(path).is_empty() || self.tree.get(parent_path(path)) == Some(&Entry::Directory)
    }

    fn is_empty(&self, path: &str) -> bool {
        let prefix = format!("{path}/");
        !self.tree.keys().any(|path| path.starts_with(&prefix))
    }

    fn file(&self, path: &str) -> Option<usize> {
        match self.tree.get(path)? {
            Entry::File(file) => Some(*file),
            Entry::Directory => None,
        }
    }

    fn commit(&mut self) {
        self.durable_tree = self.tree.clone();
        self.named.clear();
    }

    /// Applies `op`, and returns true if it succeeded.
    fn apply(&mut self, op: &FsOp) -> bool {
        match op {
            FsOp::Create(path) | FsOp::Mkdir(path) => {
                if !self.has_parent(path) || self.tree.contains_key(path) {
                    return false;
                }
                let entry = if matches!(op, FsOp::Mkdir(_)) {
                    Entry::Directory
                } else {
                    self.files.push(Default::default());
                    self.named.insert(self.files.len() - 1);
                    Entry::File(self.files.len() - 1)
                };
                self.tree.insert(path.clone(), entry);
            }
            FsOp::Write(path, at, byte, length) => {
                let Some(file) = self.file(path) else {
                    return false;
                };
                let (bytes, at) = (&mut self.files[file].0, usize::try_from(*at).unwrap());
                bytes.resize(bytes.len().max(at + length), 0);
                bytes[at..at + length].fill(*byte);
            }
            FsOp::Resize(path, len) => {
                let Some(file) = self.file(path) else {
                    return false;
                };
                self.files[file].0.resize(usize::try_from(*len).unwrap(), 0);
            }
            FsOp::Unlink(path) => {
                if self.file(path).is_none() {
                    return false;
                }
                self.tree.remove(path);
            }
            FsOp::Rmdir(path) => {
                if self.tree.get(path) != Some(&Entry::Directory) || !self.is_empty(path) {
                    return false;
                }
                self.tree.remove(path);
            }
            FsOp::Rename(from, to) => return self.rename(from, to),
            FsOp::Link(from, to) => {
                let Some(file) = self.file(from) else {
                    return false;
                };
                if !self.has_parent(to) || self.tree.contains_key(to) {
                    return false;
                }
                self.named.insert(file);
                self.tree.insert(to.clone(), Entry::File(file));
            }
            FsOp::Fsync(path) => return self.sync(path, false),
            FsOp::Fdatasync(path) => return self.sync(path, true),
            FsOp::FsyncDirectory(path) => {
                if !path.is_empty() && self.tree.get(path) != Some(&Entry::Directory) {
                    return false;
                }
                self.commit();
            }
            FsOp::LosePower => {
                self.tree = self.durable_tree.clone();
                self.named.clear();
                for (now, durable) in &mut self.files {
                    now.clone_from(durable);
                }
            }
        }
        true
    }

    fn sync(&mut self, path: &str, data_only: bool) -> bool {
        let Some(file) = self.file(path) else {
            return false;
        };
        let (now, durable) = &mut self.files[file];
        let length_stays = now.len() == durable.len();
        *durable = now.clone();
        if !(data_only && length_stays && !self.named.contains(&file)) {
            self.commit();
        }
        true
    }

    fn rename(&mut self, from: &str, to: &str) -> bool {
        let Some(entry) = self.tree.get(from).cloned() else {
            return false;
        };
        let into_itself = format!("{to}/").starts_with(&format!("{from}/")) && from != to;
        if !self.has_parent(to) || into_itself {
            return false;
        }
        match (&entry, self.tree.get(to)) {
            (_, Some(over)) if entry == *over && entry != Entry::Directory => return true,
            _ if from == to => return true,
            (Entry::Directory, Some(Entry::Directory)) if !self.is_empty(to) => return false,
            (Entry::Directory, Some(Entry::File(_))) => return false,
            (Entry::File(_), Some(Entry::Directory)) => return false,
            _ => {}
        }
        if let Entry::File(file) = entry {
            self.named.insert(file);
        }
        let prefix = format!("{from}/");
        let below: Vec<String> = self
            .tree
            .keys()
            .filter(|path| path.starts_with(&prefix))
            .cloned()
            .collect();
        for path in below {
            let entry = self.tree.remove(&path).unwrap();
            self.tree
                .insert(format!("{to}/{}", &path[prefix.len()..]), entry);
        }
        self.tree.remove(from);
        self.tree.insert(to.to_owned(), entry);
        true
    }

    fn contents(&self) -> BTreeMap<String, Option<Vec<u8>>> {
        let contents = self.tree.iter().map(|(path, entry)| match entry {
            Entry::Directory => (path.clone(), None),
            Entry::File(file) => (path.clone(), Some(self.files[*file].0.clone())),
        });
        contents.collect()
    }
}

// ---------------------------------------------------------------- the volume, by path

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
            volume.file_mut(number)?.write(*at, &vec![*byte; *length]);
            Ok(())
        }
        FsOp::Resize(path, len) => {
            let number = number(volume, path)?;
            volume.file_mut(number).map(|file| file.resize(*len))
        }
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

    #[test]
    fn volume_matches_the_reference_model(ops in prop::collection::vec(op(), 1..80)) {
        let mut volume = empty(Directories::Journalled);
        let mut naive = Model::default();
        for one in &ops {
            let possible = naive.apply(one);
            let done = apply_op(&mut volume, one);
            prop_assert_eq!(done.is_ok(), possible, "{:?}: {:?}", one, done);
            prop_assert_eq!(contents(&volume), naive.contents(), "after {:?}", one);
        }
    }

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
        volume.file_mut(kept).unwrap().write(5, b"bytes");
        volume.sync(kept, true).unwrap();
        volume.sync_directory(ROOT).unwrap();
        volume.file_mut(kept).unwrap().write(600, &[1; 600]);
        let keep = if torn { Keep::Torn } else { Keep::Some };
        let mut again = volume.clone();
        let _ = volume.lose_power(keep, &mut ChaCha8Rng::seed_from_u64(seed));
        let found = contents(&volume);
        let bytes = found["kept"].as_ref().unwrap();
        prop_assert_eq!(&bytes[5..10], b"bytes");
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
    volume.file_mut(number).unwrap().write(0, b"still open");
    volume.forget(number, 1);
    assert_eq!(volume.inodes.len(), 1, "only the root directory remains");
}
