//! Variable interpolation and environment files, as the Compose Specification defines them.

use super::quote;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The limit on the nesting of `${A:-${B}}`.
const DEPTH_MAX: usize = 16;
/// The limit on the total length of the values that replace variables.
const BYTES_MAX: usize = 16 << 20;
const BYTE_ORDER_MARK: char = '\u{feff}';

/// The variables that a compose file can refer to.
#[derive(Default)]
pub(super) struct Variables {
    values: BTreeMap<String, String>,
    /// The total length of the values that have replaced variables so far.
    bytes: usize,
    /// The variables that were used without a value or a default.
    pub(super) unset: BTreeSet<String>,
}

impl Variables {
    /// Returns the variables of this process's environment and of `directory/.env`. The environment
    /// takes precedence.
    pub(super) fn of_project(directory: &Path) -> Result<Self, String> {
        let text = |raw: std::ffi::OsString| raw.into_string().ok();
        let values =
            std::env::vars_os().filter_map(|(name, value)| Some((text(name)?, text(value)?)));
        let mut variables = Variables {
            values: values.collect(),
            ..Variables::default()
        };
        let path = directory.join(".env");
        if path.is_file() {
            let mut entries = BTreeMap::new();
            variables.read_file(&path, false, &mut entries)?;
            for (name, value) in entries {
                variables.values.entry(name).or_insert(value);
            }
        }
        Ok(variables)
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.values.get(name).cloned()
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.values.insert(name.to_owned(), value.to_owned());
    }

    /// Adds the variables of the environment file at `path` to `entries`, to which they can refer.
    /// The values of a file that `is_raw` are taken as written.
    pub(super) fn read_file(
        &mut self,
        path: &Path,
        is_raw: bool,
        entries: &mut BTreeMap<String, String>,
    ) -> Result<(), String> {
        let parsed = self.parse_file(&super::read(path)?, is_raw, entries);
        parsed.map_err(|problem| format!("{}: {problem}", path.display()))
    }

    /// Adds the variables in `text`, the contents of an environment file, to `entries`.
    fn parse_file(
        &mut self,
        text: &str,
        is_raw: bool,
        entries: &mut BTreeMap<String, String>,
    ) -> Result<(), String> {
        let mut rest = text.trim_start_matches(BYTE_ORDER_MARK);
        while !rest.is_empty() {
            rest = self.parse_entry(rest, is_raw, entries)?;
        }
        Ok(())
    }

