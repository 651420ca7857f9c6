//! Checks history files in any supported format: `cargo run --example check_file -- FILE…`
//!
//! `examples/histories` has two short histories to try.

use std::path::Path;
use std::process::ExitCode;

use ordeal_checker::check::{CheckError, CheckOptions, check_file};
use ordeal_checker::finding::Validity;

fn main() -> ExitCode {
    let mut worst = Validity::Valid;
    for path in std::env::args().skip(1) {
        match check_and_print(&path) {
            Ok(validity) => worst = worst.max(validity),
            Err(error) => {
                eprintln!("{error}");
                return ExitCode::from(64);
            }
        }
    }
    ExitCode::from(match worst {
        Validity::Valid => 0,
        Validity::Unknown => 2,
        Validity::Invalid => 1,
    })
}

fn check_and_print(path: &str) -> Result<Validity, CheckError> {
    let result = check_file(Path::new(path), &CheckOptions::default())?;
    let (finding, model, format) = (&result.finding, result.model, result.format);
    // `details` displays as a summary. Programs read the typed fields instead.
    println!(
        "{path} ({format}, {model}): {}: {}",
        finding.validity, finding.details
    );
    for anomaly in &finding.anomalies {
        println!("  {} at lines {:?}", anomaly.kind, anomaly.lines);
    }
    if let Some(explanation) = &result.explanation {
        println!("\n{explanation}");
    }
    Ok(finding.validity)
}

#[test]
fn example_histories_have_the_expected_results() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/histories");
    let check = |name: &str| check_and_print(&format!("{directory}/{name}"));
    assert_eq!(check("overlapping-read.jsonl").unwrap(), Validity::Valid);
    assert_eq!(check("stale-read.edn").unwrap(), Validity::Invalid);
    assert!(check("missing.edn").is_err());
}
