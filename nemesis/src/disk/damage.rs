//! Corrupts the data of a stopped node, and reverts the corruption.

use std::collections::{BTreeMap, BTreeSet};

use rand::{
    RngExt, SeedableRng,
    rngs::ChaCha8Rng,
    seq::{IndexedRandom, IteratorRandom, index},
};

use super::{
    Damage, Keep,
    disk_state::DiskState,
    file::File,
    page_store::PAGE,
    volume::{InodeKind, ROOT, Volume},
};
use crate::{
    aim::{Aim, Region},
    crash_point::{matches_path, pattern_of},
    proof::Damaged,
};

/// A deferred action that reverts one damage fault.
pub(super) struct Undo(Box<dyn FnOnce(&mut Volume) + Send>);

/// Applies `damage` to the volume. Returns `None` if there is nothing to damage.
///
/// The node was killed without a power loss, so all of its writes are made durable first, even
/// those without an fsync.
pub(super) fn damage(
    state: &mut DiskState,
    damage: Damage,
    rng: &mut ChaCha8Rng,
) -> Option<(Damaged, Undo)> {
    let volume = &mut state.volume;
    settle(volume);
    match damage {
        Damage::BitFlip(bits) => flip(volume, bits, rng),
        Damage::Truncate => truncate(volume, rng),
        Damage::Restore => Some(replace(volume, state.checkpoint.clone()?)),
        Damage::Wipe => Some(replace(volume, volume.to_empty())),
    }
}

/// Flips bits in one file that `aim` matches, or truncates it, as [`damage`] does. Also returns the
/// chosen place. Without a pattern, every class of files is equally likely, whatever its size.
pub(super) fn damage_at(
    state: &mut DiskState,
    damage: Damage,
    aim: &Aim,
    rng: &mut ChaCha8Rng,
) -> Option<((Damaged, Undo), Aim)> {
    let volume = &mut state.volume;
    settle(volume);
    let files = files_with_data(volume)
        .into_iter()
        .filter_map(|(path, number, _)| {
            Some((path, number, data_length(volume.file(number).ok()?)?))
        });
    let mut files: Vec<_> = files.collect();

    // Complete the aim with random choices. It is returned, so that it can be used again.
    let classes = BTreeSet::from_iter(files.iter().map(|(path, ..)| pattern_of(path)));
    let pattern = aim
        .files
        .clone()
        .or_else(|| classes.into_iter().choose(rng))?;
    let region = aim.region.or_else(|| Region::ALL.choose(rng).copied())?;

    files.retain(|(path, ..)| matches_path(&pattern, path));
    let (path, number, length) = files.choose(rng)?;
    let range = region.range(*length);

    let done = if let Damage::BitFlip(bits) = damage {
        let masks = sample_bits(range.end - range.start, bits, rng).into_iter();
        let places = masks.map(|(at, mask)| (path.clone(), *number, range.start + at, mask));
        flip_all(volume, places.collect())
    } else {
        cut(volume, path, *number, rng.random_range(range))
    };

    let files = Some(pattern);
    let region = Some(region);
    Some((done, Aim { files, region }))
}

/// Returns the length of `file` without the zeros at its end, or `None` if it has only zeros.
fn data_length(file: &File) -> Option<u64> {
    let end = |(at, bytes): (u64, Vec<u8>)| {
        let last = bytes.iter().rposition(|byte| *byte != 0)?;
        Some(at + last as u64 + 1)
    };
    file.current().pieces().filter_map(end).last()
}

/// Makes all data durable and drops all open handles. Data whose fsync failed is kept too, because
/// only a power loss may drop it.
fn settle(volume: &mut Volume) {
    volume.sync_all();
    for inode in volume.inodes.values_mut() {
        if let InodeKind::File(file) = &mut inode.kind {
            file.persist_cache();
        }
    }
    // Everything is durable now, so this loses no data and only drops the handles.
    volume.lose_power(Keep::Nothing, &mut ChaCha8Rng::seed_from_u64(0));
}

/// Returns the path, inode number and stored byte count of each file that contains data.
fn files_with_data(volume: &Volume) -> Vec<(String, u64, u64)> {
    let files = volume.walk().into_iter().filter_map(|(path, number)| {
        let written = volume.file(number).ok()?.current().written();
        (written > 0).then(|| (path.display().to_string(), number, written))
    });
    files.collect()
}

/// Flips `bits` distinct stored bits, chosen uniformly, or all stored bits if there are fewer.
fn flip(volume: &mut Volume, bits: u16, rng: &mut ChaCha8Rng) -> Option<(Damaged, Undo)> {
    let files = files_with_data(volume);
    let total_bytes: u64 = files.iter().map(|(_, _, written)| written).sum();
    if total_bytes == 0 {
        return None;
    }
    let mut places = Vec::new();
    for (position, mask) in sample_bits(total_bytes, bits, rng) {
        let mut left = position;
        for (path, number, written) in &files {
            if left >= *written {
                left -= written;
                continue;
            }
            let file = volume.file(*number).expect("the file was just listed");
            let at = file.current().nth_stored(left);
            let at = at.expect("the index is below the stored size");
            places.push((path.clone(), *number, at, mask));
            break;
        }
    }
    Some(flip_all(volume, places))
}

