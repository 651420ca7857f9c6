//! Reduces the symbols in the stack traces of compiled programs to the names of functions.

/// The starts of the names in the libraries of C and C++, in glog and in the sanitizers.
const LIBRARY_PREFIXES: [&str; 5] = ["__", "std::", "google::", "absl::", "pthread_"];

/// Other functions of those libraries. A crash often occurs in one of them although the bug is in
/// its caller, so they are skipped.
const LIBRARY_FUNCTIONS: &str = "_start start_thread clone clone3 abort raise gsignal killpg \
    new delete malloc calloc realloc free cfree posix_memalign aligned_alloc memcpy memmove memset \
    memcmp memchr bcmp strlen strnlen strcpy strncpy strcat strcmp strncmp strchr strdup \
    printf_common printf fprintf sprintf snprintf vfprintf vsnprintf read write pread pwrite recv \
    send";

/// Returns the function of a C or C++ `symbol`, unless it is unknown or a library's. Text may
/// follow the symbol: `void kv::Log<int>::Sync(bool) const log.cc:3` gives `kv::Log::Sync`.
pub(super) fn program_function(symbol: &str) -> Option<String> {
    let symbol = symbol.replace("(anonymous namespace)::", "");
    let symbol = without_groups(&without_groups(&symbol, '[', ']'), '<', '>');

    // A return type can precede a name that has parameters.
    let name = match symbol.split_once('(') {
        Some((before, _)) if !before.ends_with(' ') => before.split_whitespace().next_back(),
        _ => symbol.split_whitespace().next(),
    };
    // The compiler names the parts of a function `sync.cold` or `sync.part.0`.
    let name = name?.split('.').next()?;

    let is_name = name.starts_with(|c: char| c.is_alphabetic() || c == '_') && !name.contains('/');
    let is_library = LIBRARY_PREFIXES.iter().any(|start| name.starts_with(start))
        || LIBRARY_FUNCTIONS.split(' ').any(|other| other == name);
    (is_name && !is_library).then(|| name.to_owned())
}

/// Removes all that is between `open` and `close`, including them. Groups may be nested.
pub(super) fn without_groups(text: &str, open: char, close: char) -> String {
    let mut depth = 0_usize;
    let mut outside = String::new();
    for c in text.chars() {
        if c == open {
            depth += 1;
        } else if c == close {
            depth = depth.saturating_sub(1);
        } else if depth == 0 {
            outside.push(c);
        }
    }
    outside
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symbols_are_reduced_to_the_program_function() {
        for (symbol, function) in [
            ("vote store.c:8 (store+0x1278)", Some("vote")),
            ("sync.part.0 src/log.c:8", Some("sync")),
            (
                "void kv::Log<int, 2>::Sync(a b) const",
                Some("kv::Log::Sync"),
            ),
            ("(anonymous namespace)::Name[abi:cxx11]()", Some("Name")),
            ("operator new[](unsigned long)", None),
            ("(/opt/kv+0x1150)", None),
            ("<null> <null> (kv+0x1150)", None),
            ("(unknown)", None),
        ] {
            assert_eq!(program_function(symbol).as_deref(), function, "{symbol}");
        }
    }
}
