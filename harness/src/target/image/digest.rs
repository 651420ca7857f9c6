//! SHA-256 digests in the form `sha256:HEX`.

use hmac_sha256::Hash;
use std::io::{self, Read};

const PREFIX: &str = "sha256:";

/// Returns the hexadecimal part of `digest`, if it is well formed and so can be a file name.
pub(super) fn hex(digest: &str) -> Option<&str> {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let hex = digest.strip_prefix(PREFIX)?;
    (hex.len() == 64 && hex.bytes().all(is_digit)).then_some(hex)
}

/// Returns true if `text` is a well-formed digest.
pub(crate) fn is_digest(text: &str) -> bool {
    hex(text).is_some()
}

/// Returns the digest of `bytes`.
pub(super) fn of(bytes: &[u8]) -> String {
    format(Hash::hash(bytes))
}

fn format(hash: [u8; 32]) -> String {
    let digits = hash.map(|byte| format!("{byte:02x}"));
    format!("{PREFIX}{}", digits.concat())
}

/// Checks that the digest of `what` is the `expected` one.
pub(super) fn verify(what: &str, actual: &str, expected: &str) -> io::Result<()> {
    if actual == expected {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{what} has the digest {actual}, but {expected} was expected; the archive is corrupt, so \
         export it again"
    )))
}

/// A reader that computes the digest of what it returns.
pub(super) struct Hashing<'a>(&'a mut dyn Read, Hash);

impl<'a> Hashing<'a> {
    pub(super) fn new(source: &'a mut dyn Read) -> Self {
        Hashing(source, Hash::new())
    }

    pub(super) fn finish(self) -> String {
        format(self.1.finalize())
    }
}

impl Read for Hashing<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.update(&buffer[..count]);
        Ok(count)
    }
}