    /// Adds the entry at the start of `text` to `entries`, or skips a blank line or a comment.
    /// Returns the text that follows.
    fn parse_entry<'a>(
        &mut self,
        text: &'a str,
        is_raw: bool,
        entries: &mut BTreeMap<String, String>,
    ) -> Result<&'a str, String> {
        let (line, after_line) = text.split_once('\n').unwrap_or((text, ""));
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            return Ok(after_line);
        }

        // Outside raw files, Docker Compose also accepts `NAME: value`.
        let separator = line.find(|c: char| c == '=' || (c == ':' && !is_raw));
        let name = without_export(&line[..separator.unwrap_or(line.len())]);
        if name.is_empty() || name.contains(char::is_whitespace) {
            return Err(format!("expected NAME=VALUE, got {}", quote(line)));
        }

        let Some(separator) = separator else {
            // A name without a value passes on the project's variable of that name, if it is set.
            if let Some(value) = self.get(name) {
                entries.insert(name.to_owned(), value);
            }
            return Ok(after_line);
        };
        if is_raw {
            let value = line[separator + 1..].trim_end_matches('\r');
            entries.insert(name.to_owned(), value.to_owned());
            return Ok(after_line);
        }

        // A quoted value may span lines, so it is read from `text` instead of `line`.
        let (template, after_value) = split_value(&text[separator + 1..])
            .ok_or_else(|| format!("the value of {name} has no closing quote"))?;
        let value = self.expand(&template, entries, 0)?;
        entries.insert(name.to_owned(), value);
        Ok(after_value)
    }

    /// Interpolates every string in `value`, whose key in the file is `key`.
    pub(super) fn interpolate_all(&mut self, key: &str, value: &mut Value) -> Result<(), String> {
        match value {
            Value::String(text) => {
                let expanded = self.expand(text, &BTreeMap::new(), 0);
                *text = expanded.map_err(|problem| format!("{key}: {problem}"))?;
            }
            Value::Array(all) => all
                .iter_mut()
                .try_for_each(|element| self.interpolate_all(key, element))?,
            Value::Object(entries) => {
                for (name, value) in entries {
                    self.interpolate_all(&format!("{key}.{name}"), value)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Replaces each `$NAME` and `${...}` in `text`. `earlier` has the preceding entries of an
    /// environment file, and `depth` counts the expressions that enclose `text`.
    fn expand(
        &mut self,
        text: &str,
        earlier: &BTreeMap<String, String>,
        depth: usize,
    ) -> Result<String, String> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            expanded += before;
            let expression;
            (expression, rest) = match after.strip_prefix('{') {
                Some(inner) => {
                    braced(inner).ok_or_else(|| format!("{} lacks a `}}`", quote(text)))?
                }
                None => after.split_at(name_length(after)),
            };
            // No variable follows, so the `$` is literal. `$$` also yields a single `$`.
            if expression.is_empty() && !after.starts_with('{') {
                expanded.push('$');
                rest = rest.strip_prefix('$').unwrap_or(rest);
                continue;
            }
            let value = self.evaluate(expression, earlier, depth + 1)?;
            expanded += &value;
            self.bytes += value.len();
            if self.bytes > BYTES_MAX {
                return Err("the variables expand to more than the limit of 16 MiB".to_owned());
            }
        }
        Ok(expanded + rest)
    }

    /// Returns the value of `${expression}`.
    fn evaluate(
        &mut self,
        expression: &str,
        earlier: &BTreeMap<String, String>,
        depth: usize,
    ) -> Result<String, String> {
        let quoted = || quote(format!("${{{expression}}}"));
        let invalid = || format!("invalid variable {}; write $$ for a literal $", quoted());
        if depth > DEPTH_MAX {
            let problem = format!("exceeds the limit of {DEPTH_MAX} nested variables");
            return Err(format!("{} {problem}", quoted()));
        }
        let (name, modifier) = expression.split_at(name_length(expression));
        if name.is_empty() {
            return Err(invalid());
        }
        let value = self.get(name).or_else(|| earlier.get(name).cloned());
        if modifier.is_empty() {
            if value.is_none() {
                self.unset.insert(name.to_owned());
            }
            return Ok(value.unwrap_or_default());
        }
        // With a colon, as in `${A:-x}`, an empty variable counts as unset.
        let value = value.filter(|value| !value.is_empty() || !modifier.starts_with(':'));
        let modifier = modifier.strip_prefix(':').unwrap_or(modifier);
        // `${A-x}` is `x` if A is unset, `${A+x}` is `x` if A is set, and `${A?why}` requires A.
        match (modifier.split_at_checked(1).ok_or_else(invalid)?, value) {
            (("-" | "?", _), Some(value)) => Ok(value),
            (("-", other), None) | (("+", other), Some(_)) => self.expand(other, earlier, depth),
            (("+", _), None) => Ok(String::new()),
            (("?", why), None) => Err(format!("${name} is required ({why}); set it, also in .env")),
            _ => Err(invalid()),
        }
    }
}

/// Trims the name of an entry, and removes the `export` that a shell script has before it.
fn without_export(name: &str) -> &str {
    let name = name.trim();
    match name.strip_prefix("export") {
        Some(rest) if rest.starts_with([' ', '\t']) => rest.trim(),
        _ => name,
    }
}

/// Splits `text`, which follows the `=` of an entry, into the value and the lines after it. The
/// variables in the value are not yet replaced. Returns `None` if a quote is not closed.
fn split_value(text: &str) -> Option<(String, &str)> {
    let trimmed = text.trim_start_matches([' ', '\t']);
    if trimmed.starts_with(['"', '\'']) {
        let (template, after_quote) = unquote(trimmed)?;
        let after_line = after_quote.split_once('\n').map_or("", |(_, next)| next);
        return Some((template, after_line));
    }
    let (line, after_line) = text.split_once('\n').unwrap_or((text, ""));
    let without_comment = line.split(" #").next().unwrap_or_default();
    Some((without_comment.trim().to_owned(), after_line))
}

/// Returns the length of the variable name at the start of `text`.
fn name_length(text: &str) -> usize {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return 0;
    }
    text.find(|c| !is_part(c)).unwrap_or(text.len())
}

