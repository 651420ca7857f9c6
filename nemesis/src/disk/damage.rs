//! Corrupts the data of a stopped node, and reverts the corruption.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng, rngs::ChaCha8Rng, seq::index};

use super::{
    Damage, Keep,
    disk_state::DiskState,
    file::File,
    page_store::PAGE,
    volume::{ROOT, Volume},
};
use crate::proof::Damaged;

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

/// Makes all data durable and drops all open handles.
fn settle(volume: &mut Volume) {
    volume.sync_all();
    volume.lose_power(Keep::Nothing, &mut ChaCha8Rng::seed_from_u64(0));
}

/// Returns the path, inode number and stored byte count of each file that contains data.
fn files(volume: &Volume) -> Vec<(String, u64, u64)> {
    let files = volume.walk().into_iter().filter_map(|(path, number)| {
        let written = volume.file(number).ok()?.current().written();
        (written > 0).then(|| (path.display().to_string(), number, written))
    });
    files.collect()
}

/// Flips `bits` distinct stored bits, chosen uniformly, or all stored bits if there are fewer.
fn flip(volume: &mut Volume, bits: u16, rng: &mut ChaCha8Rng) -> Option<(Damaged, Undo)> {
    let files = files(volume);
    let all: u64 = files.iter().map(|(_, _, written)| written).sum();
    if all == 0 {
        return None;
    }
    let mut damaged = Damaged::default();
    let mut flipped = Vec::new();
    for (position, mask) in sample_bits(all, bits, rng) {
        let mut left = position;
        for (path, number, written) in &files {
            if left >= *written {
                left -= written;
                continue;
            }
            let file = volume.file_mut(*number).expect("the file was just listed");
            let at = file
                .current()
                .nth_stored(left)
                .expect("the index is below the stored size");
            let original = file.current().read(at, 1)[0];
            let corrupted = original ^ mask;
            file.damage(|content| content.write(at, &[corrupted]));
            damaged.bytes += 1;
            damaged.files.insert(path.clone());
            flipped.push((*number, at, original, corrupted));
            break;
        }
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
    Some((damaged, Undo(Box::new(undo))))
}

/// Samples `bits` distinct bits from `bytes` bytes. Returns a bit mask for each affected byte
/// offset.
fn sample_bits(bytes: u64, bits: u16, rng: &mut ChaCha8Rng) -> BTreeMap<u64, u8> {
    let all = usize::try_from(bytes.saturating_mul(8)).unwrap_or(usize::MAX);
    let mut masks: BTreeMap<u64, u8> = BTreeMap::new();
    for bit in index::sample(rng, all, all.min(usize::from(bits))) {
        *masks.entry(bit as u64 / 8).or_default() |= 1 << (bit % 8);
    }
    masks
}

fn truncate(volume: &mut Volume, rng: &mut ChaCha8Rng) -> Option<(Damaged, Undo)> {
    let files = files(volume);
    if files.is_empty() {
        return None;
    }
    let (path, number, _) = &files[rng.random_range(0..files.len())];
    let file = volume.file_mut(*number).expect("the file was just listed");
    let len = file.current().len();
    let cut_at = len - rng.random_range(1..=len.min(PAGE as u64));
    let bytes = file.current().read(cut_at, PAGE);
    file.damage(|content| content.resize(cut_at));
    let damaged = Damaged {
        bytes: len - cut_at,
        files: [path.clone()].into(),
    };
    let number = *number;
    let undo = move |volume: &mut Volume| {
        if let Ok(file) = volume.file_mut(number)
            && file.current().len() == cut_at
        {
            file.damage(|content| content.write(cut_at, &bytes));
        }
    };
    Some((damaged, Undo(Box::new(undo))))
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
        let top = empty
            .directory_mut(ROOT)
            .expect("the root directory exists");
        top.current.clear();
        top.durable.clear();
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
            for seed in 0..20 {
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