/// Flips the bits of each place, which is a path, its inode number, an offset and a mask.
fn flip_all(volume: &mut Volume, places: Vec<(String, u64, u64, u8)>) -> (Damaged, Undo) {
    let mut damaged = Damaged::default();
    let mut flipped = Vec::new();
    for (path, number, at, mask) in places {
        let file = volume.file_mut(number).expect("the file was just listed");
        let original = file.current().read(at, 1)[0];
        let corrupted = original ^ mask;
        file.damage(|content| content.write(at, &[corrupted]));
        damaged.bytes += 1;
        damaged.files.insert(path);
        flipped.push((number, at, original, corrupted));
    }
    let undo = move |volume: &mut Volume| {
        for (number, at, original, corrupted) in flipped {
            if let Ok(file) = volume.file_mut(number)
                && file.current().read(at, 1) == [corrupted]
            {
                file.damage(|content| content.write(at, &[original]));
            }
        }
    };
    (damaged, Undo(Box::new(undo)))
}

/// Samples `bits` distinct bits from `bytes` bytes. Returns a bit mask for each affected byte
/// offset.
fn sample_bits(bytes: u64, bits: u16, rng: &mut ChaCha8Rng) -> BTreeMap<u64, u8> {
    let total_bits = usize::try_from(bytes.saturating_mul(8)).unwrap_or(usize::MAX);
    let mut masks: BTreeMap<u64, u8> = BTreeMap::new();
    for bit in index::sample(rng, total_bits, total_bits.min(usize::from(bits))) {
        *masks.entry(bit as u64 / 8).or_default() |= 1 << (bit % 8);
    }
    masks
}

fn truncate(volume: &mut Volume, rng: &mut ChaCha8Rng) -> Option<(Damaged, Undo)> {
    let files = files_with_data(volume);
    if files.is_empty() {
        return None;
    }
    let (path, number, _) = &files[rng.random_range(0..files.len())];
    let len = volume.file(*number).ok()?.current().len();
    let cut_at = len - rng.random_range(1..=len.min(PAGE as u64));
    Some(cut(volume, path, *number, cut_at))
}

/// Truncates the file `path`, whose inode is `number`, to `cut_at` bytes.
fn cut(volume: &mut Volume, path: &str, number: u64, cut_at: u64) -> (Damaged, Undo) {
    let file = volume.file_mut(number).expect("the file was just listed");
    let original = file.current().clone();
    file.damage(|content| content.resize(cut_at));
    let damaged = Damaged {
        bytes: original.len() - cut_at,
        files: [path.to_owned()].into(),
    };
    let undo = move |volume: &mut Volume| {
        if let Ok(file) = volume.file_mut(number)
            && file.current().len() == cut_at
        {
            file.damage(|content| content.clone_from(&original));
        }
    };
    (damaged, Undo(Box::new(undo)))
}

fn replace(volume: &mut Volume, other: Volume) -> (Damaged, Undo) {
    let damaged = difference(volume, &other);
    let before = std::mem::replace(volume, other);
    (damaged, Undo(Box::new(|volume| *volume = before)))
}

/// Returns the bytes and files of `one` that are missing or different in `other`.
fn difference(one: &Volume, other: &Volume) -> Damaged {
    let other_files: BTreeMap<_, _> = other.walk().into_iter().collect();
    let mut damaged = Damaged::default();
    for (path, number) in one.walk() {
        let Ok(file) = one.file(number) else { continue };
        let found = other_files
            .get(&path)
            .and_then(|number| other.file(*number).ok());
        let differ = file.current().differ(found.map(File::current));
        if differ > 0 || found.is_none() {
            damaged.bytes += differ;
            damaged.files.insert(path.display().to_string());
        }
    }
    damaged
}

impl Undo {
    /// Reverts the damage, except for bit flips and truncations that the node has since
    /// overwritten.
    pub(super) fn apply(self, state: &mut DiskState) {
        settle(&mut state.volume);
        (self.0)(&mut state.volume);
    }
}

impl Volume {
    /// Returns a copy of the volume with no files.
    fn to_empty(&self) -> Self {
        let mut empty = self.clone();
        let root = empty
            .directory_mut(ROOT)
            .expect("the root directory exists");
        root.current.clear();
        root.durable.clear();
        empty.inodes.retain(|number, _| *number == ROOT);
        empty.unlinked.clear();
        empty
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_the_requested_number_of_distinct_bits() {
        for (bytes, bits) in [
            (16_384, 65_535),
            (16_384, 3),
            (1, 8),
            (1, 9),
            (5, 65_535),
            (2, 15),
        ] {
            for seed in 0..if bits > 1000 && bytes > 1000 { 2 } else { 20 } {
                let hit = sample_bits(bytes, bits, &mut ChaCha8Rng::seed_from_u64(seed));
                let count: u32 = hit.values().map(|mask| mask.count_ones()).sum();
                assert_eq!(
                    u64::from(count),
                    u64::from(bits).min(bytes * 8),
                    "{bytes}, {bits}"
                );
                assert!(hit.keys().all(|position| *position < bytes));
            }
        }
    }
}
