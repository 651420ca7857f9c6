//! Property tests for arbitrary corruption. Recovery must either fail or return a state that the
//! log once had.

use std::sync::LazyLock;

use proptest::prelude::*;

use super::*;

/// One corruption of a file's contents.
#[derive(Clone, Debug)]
enum Edit {
    Set(usize, u8),
    Zero(usize, usize),
    Copy(usize, usize, usize),
    Cut(usize),
}

fn edit() -> impl Strategy<Value = Edit> {
    let offset = || 0_usize..1200;
    prop_oneof![
        (offset(), any::<u8>()).prop_map(|(at, byte)| Edit::Set(at, byte)),
        (offset(), 1_usize..600).prop_map(|(at, length)| Edit::Zero(at, length)),
        (offset(), offset(), 1_usize..200)
            .prop_map(|(from, to, length)| Edit::Copy(from, to, length)),
        (offset()).prop_map(Edit::Cut),
    ]
}

fn apply(bytes: &mut [u8], edit: &Edit) {
    let within = |offset: usize| offset.min(bytes.len());
    match *edit {
        Edit::Set(at, byte) => {
            if let Some(offset) = bytes.get_mut(at) {
                *offset = byte;
            }
        }
        Edit::Zero(at, length) => {
            let range = within(at)..within(at + length);
            bytes[range].fill(0);
        }
        Edit::Copy(from, to, length) => {
            let length = length.min(bytes.len().saturating_sub(from.max(to)));
            if length > 0 {
                bytes.copy_within(from..from + length, to);
            }
        }
        // Simulates a truncation followed by zero-filling to the old size, as some repair tools do.
        Edit::Cut(at) => {
            let range = within(at)..;
            bytes[range].fill(0);
        }
    }
}

static INTACT: LazyLock<Vec<u8>> =
    LazyLock::new(|| write_prefix(tempfile::tempdir().unwrap().path(), 8));

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn corrupt_log_is_rejected_or_recovers_a_past_state(
        edits in proptest::collection::vec(edit(), 1..5),
    ) {
        let mut bytes = INTACT.to_vec();
        edits.iter().for_each(|edit| apply(&mut bytes, edit));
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
