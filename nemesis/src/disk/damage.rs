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

/// A regular file that can be damaged.
struct DataFile {
    path: String,
    inode: u64,
    /// The length of the file without its holes.
    stored_bytes: u64,
}

/// The bits to flip in one byte of a file.
struct ByteFlip {
    path: String,
    inode: u64,
    offset: u64,
    mask: u8,
}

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

/// Flips bits in one file, or truncates it. `aim` may give a pattern for the file's path, and a
/// region within the file. What it leaves open is chosen at random, and the completed aim is
/// returned too.
///
/// Files with similar names form a class. Without a pattern, every class is equally likely,
/// whatever its size.
pub(super) fn damage_at(
    state: &mut DiskState,
    damage: Damage,
    aim: &Aim,
    rng: &mut ChaCha8Rng,
) -> Option<((Damaged, Undo), Aim)> {
    let volume = &mut state.volume;
    settle(volume);
    // Preallocated files end in zeros, which hold no data. Regions refer to the part before those.
    let mut files = Vec::new();
    for DataFile { path, inode, .. } in files_with_data(volume) {
        if let Some(length) = volume.file(inode).ok().and_then(data_length) {
            files.push((path, inode, length));
        }
    }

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
        let flips = masks.map(|(at, mask)| ByteFlip {
            path: path.clone(),
            inode: *number,
            offset: range.start + at,
            mask,
        });
        flip_all(volume, flips.collect())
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

/// Returns the files that contain any data.
fn files_with_data(volume: &Volume) -> Vec<DataFile> {
    let files = volume.walk().into_iter().filter_map(|(path, number)| {
        let written = volume.file(number).ok()?.current().written();
        (written > 0).then(|| DataFile {
            path: path.display().to_string(),
            inode: number,
            stored_bytes: written,
        })
    });
    files.collect()
}

/// Flips `bits` distinct stored bits, chosen uniformly, or all stored bits if there are fewer.
fn flip(volume: &mut Volume, bits: u16, rng: &mut ChaCha8Rng) -> Option<(Damaged, Undo)> {
    let files = files_with_data(volume);
    let total_bytes: u64 = files.iter().map(|file| file.stored_bytes).sum();
    if total_bytes == 0 {
        return None;
    }
    // Positions refer to the stored bytes of all files, laid end to end. Find the file of each.
    let mut flips = Vec::new();
    for (position, mask) in sample_bits(total_bytes, bits, rng) {
        let mut left = position;
        for candidate in &files {
            if left >= candidate.stored_bytes {
                left -= candidate.stored_bytes;
                continue;
            }
            let file = volume
                .file(candidate.inode)
                .expect("the file was just listed");
            let offset = file.current().nth_stored(left);
            let offset = offset.expect("the index is below the stored size");
            flips.push(ByteFlip {
                path: candidate.path.clone(),
                inode: candidate.inode,
                offset,
                mask,
            });
            break;
        }
    }
    Some(flip_all(volume, flips))
}

/// Applies `flips`. The undo restores only the bytes that still have their corrupted value.
fn flip_all(volume: &mut Volume, flips: Vec<ByteFlip>) -> (Damaged, Undo) {
    let mut damaged = Damaged::default();
    let mut flipped = Vec::new();
    for ByteFlip {
        path,
        inode: number,
        offset: at,
        mask,
    } in flips
    {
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

/// Removes between one byte and one page from the end of a random file.
fn truncate(volume: &mut Volume, rng: &mut ChaCha8Rng) -> Option<(Damaged, Undo)> {
    let files = files_with_data(volume);
    if files.is_empty() {
        return None;
    }
    let chosen = &files[rng.random_range(0..files.len())];
    let len = volume.file(chosen.inode).ok()?.current().len();
    let cut_at = len - rng.random_range(1..=len.min(PAGE as u64));
    Some(cut(volume, &chosen.path, chosen.inode, cut_at))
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

/// Replaces the whole volume by `other`, which is a checkpoint or an empty volume.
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
