//! The names under which messages and reports show the nodes.
//!
//! A run and its files always have the nodes `n1`, `n2` and so on. If the nodes know each other by
//! other names, text is translated just before it is shown. A node's own output is unchanged.
//! The translation works on words, because the files store finished sentences. No verdict depends
//! on it.

use ordeal_nemesis::Node;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The strings of a JSON value that are below a `selected` key and below no `skipped` one.
struct Selection {
    selected: &'static [&'static str],
    skipped: &'static [&'static str],
}

/// The strings that come from a node, and so must be shown unchanged.
const QUOTED: Selection = Selection {
    selected: &["output", "error", "value"],
    skipped: &[],
};
/// The strings that name nodes in a verdict and in the evidence.
const NAMING: Selection = Selection {
    selected: &["node", "nodes", "message", "summary", "text"],
    skipped: QUOTED.selected,
};

/// The names of all nodes. The default keeps the stored ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeNames {
    names: Vec<String>,
    /// The output of nodes that text may quote, longest first.
    quoted: Vec<String>,
}

impl NodeNames {
    /// Gives `names` to n1, n2 and so on.
    pub(crate) fn new(names: Vec<String>) -> Self {
        let mut numbered = (1..).zip(&names);
        if numbered.all(|(number, name)| Node(number).to_string() == *name) {
            return NodeNames::default();
        }
        NodeNames {
            names,
            quoted: Vec::new(),
        }
    }

    /// Returns the name under which `node` is shown.
    pub(crate) fn of(&self, node: Node) -> String {
        self.own_name(node)
            .map_or_else(|| node.to_string(), str::to_owned)
    }

    fn own_name(&self, Node(number): Node) -> Option<&str> {
        let index = usize::from(number).checked_sub(1)?;
        self.names.get(index).map(String::as_str)
    }

    /// Says how to find a node in the run directory, if its name there is another.
    pub(crate) fn legend(&self) -> Option<String> {
        let pair = |(number, name)| format!("{name} as {}", Node(number));
        let pairs = Vec::from_iter((1..).zip(&self.names).take(2).map(pair)).join(", ");
        let more = if self.names.len() > 2 {
            ", and so on"
        } else {
            ""
        };
        (!pairs.is_empty()).then(|| format!("the run's files store {pairs}{more}"))
    }

    /// Marks `output` as text from a node, so that nothing in it is renamed where a message quotes
    /// it.
    pub(crate) fn quote(&mut self, output: &str) {
        // Only text that renaming would change needs protection. A bare node name gets none,
        // because that would stop the name from being translated anywhere.
        let is_name = output.parse::<Node>().is_ok();
        if !is_name && self.rename(output) != output {
            let index = self
                .quoted
                .partition_point(|known| known.len() > output.len());
            self.quoted.insert(index, output.to_owned());
        }
    }

    /// Translates the names in `text`, except in paths, JSON strings and the output of nodes.
    pub(crate) fn rename(&self, text: &str) -> String {
        if self.names.is_empty() {
            return text.to_owned();
        }
        let is_in_word = |c: char| c.is_alphanumeric() || "/_-".contains(c);
        let mut out = String::new();
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            // Take the next token: quoted output, a JSON string, a word or path, or one character.
            // Only a token that is exactly a node's name is translated.
            let quoted = self.quoted.iter().find(|output| rest.starts_with(*output));
            let length = match quoted {
                Some(quoted) => quoted.len(),
                None if first == '"' => string_length(rest).unwrap_or(1),
                None if is_in_word(first) => rest.find(|c| !is_in_word(c)).unwrap_or(rest.len()),
                None => first.len_utf8(),
            };
            let (word, after) = rest.split_at(length);
            out += match word.parse() {
                Ok(node) if word.starts_with('n') => self.own_name(node).unwrap_or(word),
                _ => word,
            };
            rest = after;
        }
        out
    }

    /// Returns a copy of a part of a verdict or of the evidence, in which nodes have their names.
    pub(crate) fn apply<T: Clone + Serialize + DeserializeOwned>(&mut self, stored: &T) -> T {
        if self.names.is_empty() {
            return stored.clone();
        }
        let mut json = serde_json::to_value(stored).expect("stored values are JSON");
        QUOTED.visit(&mut json, false, &mut |output| self.quote(output));
        NAMING.visit(&mut json, false, &mut |text| *text = self.rename(text));
        serde_json::from_value(json).unwrap_or_else(|_| stored.clone())
    }
}

/// Returns the length of the JSON string at the start of `text`, if there is one.
fn string_length(text: &str) -> Option<usize> {
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    strings.next()?.ok().map(|_| strings.byte_offset())
}

impl Selection {
    /// Calls `action` for each selected string in `json`, which may itself be below a selected key.
    fn visit(&self, json: &mut Value, is_selected: bool, action: &mut dyn FnMut(&mut String)) {
        match json {
            Value::String(text) if is_selected => action(text),
            Value::Array(items) => {
                for item in items {
                    self.visit(item, is_selected, action);
                }
            }
            Value::Object(fields) => {
                for (key, value) in fields {
                    let key = key.as_str();
                    if !self.skipped.contains(&key) {
                        self.visit(value, is_selected || self.selected.contains(&key), action);
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_harness_s_own_names_change() {
        let mut names = NodeNames::new(["n0", "n1"].map(str::to_owned).into());
        let kept = r#"nodes/n1/log.txt, n12, n1-7, in1, {"src":"\" n1"}"#;
        assert_eq!(names.rename(kept), kept);
        assert_eq!(names.rename("n1 | n2: n2 -> n1."), "n0 | n1: n1 -> n0.");
        let anomaly = |node: &str| {
            json!({
                "nodes": [node], "message": format!("{node} exited: no route to n1"),
                "details": {"output": {"message": "no route to n1"}, "value": "n2"},
            })
        };
        assert_eq!(names.apply(&anomaly("n2")), anomaly("n1"));
    }
}
