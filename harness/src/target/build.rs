//! The identity of the build of a target that a run tested.
//!
//! Results may be combined or compared only if they come from the same build. A build is identified
//! by its source, which is a commit and the uncommitted changes, and by its code. The code consists
//! of the files that the target names, which are known before a run and have a digest, and of the
//! files that the run's processes were seen to load.

mod checksums;

pub(crate) use checksums::{Checksum, Checksums};

use crate::output::printable;
use hmac_sha256::Hash;
use ordeal_checker::render::counted;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The number of hexadecimal digits of a commit that are shown.
const COMMIT_DIGITS: usize = 12;
/// The number of bytes in a digest.
const DIGEST_BYTES: usize = 6;
/// The number of changed files that a message names.
const NAMES_MAX: usize = 5;

/// One build of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Build {
    /// The version that the target reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
    /// The commit under test, from the environment or from the repository of the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
    /// The tracked files of that repository that differ from its commit, if it could be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) uncommitted: Option<Checksums>,
    /// A digest of `files`. It is empty for a run of a release that recorded none.
    pub(crate) digest: String,
    /// The target's own files, and the programs that its commands name. Version 0.1.1 recorded only
    /// a digest, which may cover other files.
    #[serde(default, skip_serializing_if = "Checksums::is_empty")]
    pub(crate) files: Checksums,
    /// The files of this machine that runs were seen to execute or read. Two runs of one build need
    /// not load the same files, so only those that both have are compared.
    #[serde(default, skip_serializing_if = "Checksums::is_empty")]
    pub(crate) loaded: Checksums,
}

impl Build {
    /// Returns true if both builds run the same code, as far as their versions and files can show.
    pub(crate) fn has_code_of(&self, other: &Build) -> bool {
        !self.digest.is_empty()
            && self.digest == other.digest
            && self.version == other.version
            && self.can_load_files_of(other)
    }

    /// Returns true if every file that both builds have loaded is the same.
    pub(crate) fn can_load_files_of(&self, other: &Build) -> bool {
        self.loaded.conflicts(&other.loaded).next().is_none()
    }

    /// Like [`Build::has_code_of`], and also compares the sources. Another source may have changed
    /// code that no run was seen to load.
    pub(crate) fn is_same_as(&self, other: &Build) -> bool {
        self.has_code_of(other) && !self.has_other_source(other)
    }

    /// Returns true if the commits or the uncommitted changes are known, and differ.
    pub(crate) fn has_other_source(&self, other: &Build) -> bool {
        let commits = self.commit.as_ref().zip(other.commit.as_ref());
        let changes = self.uncommitted.as_ref().zip(other.uncommitted.as_ref());
        commits.is_some_and(|(own, other)| own != other)
            || changes.is_some_and(|(own, other)| own != other)
    }

    /// Returns true if both builds have the same version and commit. Compiling them may still have
    /// produced different files.
    pub(crate) fn has_revision_of(&self, other: &Build) -> bool {
        self.version == other.version && self.commit == other.commit
    }

    /// Returns a digest of everything that is known about the build.
    pub(crate) fn fingerprint(&self) -> String {
        let mut digest = Digest::default();
        digest.add_text(&serde_json::to_string(self).expect("a build can be represented as JSON"));
        digest.finish()
    }

    /// Returns the files in which the code of the builds differs. If there are none, returns the
    /// uncommitted source files that differ.
    fn changed_files<'a>(&'a self, other: &'a Build) -> Vec<&'a str> {
        let mut names = Vec::new();
        if !self.files.is_empty() && !other.files.is_empty() {
            names.extend(self.files.differences(&other.files));
        }
        for name in self.loaded.conflicts(&other.loaded) {
            if !names.contains(&name) {
                names.push(name);
            }
        }

        match (&self.uncommitted, &other.uncommitted) {
            (Some(own), Some(other)) if names.is_empty() => own.differences(other).collect(),
            _ => names,
        }
    }

