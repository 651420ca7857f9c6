//! Parses YAML into a tree whose scalars are strings as written, or null. A compose file has no use
//! for other types, and `1.10` or `0755` must reach a program unchanged.

use super::quote;
use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The limit on the size of the tree, in bytes of scalars plus values. Aliases count in full.
const SIZE_MAX: usize = 4 << 20;
/// The limit on the nesting of the text, and on that of a value that has an anchor.
const DEPTH_MAX: usize = 32;
/// The parser's anchor id for a value that has none.
const NO_ANCHOR: usize = 0;

/// Builds the tree from the parser's events, within the limits on size and depth.
struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The value of each anchor, and its size.
    anchors: BTreeMap<usize, (Value, usize)>,
    /// The size of the tree so far, as [`SIZE_MAX`] counts it.
    size: usize,
    line: usize,
}

/// Parses the first document of `text`, and resolves its aliases and merge keys.
pub(super) fn parse(text: &str) -> Result<Value, String> {
    let mut reader = Reader {
        parser: Parser::new_from_str(text.trim_start_matches('\u{feff}')),
        anchors: BTreeMap::new(),
        size: 0,
        line: 1,
    };
    Ok(reader.value(0)?.unwrap_or_default())
}

impl Reader<'_> {
    fn error(&self, problem: &str) -> String {
        format!("line {}: {problem}", self.line)
    }

    fn too_deep(&self) -> String {
        self.error(&format!(
            "the nesting exceeds the limit of {DEPTH_MAX} levels"
        ))
    }

    /// Reads the next value. Returns `None` at the end of a collection.
    fn value(&mut self, depth: usize) -> Result<Option<Value>, String> {
        let Some(event) = self.parser.next_event() else {
            return Ok(None);
        };
        let (event, span) = event.map_err(|error| match error.info() {
            // The parser reads ahead, so it can reach its own, higher limit before `depth` is
            // checked.
            "recursion limit exceeded" => self.too_deep(),
            _ => format!("invalid YAML: {error}"),
        })?;

        let size_before = self.size;
        self.line = span.start.line();
        self.size += 1;
        if depth > DEPTH_MAX {
            return Err(self.too_deep());
        }
        if self.size > SIZE_MAX {
            return Err(self.error("with its aliases, the document exceeds the limit of 4 MiB"));
        }

        let (value, anchor) = match event {
            Event::StreamStart | Event::DocumentStart(_) => return self.value(depth),
            Event::Alias(anchor) => {
                // An anchor is stored once its value is complete, so it is missing inside that
                // value.
                let found = self.anchors.get(&anchor).cloned();
                let (value, size) = found.ok_or_else(|| self.error("an alias contains itself"))?;
                self.size += size;
                (value, NO_ANCHOR)
            }
            Event::Scalar(text, style, anchor, _) => {
                self.size += text.len();
                let is_null = ["", "~", "null", "Null", "NULL"].contains(&&*text);
                let is_text = style != ScalarStyle::Plain || !is_null;
                (Value::from(is_text.then_some(text)), anchor)
            }
            Event::SequenceStart(anchor, _) => {
                let elements = std::iter::from_fn(|| self.value(depth + 1).transpose());
                (elements.collect::<Result<_, _>>()?, anchor)
            }
            Event::MappingStart(anchor, _) => (self.mapping(depth + 1)?.into(), anchor),
            _ => return Ok(None),
        };

        if anchor != NO_ANCHOR {
            if depth_of(&value) > DEPTH_MAX {
                return Err(self.too_deep());
            }
            self.anchors
                .insert(anchor, (value.clone(), self.size - size_before));
        }
        Ok(Some(value))
    }

    fn mapping(&mut self, depth: usize) -> Result<Map<String, Value>, String> {
        let mut entries = Map::new();
        let mut merged = Vec::new();
        while let Some(key) = self.value(depth)? {
            let Value::String(key) = key else {
                return Err(self.error("a key must be a string"));
            };
            if entries.contains_key(&key) {
                return Err(self.error(&format!("the key {} appears twice", quote(&*key))));
            }
            // The merge key `<<` includes the entries of one or more other mappings.
            match (key == "<<", self.value(depth)?.unwrap_or_default()) {
                (true, Value::Array(sources)) => merged.extend(sources),
                (true, source) => merged.push(source),
                (false, value) => {
                    entries.insert(key, value);
                }
            }
        }

        // The keys of the mapping itself take precedence, and then those of earlier sources.
        for source in merged {
            let Value::Object(source) = source else {
                return Err(self.error("`<<` requires a mapping, or a list of mappings"));
            };
            for (key, value) in source {
                entries.entry(key).or_insert(value);
            }
        }
        Ok(entries)
    }
}

fn depth_of(value: &Value) -> usize {
    let elements = value.as_array().into_iter().flatten();
    let children = elements.chain(value.as_object().into_iter().flat_map(Map::values));
    children.map(depth_of).max().map_or(0, |depth| depth + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fuzz::fuzz;
    use serde_json::json;

    const SAMPLE: &str = "a: &a {x: 1.10, y: ~}\nb:\n  <<: [*a, {x: 2, z: 'null'}]\n  y: 0755\n";

    #[test]
    fn scalars_stay_as_written_and_own_keys_override_merged_ones() {
        let merged = json!({"x": "1.10", "y": "0755", "z": "null"});
        assert_eq!(parse(SAMPLE).unwrap()["b"], merged);
    }

    #[test]
    fn aliases_cannot_exhaust_memory() {
        let level = |n: u32| format!("k{n}: &k{n} [{}]\n", format!("*k{},", n - 1).repeat(9));
        let first = format!("k0: &k0 {}\n", "x".repeat(1000));
        assert!(parse(&(first + &String::from_iter((1..20).map(level)))).is_err());
    }

    #[test]
    fn yaml_fuzzed() {
        fuzz("yaml", [SAMPLE.to_owned()], |text| parse(text).is_ok());
    }
}
