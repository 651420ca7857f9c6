//! Keeps a panic from turning into a hang when memory is short.
//!
//! The standard hook holds a lock while it prints a backtrace, which needs memory. If an allocation
//! fails then, the report of that failure waits for the same lock forever.

use std::io::{self, Write};
use std::{hint, panic, thread};

/// More memory than it takes to look up the symbols of a backtrace.
const BACKTRACE_BYTES: usize = 256 << 20;

/// Installs a panic hook that omits the backtrace unless there is memory for it.
pub(super) fn install_hook() {
    let standard_hook = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if has_memory_for_backtrace() {
            return standard_hook(panic);
        }

        let thread = thread::current();
        let name = thread.name().unwrap_or("<unnamed>");
        let _ = writeln!(io::stderr(), "thread '{name}' {panic}");
    }));
}

fn has_memory_for_backtrace() -> bool {
    let mut memory = Vec::<u8>::new();
    // The optimizer may assume that an unused allocation succeeds.
    hint::black_box(&mut memory)
        .try_reserve(BACKTRACE_BYTES)
        .is_ok()
}

#[cfg(test)]
mod tests {
    use std::env;
    use std::process::Command;

    use super::*;

    const TEST: &str = "node::panics::tests::panic_without_memory_ends_the_process";

    /// Set in the child process in which the test runs itself.
    const CHILD: &str = "PANIC_WITHOUT_MEMORY";

    fn panic_without_memory() {
        let mut pages = Vec::with_capacity(100_000);
        loop {
            let mut page = Vec::<u8>::new();
            if page.try_reserve(4096).is_err() {
                break;
            }
            pages.push(page);
        }
        pages.pop();
        panic!("the memory is used up");
    }

    #[test]
    fn panic_without_memory_ends_the_process() {
        if env::var_os(CHILD).is_some() {
            install_hook();
            panic_without_memory();
        }

        let output = Command::new("timeout")
            .args(["60", "sh", "-c", r#"ulimit -d 65536 && exec "$@""#, "sh"])
            .arg(env::current_exe().unwrap())
            .args(["--exact", TEST, "--nocapture"])
            .envs([(CHILD, "1"), ("RUST_BACKTRACE", "1")])
            .output()
            .unwrap();

        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(101), "{printed}");
        assert!(printed.contains("panicked at"), "{printed}");
        assert!(printed.contains("the memory is used up"), "{printed}");
    }
}
