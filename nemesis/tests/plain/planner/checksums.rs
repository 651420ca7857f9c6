//! Checks that a seed gives the same plan in every version. Each nemesis has one checksum over 28
//! seeds, and one over 200 for `ORDEAL_SEEDS=all`.
//!
//! `INSTA_UPDATE=always` regenerates `checksums.txt`.

use std::{fs, path::Path};

use ordeal_nemesis::planner::{Nemesis, PlanSpec, plan};

const FEW_SEEDS: u64 = 28;

#[test]
fn plans_match_recorded_checksums() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/plain/planner/checksums.txt");
    let updates = std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always");
    let seeds = if updates || super::uses_all_seeds() {
        200
    } else {
        FEW_SEEDS
    };
    let actual = Nemesis::ALL.map(|nemesis| line(nemesis, seeds));
    if updates {
        fs::write(&path, actual.join("\n") + "\n").unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap();
    assert_eq!(expected.lines().count(), actual.len());
    let pairs = actual.iter().zip(expected.lines());
    let differ: Vec<_> = pairs.filter(|(new, old)| !old.starts_with(*new)).collect();
    assert!(differ.is_empty(), "(actual, expected): {differ:#?}");
}

/// Returns the checksum line of `nemesis`, over plans for one to seven nodes.
fn line(nemesis: Nemesis, seeds: u64) -> String {
    let (mut line, mut hash) = (nemesis.to_string(), 0xcbf2_9ce4_8422_2325_u64);
    for seed in 0..seeds {
        let nodes = 1 + u16::try_from(seed % 7).unwrap();
        let spec = PlanSpec::new(nemesis, nodes, 30_000, seed);
        let text = match plan(&spec) {
            Ok(schedule) => schedule.to_string(),
            Err(error) => error.to_string(),
        };
        // FNV-1a gives the same hash on every platform.
        for byte in text.bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        if [FEW_SEEDS, seeds].contains(&(seed + 1)) {
            line += &format!(" {hash:016x}");
        }
    }
    line
}
