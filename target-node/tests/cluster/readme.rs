//! The examples of the README, pasted into a shell one after another.

use std::process::Command;

/// Ends the nodes with the shell, and the shell with the first request that is refused.
const PRELUDE: &str = r#"set -e
trap 'kill $(jobs -p); wait' EXIT
curl() { command curl --noproxy '*' --max-time 20 --fail "$@"; }
"#;

#[test]
fn every_request_of_the_readme_succeeds() {
    if Command::new("curl").arg("--version").output().is_err() {
        return eprintln!("not tried: there is no curl");
    }
    let blocks = include_str!("../../README.md").split("```sh\n").skip(1);
    let blocks = blocks.map(|block| block.split_once("```").unwrap().0);
    let folder = tempfile::tempdir().unwrap();
    // Its ports are fixed, so the loopback address is this process's own.
    let [_, a, b, c] = std::process::id().to_be_bytes();
    let script = blocks
        .collect::<String>()
        .replace("cargo build --release -p target-node", PRELUDE)
        .replace(
            "target/release/target-node",
            env!("CARGO_BIN_EXE_target-node"),
        )
        .replace("/tmp/demo", folder.path().to_str().unwrap())
        .replace("127.0.0.1", &format!("127.{}.{b}.{c}", a + 1));
    let done = Command::new("bash").args(["-c", &script]).output().unwrap();
    assert!(done.status.success(), "{done:?}");
}
