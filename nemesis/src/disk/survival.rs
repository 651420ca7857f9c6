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

/// Applies the surviving parts of `pending` to `durable`, and returns their size in bytes.
///
/// The journal has survived up to `end`, so the file's length is no newer than that, and the first
/// journalled change in `pending` is lost with everything after it.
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

    // Each append is the index of a piece that extends the file, and the new length.
    let mut appends = Vec::new();
    let mut len = durable.len();
    let mut pieces_by_unit: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (index, piece) in pieces.iter().enumerate() {
        pieces_by_unit.entry(piece.unit).or_default().push(index);
        let piece_end = piece.at + piece.bytes.len() as u64;
        if piece_end > len && piece.moment < end {
            len = piece_end;
            appends.push((index, len));
        }
    }

    // A random prefix of the appends survives, which determines the file's length.
    appends.truncate(rng.random_range(0..=appends.len()));
    let (last_append, len) = appends.last().copied().unzip();
    let old_len = durable.len();
    let len = len.unwrap_or(old_len);

    let mut kept_bytes = 0;
    // In each page or sector, a random prefix of the pieces survives.
    for indexes in pieces_by_unit.values() {
        // Data is written before the length grows. A piece beyond the old length must therefore
        // survive, unless it came after the last surviving append.
        let is_required = |index: &usize| {
            let piece = &pieces[*index];
            Some(*index) <= last_append && piece.at + piece.bytes.len() as u64 > old_len
        };
        let last_required = indexes.iter().rposition(is_required);
        let count = rng.random_range(last_required.map_or(0, |last| last + 1)..=indexes.len());

        for piece in indexes[..count].iter().map(|index| &pieces[*index]) {
            let room = usize::try_from(len.saturating_sub(piece.at)).unwrap_or(usize::MAX);
            let bytes = &piece.bytes[..piece.bytes.len().min(room)];
            durable.write(piece.at, bytes);
            kept_bytes += bytes.len() as u64;
        }
    }
    kept_bytes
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
