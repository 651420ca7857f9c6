//! Stores the observed versions of a list in a prefix tree, so that reads share their contents.
//!
//! ```text
//!   trunk     1  2  3  4  5        [1], [1 2 3] and [1 2 3 4 5] are stored as lengths
//!   branch    ·  ·  9  3           [1 2 9 3] is stored as its branch point and the remainder
//! ```
//!
//! In a correct history every read is a prefix of the longest, so all reads of a list together need
//! only as much memory as the list. Equal lists have equal versions: a branch starts at the first
//! element that differs, and branches that start at the same point have different first elements.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::Elements;
use super::elements::{common_prefix_len, first};

/// The contents that a read returned, as a position in the prefix tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Version {
    branch: u32,
    /// The length of the encoded [`Elements`], in bytes from the start of the list.
    end: u32,
}

/// All observed versions of one list.
#[derive(Debug, Default)]
pub(super) struct Versions {
    /// The trunk, followed by the branches off the trunk or off other branches.
    branches: Vec<Branch>,
    /// The index of each branch, by its branch point and its first encoded element.
    branch_points: FxHashMap<(Version, i64), u32>,
}

#[derive(Debug)]
struct Branch {
    /// The branch point. For the trunk, this is the empty list.
    from: Version,
    /// The encoded elements after the branch point.
    rest: Vec<u8>,
}

const TRUNK: u32 = 0;

impl Version {
    /// Returns the length of the encoded elements, in bytes.
    pub(super) fn size(self) -> usize {
        self.end as usize
    }

    /// Encodes the version in eight unaligned bytes, which [`Version::from_bytes`] decodes.
    pub(super) fn to_bytes(self) -> [u8; 8] {
        (u64::from(self.branch) << 32 | u64::from(self.end)).to_le_bytes()
    }

    pub(super) fn from_bytes(bytes: [u8; 8]) -> Self {
        let [a, b, c, d, e, f, g, h] = bytes;
        Version {
            branch: u32::from_le_bytes([e, f, g, h]),
            end: u32::from_le_bytes([a, b, c, d]),
        }
    }
}

impl Versions {
    /// Stores `seen` if necessary, and returns its version.
    pub(super) fn intern(&mut self, seen: &Elements) -> Version {
        let all = seen.bytes();
        let end = u32::try_from(all.len()).expect("an encoded list is smaller than 4 GiB");
        let mut branch = TRUNK;
        if self.branches.is_empty() && end > 0 {
            let from = Version { branch, end: 0 };
            let rest = Vec::new();
            self.branches.push(Branch { from, rest });
        }
        while let Some(this) = self.branches.get_mut(branch as usize) {
            let remainder = &all[this.from.size()..];
            let same = common_prefix_len(&this.rest, remainder);
            let other = &remainder[same..];
            if other.is_empty() {
                break;
            }
            if same == this.rest.len() {
                this.rest.extend_from_slice(other);
                break;
            }
            let at = u32::try_from(all.len() - other.len()).expect("an offset is at most `end`");
            let from = Version { branch, end: at };
            let next = u32::try_from(self.branches.len()).expect("fewer than 2^32 reads");
            branch = *self
                .branch_points
                .entry((from, first(other)))
                .or_insert(next);
            if branch == next {
                let rest = other.to_vec();
                self.branches.push(Branch { from, rest });
                break;
            }
        }
        Version { branch, end }
    }

    /// Frees the memory that is needed only for adding versions.
    pub(super) fn finish(&mut self) {
        for branch in &mut self.branches {
            branch.rest.shrink_to_fit();
        }
        self.branches.shrink_to_fit();
        self.branch_points = FxHashMap::default();
    }

    /// Returns the elements of `version`.
    pub(super) fn elements(&self, version: Version) -> Elements {
        let mut bytes = vec![0; version.size()];
        let mut remainder = version;
        while remainder.end > 0 {
            let branch = &self.branches[remainder.branch as usize];
            let range = branch.from.size()..remainder.size();
            bytes[range.clone()].copy_from_slice(&branch.rest[..range.len()]);
            remainder = branch.from;
        }
        Elements::from_bytes(bytes)
    }

    /// Returns true if two versions are not prefixes of each other.
    pub(super) fn is_forked(&self) -> bool {
        self.branches.len() > 1
    }

    /// Returns true if `version` is a prefix of `of`.
    pub(super) fn is_prefix(&self, version: Version, mut of: Version) -> bool {
        while of.branch != version.branch && of.end > version.end {
            of = self.branches[of.branch as usize].from;
        }
        version.end == 0 || (of.branch == version.branch && version.end <= of.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn elements(values: &[i64]) -> Elements {
        Elements::from(values)
    }

    #[test]
    fn prefixes_share_storage() {
        let mut versions = Versions::default();
        let long = versions.intern(&elements(&[1, 2, 300, 4]));
        let short = versions.intern(&elements(&[1, 2]));
        assert_eq!(versions.branches.len(), 1);
        assert_eq!(versions.elements(short), elements(&[1, 2]));
        let other = versions.intern(&elements(&[1, 2, 9]));
        assert_eq!(versions.branches[1].rest.len(), 1);
        assert!(versions.is_prefix(short, long) && versions.is_prefix(short, other));
        assert!(!versions.is_prefix(other, long) && !versions.is_prefix(long, other));
    }

    proptest! {
        /// Uses few distinct values, so that the lists often share a prefix and then diverge.
        #[test]
        fn versions_preserve_contents_and_prefixes(
            lists in proptest::collection::vec(
                proptest::collection::vec(prop_oneof![0_i64..3, Just(i64::MAX)], 0..6), 0..20),
        ) {
            let mut versions = Versions::default();
            let lists: Vec<Elements> = lists.iter().map(|list| elements(list)).collect();
            let seen: Vec<Version> = lists.iter().map(|list| versions.intern(list)).collect();
            versions.finish();
            for (list, version) in lists.iter().zip(&seen) {
                prop_assert_eq!(&versions.elements(*version), list);
                prop_assert_eq!(Version::from_bytes(version.to_bytes()), *version);
                for (other, another) in lists.iter().zip(&seen) {
                    prop_assert_eq!(version == another, list == other);
                    let begins = other.bytes().starts_with(list.bytes());
                    prop_assert_eq!(versions.is_prefix(*version, *another), begins);
                }
            }
        }
    }
}
