//! Compares the verdicts, plans and environments of two runs.

use super::{ListedRun, encode_path, title, wrap_page};
use crate::report::table::{TableRow, table};
use crate::verdict::Verdict;
use maud::{Markup, html};
use std::collections::{BTreeMap, BTreeSet};
use toml::Value;

/// Renders the comparison page.
pub(crate) fn comparison(one: &ListedRun, other: &ListedRun) -> String {
    let both = [one, other];
    let entries = both.map(|run| run.verdict.as_ref().map(results).unwrap_or_default());
    let facts = both.map(|run| run.facts.iter().cloned().collect());
    let plans = both.map(|run| settings(&run.plan));
    let body = html! {
        header {
            p.run { a href="/" { strong { "ordeal" } " · all runs" } }
            h1 { span.sentence { "Comparison of two runs" } }
        }
        main {
            section { (rows(both, &entries, false)) }
            section {
                h2 { "Differences between the plans" }
                (rows(both, &plans, true))
            }
            section {
                h2 { "Differences between the environments" }
                (rows(both, &facts, true))
            }
            section.reports {
                @for run in both {
                    @if run.has_report {
                        @let page = format!("/results/{}/report.html", encode_path(&run.id));
                        iframe title=(run.name()) src=(page) {}
                    }
                }
            }
        }
    };
    wrap_page("Comparison", &body)
}

type ComparedValues = BTreeMap<String, String>;

/// Renders one row per name and highlights rows whose values differ. If `only_differing` is set,
/// the other rows are omitted.
fn rows(runs: [&ListedRun; 2], entries: &[ComparedValues; 2], only_differing: bool) -> Markup {
    let names: BTreeSet<&String> = entries.iter().flat_map(BTreeMap::keys).collect();
    let values = names
        .into_iter()
        .map(|name| (name, entries.each_ref().map(|entries| entries.get(name))));
    let shown = values.filter(|(_, [one, other])| !only_differing || one != other);
    let shown: Vec<_> = shown.collect();
    let lines = shown.iter().map(|(name, values)| TableRow {
        class: if values[0] == values[1] {
            ""
        } else {
            "differs"
        },
        cells: vec![
            html! { (name) },
            html! { (values[0].map_or("–", String::as_str)) },
            html! { (values[1].map_or("–", String::as_str)) },
        ],
    });
    html! {
        @if !only_differing { p { (title(runs[0])) " and " (title(runs[1])) } }
        @if shown.is_empty() { p { "None." } }
        @else { (table(&["", runs[0].name(), runs[1].name()], lines)) }
    }
}

fn results(verdict: &Verdict) -> ComparedValues {
    let axes = verdict.all_axes().map(|(name, axis)| {
        (
            name.to_owned(),
            format!("{}: {}", axis.validity, axis.summary),
        )
    });
    let counts = verdict.operations;
    let operations = format!(
        "{} ok, {} failed, {} indeterminate; {} ok under faults",
        counts.ok, counts.fail, counts.info, counts.ok_during_faults
    );
    axes.chain([("operations".to_owned(), operations)])
        .collect()
}

/// Flattens `plan` to dotted keys. Each scheduled fault becomes a single entry.
fn settings(plan: &str) -> ComparedValues {
    let mut entries = ComparedValues::new();
    if let Ok(table) = plan.parse::<toml::Table>() {
        flatten("", &Value::Table(table), &mut entries);
    }
    entries
}

fn flatten(name: &str, value: &Value, entries: &mut ComparedValues) {
    let below = |key: &str| match name {
        "" => key.to_owned(),
        name => format!("{name}.{key}"),
    };
    match value {
        Value::Table(table) => {
            for (key, value) in table {
                flatten(&below(key), value, entries);
            }
        }
        Value::Array(items) if items.iter().any(Value::is_table) => {
            for (index, item) in (1..).zip(items) {
                let fault = item.get("fault").and_then(Value::as_str);
                match fault {
                    Some(fault) => {
                        entries.insert(below(&format!("{index:02}")), fault.to_owned());
                    }
                    None => flatten(&below(&format!("{index:02}")), item, entries),
                }
            }
        }
        Value::String(text) => drop(entries.insert(name.to_owned(), text.clone())),
        value => drop(entries.insert(name.to_owned(), value.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_flattens_to_keys_and_faults() {
        let plan = "seed = 7\n[options]\nreads = 'local'\n[[fault]]\nid = 1\nfault = 'kill n1'\n";
        let expected =
            serde_json::json!({ "fault.01": "kill n1", "options.reads": "local", "seed": "7" });
        assert_eq!(serde_json::json!(settings(plan)), expected);
    }
}
