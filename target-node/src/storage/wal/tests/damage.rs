//! Property tests for arbitrary corruption. Recovery must either fail or return a state that the
//! log once had.

use std::sync::LazyLock;

use proptest::prelude::*;

use super::*;

/// Generates [`INTACT`] with a few bytes set, ranges zeroed or copied, or tails zeroed. Some repair
/// tools zero a tail when they restore the size of a truncated file.
fn corrupted() -> impl Strategy<Value = Vec<u8>> {
    let edit = (
        0..4,
        0_usize..1200,
        0_usize..1200,
        1_usize..600,
        any::<u8>(),
    );
    proptest::collection::vec(edit, 1..5).prop_map(|edits| {
        let mut bytes = INTACT.to_vec();
        for (kind, at, to, length, byte) in edits {
            match kind {
                0 => bytes[at] = byte,
                1 => bytes[at..at + length].fill(0),
                2 => bytes.copy_within(at..at + length.div_ceil(3), to),
                _ => bytes[at..].fill(0),
            }
        }
        bytes
    })
}

static INTACT: LazyLock<Vec<u8>> =
    LazyLock::new(|| write_prefix(tempfile::tempdir().unwrap().path(), 8));

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn corrupt_log_is_rejected_or_recovers_a_past_state(bytes in corrupted()) {
        if let Ok((recovered, _)) = reread(&bytes) {
            let states = allowed(&Recovered::default(), &[history()], 0);
            prop_assert!(states.contains(&recovered), "{recovered:?}");
        }
    }

    #[test]
    fn recovery_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
        let _ = reread(&bytes);
        let mut with_valid_header = INTACT[..HEADER_BYTES + 40].to_vec();
        with_valid_header.extend_from_slice(&bytes);
        with_valid_header.resize(INTACT.len(), 0);
        let _ = reread(&with_valid_header);
    }
}

/// If a disk returns a sector's old contents, the stale record has a valid checksum for its offset
/// and owner. Only the checksum chain reveals that it had been overwritten.
#[test]
fn checksum_chain_detects_a_stale_record() {
    let image = |byte: u8| {
        let dir = tempfile::tempdir().unwrap();
        let (mut wal, ..) = open(dir.path()).unwrap();
        let mut first = batch(1, Some((1, 1)), None, &[(1, 1)]);
        first.append[0].payload = Payload::Command(Opaque::from(vec![byte; 8]));
        wal.write(&[first]).unwrap();
        wal.write(&[batch(2, None, None, &[(1, 2)])]).unwrap();
        fs::read(segment::path(dir.path(), 1)).unwrap()
    };
    let (old, new) = (image(b'o'), image(b'n'));
    // The record has a 12-byte header, 17 bytes for the entry's ID and kind, and an 8-byte command.
    const LENGTH: usize = 40;
    let payload = new.windows(8).position(|bytes| bytes == [b'n'; 8]).unwrap();
    let start = payload - 29;
    let mut stale = new.clone();
    stale[start..start + LENGTH].copy_from_slice(&old[start..start + LENGTH]);
    assert!(reread(&new).is_ok());
    insta::assert_snapshot!(reread(&stale).unwrap_err().reason);
}
