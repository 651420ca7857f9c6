//! Renames on a simulated volume. Each is one step of the journal.

use std::{ffi::OsStr, time::Duration};

use nix::errno::Errno;

use super::{
    journal::DirectoryEdit,
    volume::{Attributes, InodeKind, ROOT, Special, Volume, check_length},
};

impl Volume {
    /// Moves `from` to `to` in one journal step, replacing any existing entry.
    pub(super) fn rename(
        &mut self,
        from: (u64, &OsStr),
        to: (u64, &OsStr),
        now: Duration,
    ) -> Result<(), Errno> {
        self.rename_leaving(from, to, None, now)
    }

    /// Like [`Volume::rename`]. With `whiteout`, the same step puts a whiteout with those
    /// attributes at `from`.
    pub(super) fn rename_leaving(
        &mut self,
        from: (u64, &OsStr),
        to: (u64, &OsStr),
        whiteout: Option<Attributes>,
        now: Duration,
    ) -> Result<(), Errno> {
        let (from_parent, from_name) = from;
        let (to_parent, to_name) = to;
        check_length(to_name)?;
        let number = self.find(from_parent, from_name)?;
        self.directory(to_parent)?;
        if let Ok(replaced) = self.find(to_parent, to_name) {
            if replaced == number {
                return Ok(());
            }
            self.may_replace(number, replaced)?;
            self.submit_replacement(number);
        }
        if self.is_within(to_parent, number) {
            return Err(Errno::EINVAL);
        }
        let vacate = match whiteout {
            Some(attributes) => {
                let whiteout = self.add(InodeKind::Special(Special::Whiteout), attributes);
                DirectoryEdit::put(from_parent, from_name, whiteout)
            }
            None => DirectoryEdit::remove(from_parent, from_name),
        };
        let edits = vec![vacate, DirectoryEdit::put(to_parent, to_name, number)];
        self.edit(edits, now);
        Ok(())
    }

    fn may_replace(&self, number: u64, replaced: u64) -> Result<(), Errno> {
        let moves_directory = matches!(self.inode(number)?.kind, InodeKind::Directory(_));
        match (&self.inode(replaced)?.kind, moves_directory) {
            (InodeKind::Directory(there), true) if there.current.is_empty() => Ok(()),
            (InodeKind::Directory(_), true) => Err(Errno::ENOTEMPTY),
            (InodeKind::Directory(_), false) => Err(Errno::EISDIR),
            (_, true) => Err(Errno::ENOTDIR),
            (_, false) => Ok(()),
        }
    }

    /// Returns true if the directory `number` is `ancestor` or one of its descendants.
    fn is_within(&self, number: u64, ancestor: u64) -> bool {
        let mut here = number;
        while here != ancestor && here != ROOT {
            let Ok(directory) = self.directory(here) else {
                return false;
            };
            here = directory.parent;
        }
        here == ancestor
    }

    /// Swaps two directory entries in one journal step.
    pub(super) fn exchange(
        &mut self,
        one: (u64, &OsStr),
        other: (u64, &OsStr),
        now: Duration,
    ) -> Result<(), Errno> {
        let (one_parent, one_name) = one;
        let (other_parent, other_name) = other;
        let one_inode = self.find(one_parent, one_name)?;
        let other_inode = self.find(other_parent, other_name)?;
        if self.is_within(other_parent, one_inode) || self.is_within(one_parent, other_inode) {
            return Err(Errno::EINVAL);
        }
        let edits = vec![
            DirectoryEdit::put(one_parent, one_name, other_inode),
            DirectoryEdit::put(other_parent, other_name, one_inode),
        ];
        self.edit(edits, now);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::{SeedableRng, rngs::ChaCha8Rng};

    use crate::disk::{
        Directories, Keep,
        reference::{apply, contents, empty},
    };

    /// Renames the four-byte file `new` to `to`, next to an empty file `log`, and then loses power.
    /// Returns the distinct outcomes as lists of files and lengths.
    fn after_a_rename(directories: Directories, to: &str) -> Vec<String> {
        let mut volume = empty(directories);
        apply(&mut volume, "mkdir d; create log");
        apply(&mut volume, "create new; write new 0 7 4");
        volume.sync_all();
        apply(&mut volume, &format!("rename new {to}"));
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

    #[test]
    fn only_journalled_mode_writes_data_before_a_replacing_rename() {
        use Directories::{Journalled, Strict};
        for (directories, to, length) in [
            (Journalled, "old", 4),
            (Journalled, "other", 0),
            (Strict, "old", 0),
        ] {
            let mut volume = empty(directories);
            apply(&mut volume, "create old; create new; write new 0 7 4");
            apply(&mut volume, &format!("rename new {to}; fsyncdir /"));
            apply(&mut volume, "crash /");
            let left = &contents(&volume)[to];
            assert_eq!(*left, Some(vec![7; length]), "{directories:?}");
        }
    }
}
