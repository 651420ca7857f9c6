//! The names under which messages and reports show the nodes.
//!
//! A run and its files always have the nodes `n1`, `n2` and so on. If the nodes know each other by
//! other names, text is translated just before it is shown. A node's own output is unchanged.

use ordeal_nemesis::Node;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The keys whose values name nodes in a verdict and in the evidence.
const NAMING_KEYS: [&str; 5] = ["node", "nodes", "message", "summary", "text"];
/// The keys whose values come from a node.
const QUOTING_KEYS: [&str; 3] = ["output", "error", "value"];

/// The names of all nodes. The default keeps the stored ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeNames {
    names: Vec<String>,
    /// The output of nodes that text may quote, longest first.
    quoted: Vec<String>,
}

impl NodeNames {
    /// Gives `names` to n1, n2 and so on.
    pub(crate) fn new(mut names: Vec<String>) -> Self {
        if (1..)
            .zip(&names)
            .all(|(number, it)| Node(number).to_string() == *it)
        {
            names.clear();
        }
        let quoted = Vec::new();
        NodeNames { names, quoted }
    }

    pub(crate) fn of(&self, node: Node) -> String {
        self.rename(&node.to_string())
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

    /// Marks `output` as the words of a node, in which nothing is renamed.
    pub(crate) fn quote(&mut self, output: &str) {
        let is_name = output.parse::<Node>().is_ok();
        if !is_name && self.rename(output) != output {
            let index = self.quoted.partition_point(|it| it.len() > output.len());
            self.quoted.insert(index, output.to_owned());
        }
    }

    /// Translates the names in `text`, except in paths, JSON strings and the output of nodes.
    pub(crate) fn rename(&self, text: &str) -> String {
        if self.names.is_empty() {
            return text.to_owned();
        }
        let is_in_word = |c: char| c.is_alphanumeric() || "/_-".contains(c);
        let (mut out, mut rest) = (String::new(), text);
        while let Some(first) = rest.chars().next() {
            let quoted = self.quoted.iter().find(|it| rest.starts_with(*it));
            let length = match quoted {
                Some(quoted) => quoted.len(),
                None if first == '"' => string_length(rest).unwrap_or(1),
                None if is_in_word(first) => rest.find(|c| !is_in_word(c)).unwrap_or(rest.len()),
                None => first.len_utf8(),
            };
            let (word, after) = rest.split_at(length);
            let node = word.starts_with('n').then(|| word.parse().ok()).flatten();
            let name = node.and_then(|Node(number)| self.names.get(usize::from(number) - 1));
            out += name.map_or(word, String::as_str);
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
        visit(&mut json, (&QUOTING_KEYS, &[]), false, &mut |it| {
            self.quote(it);
        });
        let keys = (&NAMING_KEYS[..], &QUOTING_KEYS[..]);
        visit(&mut json, keys, false, &mut |it| *it = self.rename(it));
        serde_json::from_value(json).unwrap_or_else(|_| stored.clone())
    }
}

/// Returns the length of the JSON string at the start of `text`, if there is one.
fn string_length(text: &str) -> Option<usize> {
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    strings.next()?.ok().map(|_| strings.byte_offset())
}

/// Calls `action` for each string in `json` that is below a `selected` key and no `skipped` one.
fn visit(
    json: &mut Value,
    keys @ (selected, skipped): (&[&str], &[&str]),
    is_selected: bool,
    action: &mut dyn FnMut(&mut String),
) {
    match json {
        Value::String(text) if is_selected => action(text),
        Value::Array(items) => items
            .iter_mut()
            .for_each(|it| visit(it, keys, is_selected, action)),
        Value::Object(fields) => {
            for (key, value) in fields.iter_mut().filter(|it| !skipped.contains(&&**it.0)) {
                visit(
                    value,
                    keys,
                    is_selected || selected.contains(&&**key),
                    action,
                );
            }
        }
        _ => {}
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
