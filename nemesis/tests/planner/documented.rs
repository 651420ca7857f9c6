//! The README's table of nemeses has a row for each, in its words.

use std::{collections::BTreeMap, fs, path::Path};

use ordeal_nemesis::planner::Nemesis;

const BEGIN: &str = "<!-- nemeses: written by examples/nemeses.rs, see its head -->\n";
const END: &str = "<!-- end of nemeses -->\n";

/// What was measured stands in the last two columns, which only the example fills.
#[test]
fn the_readme_lists_every_nemesis_in_its_words() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md");
    let readme = fs::read_to_string(&path).unwrap();
    let (before, rest) = readme.split_once(BEGIN).unwrap();
    let (table, after) = rest.split_once(END).unwrap();
    let mut lines = table.lines();
    let head: Vec<&str> = lines.by_ref().take(2).collect();
    let measured: BTreeMap<&str, &str> = lines
        .map(|line| {
            let columns: Vec<&str> = line.splitn(4, " | ").collect();
            let measured = line.rmatch_indices(" | ").nth(1).map(|(at, _)| &line[at..]);
            (columns[0], measured.unwrap())
        })
        .collect();
    let rows = Nemesis::ALL.map(|nemesis| {
        let name = format!("| `{nemesis}`");
        let measured = measured.get(name.as_str()).unwrap_or(&" | | |");
        format!("{name} | {}{measured}\n", nemesis.description())
    });
    let expected = format!("{}\n{}", head.join("\n"), rows.concat());
    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        fs::write(&path, format!("{before}{BEGIN}{expected}{END}{after}")).unwrap();
    } else {
        let hint = "INSTA_UPDATE=always cargo test -p ordeal-nemesis --test planner documented";
        assert!(table == expected, "not as the list has it: {hint}");
    }
}
