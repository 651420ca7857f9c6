//! Compares the verdicts, plans and environments of two runs.

use super::{ListedRun, encode_path, title, wrap_page};
use crate::report::table::{TableRow, cells, table};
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
            section { (rows(both, &entries, Shown::All)) }
            section {
                h2 { "Differences between the plans" }
                (rows(both, &plans, Shown::Differing))
            }
            section {
                h2 { "Differences between the environments" }
                (rows(both, &facts, Shown::Differing))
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

/// The displayed values of one run, by the name of their row.
type ComparedValues = BTreeMap<String, String>;

/// The rows that a table includes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shown {
    All,
    Differing,
}

/// Renders one row per name, and highlights the rows whose values differ.
fn rows(runs: [&ListedRun; 2], entries: &[ComparedValues; 2], shown: Shown) -> Markup {
    let names: BTreeSet<&String> = entries.iter().flat_map(BTreeMap::keys).collect();
    let lines = names.into_iter().filter_map(|name| {
        let [one, other] = entries
            .each_ref()
            .map(|values| values.get(name).map(String::as_str));
        let class = if one == other { "" } else { "differs" };
        let row = cells![name, one.unwrap_or("–"), other.unwrap_or("–")];
        (shown == Shown::All || one != other).then_some(TableRow { class, ..row })
    });
    let lines = Vec::from_iter(lines);
    html! {
        @if shown == Shown::All { p { (title(runs[0])) " and " (title(runs[1])) } }
        @if lines.is_empty() { p { "None." } }
        @else { (table(&["", runs[0].name(), runs[1].name()], lines)) }
    }
}

/// Returns the result of each axis of `verdict`, and its counts of operations.
fn results(verdict: &Verdict) -> ComparedValues {
    let axes = verdict.all_axes().map(|(name, axis)| {
        (
            name.to_string(),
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

/// Adds `value` to `entries` under `name`. The parts of a table, or of an array of tables, get
/// entries of their own, such as `system.name` and `fault.01`.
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
                // A `[[fault]]` table is shown as its notation alone, without its id and times.
                let shown = item.get("fault").filter(|fault| fault.is_str());
                let key = below(&format!("{index:02}"));
                flatten(&key, shown.unwrap_or(item), entries);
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
