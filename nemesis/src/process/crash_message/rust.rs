//! Reads Rust's panics, stack overflows and failed allocations.

use super::{
    report::{Log, Report},
    symbol::without_groups,
};

const LIBRARY_CRATES: [&str; 4] = ["core", "std", "alloc", "__rustc"];
/// The length of the `h` and the hash that end a symbol in a full backtrace.
const HASH_LENGTH: usize = 17;

/// Parts of the messages of panics that only report the effect of an earlier one: a poisoned lock,
/// a failed join, or a channel whose other end is gone.
const EFFECTS_OF_A_PANIC: [&str; 7] = [
    "PoisonError",
    "poisoned",
    "Any { .. }",
    "JoinError::Panic",
    "a scoped thread panicked",
    "RecvError",
    "SendError",
];

/// Returns true if `statement` is that of a panic.
pub(super) fn is_panic(statement: &str) -> bool {
    statement.starts_with("thread '") && statement.contains(" panicked at ")
}

/// Returns true if `statement` is that of a panic which an earlier one can have caused.
pub(super) fn follows_another_panic(statement: &str) -> bool {
    let mut effects = EFFECTS_OF_A_PANIC.iter();
    is_panic(statement) && effects.any(|effect| statement.contains(effect))
}

/// Returns the report that starts at the line `at`, if one does.
pub(super) fn read(log: &Log<'_>, at: usize) -> Option<Report> {
    let line = log.text(at).trim_start_matches(' ');
    let is_overflow = line.starts_with("thread '") && line.ends_with(" has overflowed its stack");
    let is_allocation = line.starts_with("memory allocation of ") && line.ends_with(" failed");
    if !is_panic(line) && !is_overflow && !is_allocation {
        return None;
    }

    // The first line has the location, and the message follows it.
    let message_lines = usize::from(line.trim_end().ends_with(':'));
    let (statement, end) = log.statement(at, message_lines);
    Some(Report::fatal(statement, backtrace(log, end), at..end))
}

/// Returns the functions of the backtrace after the message at `from`. There is one only if
/// `RUST_BACKTRACE` is set.
fn backtrace(log: &Log<'_>, from: usize) -> Vec<String> {
    let mut trace = log.lines[from..].iter().skip_while(|it| it.is_message());
    if trace.next().is_none_or(|it| it.text != "stack backtrace:") {
        return Vec::new();
    }
    let frames = trace.take_while(|line| line.text.starts_with(' '));
    frames.filter_map(|line| function(line.text)).collect()
}

/// Returns the program's function in a frame such as `4: <kv::Log<T> as kv::Store>::sync`.
fn function(frame: &str) -> Option<String> {
    let (_, symbol) = frame.split_once(": ")?;
    // A full backtrace puts an address before the symbol, and crate hashes in brackets within it.
    let symbol = symbol.split_once(" - ").map_or(symbol, |(_, name)| name);
    let symbol = without_groups(symbol, '[', ']');

    // Generic arguments are dropped, except that the `Type` of `<Type as Trait>::method` is kept.
    let own_type = match symbol.strip_prefix('<') {
        Some(qualified) => qualified.split([' ', '<', '>']).next()?,
        None => "",
    };
    let path = own_type.to_owned() + &without_groups(&symbol, '<', '>');
    let is_hash = |part: &str| part.len() == HASH_LENGTH && is_hexadecimal(part.strip_prefix('h'));
    let is_name = |part: &&str| !part.is_empty() && !part.starts_with('{') && !is_hash(part);
    let parts = Vec::from_iter(path.split("::").filter(is_name));

    // The first part must be a crate. A type without a path has none, because it is a primitive or
    // a generic parameter.
    let has_crate = parts.len() > 1 && (own_type.is_empty() || own_type.contains("::"));
    (has_crate && !LIBRARY_CRATES.contains(&parts[0])).then(|| parts.join("::"))
}

fn is_hexadecimal(digits: Option<&str>) -> bool {
    digits.is_some_and(|digits| u64::from_str_radix(digits, 16).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_full_backtraces_name_the_same_function() {
        for frame in [
            "   4: kv::Log<T>::sync::{{closure}}",
            "   4: <kv::Log<T> as core::ops::Drop>::sync",
            "  12:     0x5643b26dd14a - kv::Log<T>::sync::h0123456789abcdef",
            "  12:     0x5643b26dd14a - <kv[e28293b1]::Log<u8>>::sync::{closure#1}",
        ] {
            assert_eq!(function(frame).unwrap(), "kv::Log::sync", "{frame}");
        }
        for frame in [
            "   3: <usize as core::slice::index::SliceIndex<[T]>>::index",
            "   0: rust_begin_unwind",
        ] {
            assert_eq!(function(frame), None, "{frame}");
        }
    }
}
