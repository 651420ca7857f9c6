//! Two runs side by side: what differs in their plans, and what each came to.

use super::{ListedRun, encoded, paged, title};
use crate::report::table::{TableRow, table};
use crate::verdict::Verdict;
use maud::{Markup, html};
use std::collections::{BTreeMap, BTreeSet};
use toml::Value;

/// The page.
pub(crate) fn comparison(one: &ListedRun, other: &ListedRun) -> String {
    let both = [one, other];
    let told = both.map(|run| run.verdict.as_ref().map(answers).unwrap_or_default());
    let facts = both.map(|run| run.facts.iter().cloned().collect());
    let plans = both.map(|run| settings(&run.plan));
    let body = html! {
        header {
            p.run { a href="/" { strong { "ordeal" } " · all runs" } }
            h1 { span.sentence { "Two runs side by side" } }
        }
        main {
            section { (rows(both, &told, false)) }
            section {
                h2 { "What differs in their plans" }
                (rows(both, &plans, true))
            }
            section {
                h2 { "What differs in versions and machines" }
                (rows(both, &facts, true))
            }
            section.reports {
                @for run in both {
                    @if run.has_report {
                        @let page = format!("/results/{}/report.html", encoded(&run.id));
                        iframe title=(run.name()) src=(page) {}
                    }
                }
            }
        }
    };
    paged("Two runs", &body)
}

type ComparedValues = BTreeMap<String, String>;

/// One row a name, those that differ marked; or only those.
fn rows(runs: [&ListedRun; 2], told: &[ComparedValues; 2], only_differing: bool) -> Markup {
    let names: BTreeSet<&String> = told.iter().flat_map(BTreeMap::keys).collect();
    let values = names
        .into_iter()
        .map(|name| (name, told.each_ref().map(|told| told.get(name))));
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
        @if shown.is_empty() { p { "Nothing." } }
        @else { (table(&["", runs[0].name(), runs[1].name()], lines)) }
    }
}

fn answers(verdict: &Verdict) -> ComparedValues {
    let answers = verdict.answers();
    let answers = answers.map(|(axis, answer)| {
        let words = format!("{}: {}", answer.validity, answer.summary);
        (axis.to_owned(), words)
    });
    let counts = verdict.operations;
    let operations = format!(
        "{} ok, {} fail, {} info; {} ok under faults",
        counts.ok, counts.fail, counts.info, counts.ok_during_faults
    );
    answers
        .chain([("operations".to_owned(), operations)])
        .collect()
}

/// A plan, key by key; of tables that repeat, one a line.
fn settings(plan: &str) -> ComparedValues {
    let mut told = ComparedValues::new();
    if let Ok(table) = plan.parse::<toml::Table>() {
        flatten("", &Value::Table(table), &mut told);
    }
    told
}

fn flatten(name: &str, value: &Value, told: &mut ComparedValues) {
    let below = |key: &str| match name {
        "" => key.to_owned(),
        name => format!("{name}.{key}"),
    };
    match value {
        Value::Table(table) => {
            for (key, value) in table {
                flatten(&below(key), value, told);
            }
        }
        Value::Array(items) if items.iter().any(Value::is_table) => {
            for (place, item) in (1..).zip(items) {
                let fault = item.get("fault").and_then(Value::as_str);
                match fault {
                    Some(fault) => {
                        told.insert(below(&format!("{place:02}")), fault.to_owned());
                    }
                    None => flatten(&below(&format!("{place:02}")), item, told),
                }
            }
        }
        Value::String(text) => drop(told.insert(name.to_owned(), text.clone())),
        value => drop(told.insert(name.to_owned(), value.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_told_key_by_key_and_its_faults_one_by_one() {
        let plan = "seed = 7\n[options]\nreads = 'local'\n[[fault]]\nid = 1\nfault = 'kill n1'\n";
        let told = settings(plan);
        let told: Vec<String> = told
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        assert_eq!(told, ["fault.01=kill n1", "options.reads=local", "seed=7"]);
    }
}
