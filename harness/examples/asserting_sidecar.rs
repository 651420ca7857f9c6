//! A process that is instrumented with the Antithesis SDK, for `tests/cli/roles.rs`. One of its
//! assertions fails, one is reached, and one is not.

use antithesis_sdk::{antithesis_init, assert_always, assert_reachable, assert_sometimes};
use serde_json::json;

fn main() {
    antithesis_init();
    let queued = std::env::args().count();
    assert_reachable!("the sidecar started");
    assert_sometimes!(queued > 100, "the queue is full");
    assert_always!(
        queued == 0,
        "the queue starts empty",
        &json!({ "queued": queued })
    );
    loop {
        std::thread::park();
    }
}
