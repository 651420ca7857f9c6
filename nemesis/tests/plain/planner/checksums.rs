//! Checks that a seed gives the same plan in every version, using a checksum over 200 seeds for
//! each nemesis.
//!
//! `INSTA_UPDATE=always` regenerates `checksums.txt`.

use std::{fs, path::Path};

use ordeal_nemesis::planner::{Nemesis, PlanSpec, plan, with_admin_commands};

#[test]
fn plans_match_recorded_checksums() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/plain/planner/checksums.txt");
    let actual: String = Nemesis::ALL.into_iter().map(line).collect();
    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        fs::write(&path, &actual).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap();
    let differ: Vec<_> = actual.lines().zip(expected.lines()).collect();
    let differ: Vec<_> = differ.iter().filter(|(new, old)| new != old).collect();
    assert!(actual == expected, "(actual, expected): {differ:#?}");
}

/// Returns the checksum line of `nemesis`, over plans for one to seven nodes, with and without
/// admin commands.
fn line(nemesis: Nemesis) -> String {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for seed in 0..200 {
        let nodes = 1 + u16::try_from(seed % 7).unwrap();
        let spec = PlanSpec::new(nemesis, nodes, 30_000, seed);
        let text = match plan(&spec) {
            Ok(schedule) => format!("{schedule}{}", with_admin_commands(schedule.clone(), &spec)),
            Err(error) => error.to_string(),
        };
        // FNV-1a gives the same hash on every platform.
        for byte in text.bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    format!("{nemesis} {hash:016x}\n")
}