    /// Lists the files in which the builds differ, if any are known.
    pub(crate) fn describe_changes(&self, other: &Build) -> Option<String> {
        let names = self.changed_files(other);
        let (named, others) = names.split_at(names.len().min(NAMES_MAX));
        let named = printable::line(&named.join(", ")).into_owned();
        match others.len() {
            _ if names.is_empty() => None,
            0 => Some(named),
            count => Some(format!("{named} and {}", counted(count, "other file"))),
        }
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

        let uncommitted = self.uncommitted.iter().flat_map(Checksums::names).count();
        if uncommitted > 0 {
            parts.push(counted(uncommitted, "uncommitted file"));
        }

        parts.push(match self.digest.as_str() {
            "" => "no digest recorded".to_owned(),
            digest => format!("digest {digest}"),
        });
        f.write_str(&parts.join(", "))
    }
}

/// A digest of texts and checksums that is being computed.
#[derive(Default)]
pub(crate) struct Digest(Hash);

impl Digest {
    pub(crate) fn add_text(&mut self, text: &str) {
        // The length keeps `ab` and `c` from having the digest of `a` and `bc`.
        self.0.update((text.len() as u64).to_le_bytes());
        self.0.update(text);
    }

    pub(crate) fn add_checksum(&mut self, checksum: Checksum) {
        self.0.update(checksum.0.to_le_bytes());
    }

    /// Returns the digest in hexadecimal.
    pub(crate) fn finish(self) -> String {
        let bytes = self.0.finalize().into_iter().take(DIGEST_BYTES);
        bytes.map(|byte| format!("{byte:02x}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse;
    use serde_json::{Value, json};

    fn build(mut parts: Value) -> Build {
        parts["digest"] = "ab".into();
        parse(parts)
    }

    #[test]
    fn build_without_a_digest_equals_no_other() {
        assert!(!Build::default().has_code_of(&Build::default()));
    }

    #[test]
    fn another_source_is_another_build_with_the_same_code() {
        let clean = build(json!({ "commit": "1", "uncommitted": {} }));
        let next = build(json!({ "commit": "2", "uncommitted": {} }));
        let edited = build(json!({ "commit": "1", "uncommitted": { "log.py": "7" } }));

        for other in [&next, &edited] {
            assert!(clean.has_code_of(other) && !clean.is_same_as(other));
        }
        assert!(edited.is_same_as(&build(json!({}))));
        assert_eq!(clean.describe_changes(&edited).unwrap(), "log.py");
        assert_eq!(
            edited.to_string(),
            "commit 1, 1 uncommitted file, digest ab"
        );
    }

    #[test]
    fn only_files_that_both_builds_loaded_are_compared() {
        let old = build(json!({ "loaded": { "/server": "1", "/plugin": "1" } }));
        let same = build(json!({ "loaded": { "/server": "1", "/tool": "1" } }));
        let new = build(json!({ "loaded": { "/server": "2" } }));

        assert!(old.is_same_as(&same) && !old.has_code_of(&new));
        assert_eq!(old.describe_changes(&same), None);
        assert_eq!(old.describe_changes(&new).unwrap(), "/server");
    }

    #[test]
    fn changed_files_are_named_only_if_both_builds_list_theirs() {
        let with = |names: &[&str]| Build {
            files: (names.iter().map(|name| (name, Checksum::default()))).collect(),
            ..Build::default()
        };
        let many = with(&["a", "b", "c", "d", "e", "f", "g"]);

        let changes = many.describe_changes(&with(&["a", "h"]));
        assert_eq!(changes.unwrap(), "b, c, d, e, f and 2 other files");
        assert_eq!(many.describe_changes(&with(&[])), None);
    }

    #[test]
    fn only_a_hash_is_abbreviated() {
        let shown = |commit: &str| build(json!({ "version": "kv 1.0", "commit": commit }));
        let hash = shown(&"1f".repeat(20)).to_string();
        assert_eq!(hash, "kv 1.0, commit 1f1f1f1f1f1f, digest ab");
        let name = shown("release-2027-01-01").to_string();
        assert!(name.contains("release-2027-01-01"));
    }
}