/// Splits `text`, which follows a `{`, into the parts before and after the matching `}`.
fn braced(text: &str) -> Option<(&str, &str)> {
    let mut open = 1;
    let end = text.find(|c| {
        match c {
            '{' => open += 1,
            '}' => open -= 1,
            _ => {}
        }
        open == 0
    })?;
    Some((&text[..end], &text[end + 1..]))
}

/// Returns the quoted value at the start of `text`, and the text after it. The value is a template
/// for [`Variables::expand`], so a literal `$` becomes `$$`. As in a shell, single quotes make
/// every `$` literal, and double quotes allow escapes.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut chars = text.chars();
    let mut template = String::new();
    let quote = chars.next()?;
    loop {
        match (chars.next()?, quote) {
            (c, _) if c == quote => return Some((template, chars.as_str())),
            ('$', '\'') => template += "$$",
            ('\\', '\'') if chars.as_str().starts_with('\'') => template.push(chars.next()?),
            ('\\', '"') => match chars.next()? {
                'n' => template.push('\n'),
                'r' => template.push('\r'),
                't' => template.push('\t'),
                '$' => template += "$$",
                c @ ('"' | '\\') => template.push(c),
                c => template.extend(['\\', c]),
            },
            (c, _) => template.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fuzz::fuzz;

    const FILE: &str =
        "# a=1\nexport A = one # two\nB='$A\n\\'x'\nC=\"$A\\t\\$A\" # c\r\nSET\nNO\n";

    fn variables() -> Variables {
        let values = [("SET", "x"), ("EMPTY", "")].map(|(name, value)| (name.into(), value.into()));
        Variables {
            values: values.into(),
            ..Variables::default()
        }
    }

    #[test]
    fn modifiers_distinguish_unset_from_empty() {
        for (text, expected) in [
            ("$SET/${SET}y $$SET $1 $", Some("x/xy $SET $1 $")),
            ("${EMPTY:-a}${EMPTY-b}${NO-${NO:-c}}", Some("ac")),
            ("${SET:+a}${EMPTY:+b}${EMPTY+c}${NO+d}", Some("ac")),
            ("${EMPTY?a}${SET:?b}", Some("x")),
            ("${EMPTY:?a}", None),
            ("${SET", None),
            ("${SET/a/b}", None),
            ("${}", None),
        ] {
            let expanded = variables().expand(text, &BTreeMap::new(), 0);
            assert_eq!(expanded.ok().as_deref(), expected, "{text}");
        }
    }

    /// Returns the entries of an environment file as `NAME=VALUE`, separated by `|`.
    fn parse(text: &str, is_raw: bool) -> Result<String, String> {
        let mut entries = BTreeMap::new();
        variables().parse_file(text, is_raw, &mut entries)?;
        Ok(Vec::from_iter(
            entries
                .iter()
                .map(|(name, value)| format!("{name}={value}")),
        )
        .join("|"))
    }

    #[test]
    fn environment_file_has_quotes_comments_and_earlier_entries() {
        for (text, is_raw, expected) in [
            (FILE, false, Some("A=one|B=$A\n'x|C=one\t$A|SET=x")),
            ("A: b=c\nB=d:e\nC=", false, Some("A=b=c|B=d:e|C=")),
            (
                "#\nA='$b # c\r\nB:C= d\nSET",
                true,
                Some("A='$b # c|B:C= d|SET=x"),
            ),
            ("two words", false, None),
            ("=1", true, None),
        ] {
            assert_eq!(parse(text, is_raw).ok().as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn environment_files_fuzzed() {
        let samples = [FILE, "A=${NO:-${SET:+é}}\n"].map(str::to_owned);
        fuzz("env_files", samples, |text| {
            [false, true].map(|is_raw| parse(text, is_raw))[0].is_ok()
        });
    }
}
