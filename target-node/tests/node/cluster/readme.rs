//! Runs the README's shell examples in order, in a single shell.

use std::process::Command;

use crate::runner::require;

pub(crate) fn cases() -> Vec<crate::Case> {
    cases![readme_examples_succeed,]
}

/// Makes the shell exit on the first failed request, and stop the nodes when it exits.
const PRELUDE: &str = r#"set -e
trap 'kill $(jobs -p); wait' EXIT
curl() { command curl --noproxy '*' --max-time 20 --fail "$@"; }
"#;

fn readme_examples_succeed() {
    require("curl", &["bash", "-c", "curl --version"]);
    let blocks = include_str!("../../../README.md").split("```sh\n").skip(1);
    let blocks = blocks.map(|block| block.split_once("```").unwrap().0);
    let dir = tempfile::tempdir().unwrap();
    // The examples use fixed ports, so derive a unique loopback address from the PID.
    let [_, a, b, c] = std::process::id().to_be_bytes();
    let script = blocks
        .collect::<String>()
        .replace("cargo build --release -p target-node", PRELUDE)
        .replace(
            "target/release/target-node",
            env!("CARGO_BIN_EXE_target-node"),
        )
        .replace("/tmp/demo", dir.path().to_str().unwrap())
        .replace("127.0.0.1", &format!("127.{}.{b}.{c}", a + 1));
    let output = Command::new("bash").args(["-c", &script]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
