//! The *aim* of disk damage: the files to damage, and the region within one of them. In `damage n1:
//! bit-flip 3 in wal/*.log tail`, the aim is `in wal/*.log tail`.

use std::{fmt, ops::Range};

use serde::{Deserialize, Serialize};

use crate::{crash_point::is_pattern, text::named_enum};

/// The size of a file's head and of its tail, in bytes. In a short file, each is a third.
const END_BYTES: u64 = 256;

/// The word that leaves the choice of files to the seed.
const ANY_FILE: &str = "any-file";

named_enum! {
    /// A part of the data in a file. Zeros at its end, such as preallocated space, are not data.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Region {
        /// The first bytes, which usually hold a header.
        Head = "head",
        /// Everything between the head and the tail.
        Middle = "middle",
        /// The last bytes, where damage resembles a torn write.
        Tail = "tail",
    }
}

impl Region {
    /// Returns the offsets of the region in a file with `length` bytes of data. The result is
    /// empty only if the file is.
    pub(crate) fn range(self, length: u64) -> Range<u64> {
        let end_bytes = END_BYTES.min(length.div_ceil(3));
        match self {
            Self::Head => 0..end_bytes,
            Self::Middle if length > 2 * end_bytes => end_bytes..length - end_bytes,
            // The head and the tail cover a very short file, so use all of it.
            Self::Middle => 0..length,
            Self::Tail => length - end_bytes..length,
        }
    }
}

/// The place to damage. The seed chooses each part that is `None`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aim {
    /// A pattern for the last components of a file's path, in which `*` matches any characters
    /// other than `/`.
    pub files: Option<String>,
    /// The region in one of these files.
    pub region: Option<Region>,
}

impl Aim {
    /// Parses the text after `in`. Returns `None` if it is malformed.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (files, region) = match text.split_whitespace().collect::<Vec<_>>()[..] {
            [files] => (files, None),
            [files, name] => (files, Some(Region::from_name(name)?)),
            _ => return None,
        };
        is_pattern(files).then(|| Self {
            files: (files != ANY_FILE).then(|| files.to_owned()),
            region,
        })
    }
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "in {}", self.files.as_deref().unwrap_or(ANY_FILE))?;
        match self.region {
            Some(region) => write!(f, " {}", region.name()),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regions_cover_a_file_of_any_length() {
        let ranges = |length| Region::ALL.map(|region| region.range(length));
        assert_eq!(ranges(1000), [0..256, 256..744, 744..1000]);
        assert_eq!(ranges(9), [0..3, 3..6, 6..9]);
        assert_eq!(ranges(1), [0..1, 0..1, 0..1]);
    }
}
