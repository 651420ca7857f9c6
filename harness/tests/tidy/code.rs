//! Finds the paths that Rust code mentions.
//!
//! This is a text search and not a parser. A path in a string literal counts like one in code.

/// Splits `line` into its code and its comment, either of which may be empty. A comment follows a
/// space or starts the line, so the `//` of a URL does not start one.
pub(crate) fn split_comment(line: &str) -> (&str, &str) {
    if line.starts_with("//") {
        return ("", line);
    }
    line.split_once(" //").unwrap_or((line, ""))
}

/// Returns `text` without its comments. Line numbers are preserved.
pub(crate) fn code_of(text: &str) -> String {
    let lines = text.lines().map(|line| split_comment(line).0);
    lines.flat_map(|code| [code, "\n"]).collect()
}

/// Returns every path in `code` with its line number. `use a::{b, c::d}` yields `a::b` and
/// `a::c::d`.
pub(crate) fn paths_in(code: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    let mut prefixes: Vec<String> = Vec::new();
    let mut path = String::new();
    let mut line = 1;
    for c in code.chars() {
        if c.is_alphanumeric() || c == '_' || c == ':' {
            path.push(c);
            continue;
        }
        if c == '{' && (path.ends_with("::") || (path.is_empty() && !prefixes.is_empty())) {
            let prefix = prefixes.last().cloned().unwrap_or_default();
            prefixes.push(prefix + &path);
        } else if !path.is_empty() {
            let prefix = prefixes.last().map_or("", String::as_str);
            found.push((line, format!("{prefix}{path}")));
        }
        path.clear();
        if c == '}' {
            prefixes.pop();
        }
        line += usize::from(c == '\n');
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_are_removed_but_urls_are_kept() {
        let text = "//! a::b\nc(\"http://d\"); // e::f\n";
        assert_eq!(code_of(text), "\nc(\"http://d\");\n");
    }

    #[test]
    fn use_trees_are_expanded() {
        let code = "use a::{b, c::{d, e}};\nfn f() { g::h(x); }\n";
        let found: Vec<String> = paths_in(code).into_iter().map(|(_, path)| path).collect();
        for path in ["a::b", "a::c::d", "a::c::e", "g::h"] {
            assert!(
                found.iter().any(|known| known == path),
                "{path} in {found:?}"
            );
        }
        assert!(!found.iter().any(|known| known == "a::f"), "{found:?}");
    }
}
