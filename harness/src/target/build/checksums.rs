//! The checksums of a set of files, by which two builds are compared file by file.

use flate2::Crc;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The length of a file in the upper 32 bits, and its CRC-32 in the lower. Every run reads hundreds
/// of megabytes, for which a cryptographic hash would take seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checksum(pub(super) u64);

impl Checksum {
    pub(crate) fn of_text(text: &str) -> Self {
        let mut crc = Crc::new();
        crc.update(text.as_bytes());
        Checksum::from(crc)
    }

    /// Returns the checksum of the file at `path`. One that cannot be read counts as empty.
    pub(crate) fn of_file(path: &Path) -> Self {
        crc_of_file(path).map(Checksum::from).unwrap_or_default()
    }
}

impl From<Crc> for Checksum {
    fn from(crc: Crc) -> Self {
        Checksum(u64::from(crc.amount()) << 32 | u64::from(crc.sum()))
    }
}

fn crc_of_file(path: &Path) -> io::Result<Crc> {
    let metadata = path.metadata()?;
    if !metadata.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }

    // Read only the reported length. That is 0 for the files of /proc, whose changing contents must
    // not count.
    let mut file = File::open(path)?.take(metadata.len());
    let mut crc = Crc::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(crc),
            count => crc.update(&buffer[..count]),
        }
    }
}

/// The names of files, each with its checksum in hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Checksums(BTreeMap<String, String>);

impl Checksums {
    pub(crate) fn insert(&mut self, name: &str, checksum: Checksum) {
        self.0.insert(name.to_owned(), format!("{:x}", checksum.0));
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns the files that both have, with different contents.
    pub(crate) fn conflicts<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let differs = |name: &&str| other.contains(name) && other.0[*name] != self.0[*name];
        self.names().filter(differs)
    }

    /// Returns the [conflicts](Checksums::conflicts), and the files that only one of them has.
    pub(crate) fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let removed = self.names().filter(|name| !other.contains(name));
        let added = other.names().filter(|name| !self.contains(name));
        self.conflicts(other).chain(removed).chain(added)
    }
}

impl<Name: AsRef<str>> FromIterator<(Name, Checksum)> for Checksums {
    fn from_iter<Files: IntoIterator<Item = (Name, Checksum)>>(files: Files) -> Self {
        let mut checksums = Checksums::default();
        for (name, checksum) in files {
            checksums.insert(name.as_ref(), checksum);
        }
        checksums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_follows_the_contents_and_not_the_path() {
        let directory = tempfile::tempdir().unwrap();
        let checksum = |name: &str, contents: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, contents).unwrap();
            Checksum::of_file(&path)
        };
        assert_eq!(checksum("one", "server"), checksum("two", "server"));
        assert_ne!(checksum("one", "server"), checksum("one", "served"));
    }
}
