//! Selects the unsynced writes of one file that survive a power loss.
//!
//! The kernel writes each page as a whole, in any order, and a device writes each sector
//! atomically. A page or sector therefore survives as it was at one moment, independently of the
//! others. The file's length grows only after the data is written, so appends survive as a prefix
//! (Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014).

use std::collections::BTreeMap;

use rand::{RngExt, rngs::ChaCha8Rng};

use super::{
    Keep,
    change::{FileChange, Moment, Pending},
    content::{Content, parts},
    page_store::PAGE,
};

/// The unit of atomic writes, in bytes.
const SECTOR: usize = 512;

/// The part of a write that falls into one page or sector.
struct Piece<'a> {
    moment: Moment,
    /// The number of the page or sector.
    unit: u64,
    at: u64,
    bytes: &'a [u8],
}

impl Piece<'_> {
    /// Returns the file offset just after the piece.
    fn end(&self) -> u64 {
        self.at + self.bytes.len() as u64
    }
}

/// Applies the surviving parts of the unsynced changes `pending` to `durable`, and returns their
/// size in bytes.
///
/// The file system's journal, which records lengths, has survived up to the moment `end`. Later
/// writes therefore cannot extend the file. The caller has applied the journalled changes that
/// survive, so the first one in `pending` is lost, with everything after it.
pub(super) fn apply_survivors(
    pending: &[Pending],
    keep: Keep,
    end: Moment,
    rng: &mut ChaCha8Rng,
    durable: &mut Content,
) -> u64 {
    let pieces = match keep {
        Keep::Nothing => return 0,
        Keep::Some => split(pending, PAGE),
        Keep::Torn => split(pending, SECTOR),
    };

    // A random prefix of the appends survives, which determines the file's length.
    let old_len = durable.len();
    let mut appends = find_appends(&pieces, old_len, end);
    appends.truncate(rng.random_range(0..=appends.len()));
    let last_append = appends.last().copied();
    let len = last_append.map_or(old_len, |index| pieces[index].end());

    let mut pieces_by_unit: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (index, piece) in pieces.iter().enumerate() {
        pieces_by_unit.entry(piece.unit).or_default().push(index);
    }

    let mut kept_bytes = 0;
    // In each page or sector, a random prefix of the pieces survives.
    for indexes in pieces_by_unit.values() {
        // Data is written before the length grows. A piece beyond the old length must therefore
        // survive, unless it came after the last surviving append.
        let is_required = |index: &usize| {
            let piece = &pieces[*index];
            last_append.is_some_and(|last| *index <= last) && piece.end() > old_len
        };
        let last_required = indexes.iter().rposition(is_required);
        let count = rng.random_range(last_required.map_or(0, |last| last + 1)..=indexes.len());

        for piece in indexes[..count].iter().map(|index| &pieces[*index]) {
            // Cut the piece off at the surviving length, so that it does not extend the file.
            let room = usize::try_from(len.saturating_sub(piece.at)).unwrap_or(usize::MAX);
            let bytes = &piece.bytes[..piece.bytes.len().min(room)];
            durable.write(piece.at, bytes);
            kept_bytes += bytes.len() as u64;
        }
    }
    kept_bytes
}

/// Returns the indexes of the `pieces` before the moment `end` that extend the file, whose length
/// is initially `len`.
fn find_appends(pieces: &[Piece<'_>], mut len: u64, end: Moment) -> Vec<usize> {
    let mut appends = Vec::new();
    for (index, piece) in pieces.iter().enumerate() {
        if piece.end() > len && piece.moment < end {
            len = piece.end();
            appends.push(index);
        }
    }
    appends
}

/// Splits the writes before the first journalled change at multiples of `unit`.
fn split(pending: &[Pending], unit: usize) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    for Pending { moment, change } in pending {
        let FileChange::Write { at, bytes } = change else {
            break;
        };
        pieces.extend(parts(*at, bytes.len(), unit).map(|(unit, _, part)| Piece {
            moment: *moment,
            unit,
            at: at + part.start as u64,
            bytes: &bytes[part],
        }));
    }
    pieces
}
