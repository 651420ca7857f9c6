//! The identity of the build of a target that a run tested.

use flate2::Crc;
use hmac_sha256::Hash;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The number of hexadecimal digits of a commit that are shown.
const COMMIT_DIGITS: usize = 12;
/// The number of bytes in a digest.
const DIGEST_BYTES: usize = 6;

/// One build of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Build {
    /// The version that the target reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
    /// The commit under test, from the environment or from the repository of the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
    /// A digest of the target's files, and of the programs that its commands name. It is empty for
    /// a run of a release that recorded none.
    pub(crate) digest: String,
}

impl Build {
    /// Returns true if both builds run the same code, as far as a version and a digest can show.
    pub(crate) fn has_code_of(&self, other: &Build) -> bool {
        !self.digest.is_empty() && self.digest == other.digest && self.version == other.version
    }

    /// Like [`Build::has_code_of`], and also compares the commits if both are known. Another commit
    /// may have changed code that the digest does not cover.
    pub(crate) fn is_same_as(&self, other: &Build) -> bool {
        let commits = self.commit.as_ref().zip(other.commit.as_ref());
        self.has_code_of(other) && commits.is_none_or(|(own, other)| own == other)
    }

    /// Returns true if both builds come from the same source, which may have been compiled twice.
    pub(crate) fn has_source_of(&self, other: &Build) -> bool {
        self.version == other.version && self.commit == other.commit
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::from_iter(self.version.clone());
        if let Some(commit) = &self.commit {
            let is_hash = commit.chars().all(|digit| digit.is_ascii_hexdigit());
            parts.push(if is_hash {
                format!("commit {commit:.COMMIT_DIGITS$}")
            } else {
                format!("commit {commit}")
            });
        }
        parts.push(match self.digest.as_str() {
            "" => "no digest recorded".to_owned(),
            digest => format!("digest {digest}"),
        });
        f.write_str(&parts.join(", "))
    }
}

/// A digest of texts and files that is being computed. It does not depend on the files' paths.
#[derive(Default)]
pub(crate) struct Digest(Hash);

impl Digest {
    pub(crate) fn add_text(&mut self, text: &str) {
        self.0.update((text.len() as u64).to_le_bytes());
        self.0.update(text);
    }

    /// Adds the contents of the file at `path`, or the fact that it cannot be read.
    pub(crate) fn add_file(&mut self, path: &Path) {
        self.add_checksum(checksum(path).unwrap_or(0));
    }

    /// Adds a result of [`checksum`].
    pub(crate) fn add_checksum(&mut self, checksum: u64) {
        self.0.update(checksum.to_le_bytes());
    }

    /// Returns the digest in hexadecimal.
    pub(crate) fn finish(self) -> String {
        let bytes = self.0.finalize().into_iter().take(DIGEST_BYTES);
        bytes.map(|byte| format!("{byte:02x}")).collect()
    }
}

/// Returns the length of a regular file in the upper 32 bits, and its CRC-32 in the lower. Every
/// run reads hundreds of megabytes, for which a cryptographic hash would take seconds.
///
/// # Errors
/// If the file cannot be read, or is not a regular file.
pub(crate) fn checksum(path: &Path) -> io::Result<u64> {
    let metadata = path.metadata()?;
    if !metadata.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    // The files of /proc have no length, so their changing contents do not count.
    let mut file = File::open(path)?.take(metadata.len());
    let mut crc = Crc::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(u64::from(crc.amount()) << 32 | u64::from(crc.sum())),
            count => crc.update(&buffer[..count]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_follows_the_contents_and_not_the_path() {
        let directory = tempfile::tempdir().unwrap();
        let digest = |name: &str, contents: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, contents).unwrap();
            let mut digest = Digest::default();
            digest.add_file(&path);
            digest.finish()
        };
        assert_eq!(digest("one", "server"), digest("two", "server"));
        assert_ne!(digest("one", "server"), digest("one", "served"));
    }

    #[test]
    fn build_without_a_digest_equals_no_other() {
        assert!(!Build::default().has_code_of(&Build::default()));
    }

    #[test]
    fn another_commit_is_another_build_even_with_the_same_digest() {
        let at = |commit: Option<&str>| Build {
            version: None,
            commit: commit.map(Into::into),
            digest: "ab".into(),
        };
        assert!(!at(Some("1")).is_same_as(&at(Some("2"))));
        assert!(at(Some("1")).is_same_as(&at(None)));
    }

    #[test]
    fn only_a_hash_is_abbreviated() {
        let shown = |commit: &str| {
            let build = Build {
                version: Some("kv 1.0".into()),
                commit: Some(commit.into()),
                digest: "ab".into(),
            };
            build.to_string()
        };
        let hash = shown(&"1f".repeat(20));
        assert_eq!(hash, "kv 1.0, commit 1f1f1f1f1f1f, digest ab");
        assert!(shown("release-2027-01-01").contains("release-2027-01-01"));
    }
}
