//! Systems that are described already: a folder each in `harness/systems`.

use super::Description;
use std::collections::BTreeMap;

/// A description, and the texts of its files by name.
struct ReadyMade {
    name: &'static str,
    toml: &'static str,
    files: &'static [(&'static str, &'static str)],
}

macro_rules! ready_made {
    ($name:literal: $($file:literal),+) => {
        ReadyMade {
            name: $name,
            toml: include_str!(concat!("../../../systems/", $name, "/target.toml")),
            files: &[$((
                $file,
                include_str!(concat!("../../../systems/", $name, "/", $file)),
            )),+],
        }
    };
}

const ALL: [ReadyMade; 5] = [
    ready_made!("etcd": "client.py"),
    ready_made!("redis": "client.py", "prepare.sh"),
    ready_made!("nats": "client.py", "sync-default.conf", "sync-always.conf"),
    ready_made!("postgres": "client.py", "prepare.sh", "run.sh"),
    ready_made!("zookeeper": "client.py", "sync.sh"),
];

/// What they are called.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|system| system.name)
}

/// The system of that name, if there is one.
pub(crate) fn get(name: &str) -> Option<Description> {
    let system = ALL.iter().find(|system| system.name == name)?;
    let mut description = Description::parse(system.toml).expect("a test reads each of them");
    let files = system.files.iter();
    let texts: BTreeMap<String, String> = files
        .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
        .collect();
    description.texts = texts;
    Some(description)
}

/// The files of that system as they are to be written, its description first.
pub(crate) fn files(name: &str) -> Vec<(&'static str, &'static str)> {
    let system = ALL.iter().find(|system| system.name == name);
    system.map_or(Vec::new(), |system| {
        [&[(super::description::FILE, system.toml)], system.files].concat()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Draft;
    use crate::target::Targets;
    use ordeal_workloads::WorkloadName;
    use std::collections::BTreeSet;

    #[test]
    fn each_has_its_name_and_all_files_that_it_names() {
        for name in names() {
            let description = get(name).unwrap();
            assert_eq!(description.name, name);
            assert!(
                !description.summary.is_empty() && description.install.is_some(),
                "{name}"
            );
            let known: Vec<&String> = description.texts.keys().collect();
            for file in description.named_files() {
                assert!(
                    known.contains(&&file),
                    "{name} names {file}, which is not in the binary"
                );
            }
        }
    }
    #[test]
    fn the_manual_has_the_workloads_of_each() {
        let manual = include_str!("../../../../docs/systems.md");
        let table = manual
            .lines()
            .skip_while(|line| !line.starts_with("| [workload]"));
        let rows = table.take_while(|line| line.starts_with('|'));
        let rows: Vec<Vec<&str>> = rows
            .map(|row| row.split('|').map(str::trim).collect())
            .collect();
        for name in names() {
            let column = rows[0].iter().position(|cell| *cell == format!("`{name}`"));
            let column = column.expect("each has a column");
            let told = rows.iter().filter(|row| row[column] == "yes");
            let told = told.flat_map(|row| row[1].split(", "));
            let told: BTreeSet<String> = told.map(|word| word.replace('`', "")).collect();
            let served = get(name).unwrap().workloads;
            let mixed = WorkloadName::MIXED;
            let mixed = mixed.is_served(&served).then_some(mixed);
            let served = served.into_iter().chain(mixed);
            let served: BTreeSet<String> = served.map(|one| one.to_string()).collect();
            assert_eq!(told, served, "{name}");

            let draft = Draft {
                target: Some(name.to_owned()),
                ..Draft::default()
            };
            let usual = draft.validate(&Targets::default(), || 1).unwrap().workload;
            let said = format!("of `{name}`, `{usual}`");
            assert_eq!(
                manual.contains(&said),
                usual != WorkloadName::MIXED,
                "{said}"
            );
        }
    }
}
