//! The built-in systems, compiled in from the directories in `harness/systems`.

use super::Description;

/// The names and contents of the files of a built-in system, `target.toml` first.
type Files = &'static [(&'static str, &'static str)];

/// Expands to a system's name and its [`Files`]. `built_in!("etcd": "client.py")` embeds
/// `target.toml` and `client.py` from `harness/systems/etcd`.
macro_rules! built_in {
    ($name:literal: $($file:literal),+) => {
        ($name, &[
            ("target.toml", include_str!(concat!("../../../systems/", $name, "/target.toml"))),
            $(($file, include_str!(concat!("../../../systems/", $name, "/", $file)))),+
        ])
    };
}

const ALL: [(&str, Files); 13] = [
    built_in!("etcd": "client.py"),
    built_in!("redis": "client.py", "prepare.sh", "start.sh"),
    built_in!(
        "nats": "client.py", "node.sh", "restarter.py", "sync-default.conf", "sync-always.conf"
    ),
    built_in!("postgres": "client.py", "prepare.sh", "run.sh"),
    built_in!("zookeeper": "client.py", "java.sh", "sync.sh"),
    built_in!("patroni": "client.py"),
    built_in!("galera": "client.py", "node.sh", "operator.sh"),
    built_in!("mongodb": "client.py", "mongod.sh"),
    built_in!("mongodb-sharded": "client.py", "mongod.sh"),
    built_in!("rabbitmq": "client.py", "node.sh"),
    built_in!("consul": "client.py"),
    built_in!("valkey": "client.py", "prepare.sh"),
    built_in!("valkey-cluster": "client.py"),
];

/// Returns the names of the built-in systems.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|(name, _)| *name)
}

/// Returns the description of the built-in system `name`, with its files embedded.
pub(crate) fn get(name: &str) -> Option<Description> {
    let files = files(name);
    let ((_, toml), others) = files.split_first()?;
    let mut description = Description::parse(toml).expect("built-in descriptions are valid");
    let owned = |&(name, text): &(&str, &str)| (name.to_owned(), text.to_owned());
    description.embedded_files = others.iter().map(owned).collect();
    Some(description)
}

/// Returns the names and contents of the files of the built-in system `name`, `target.toml` first.
pub(crate) fn files(name: &str) -> Vec<(&'static str, &'static str)> {
    let system = ALL.iter().find(|(known, _)| *known == name);
    system.map_or(Vec::new(), |(_, files)| files.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::system::Protocol;

    #[test]
    fn built_in_systems_are_complete() {
        for name in names() {
            let description = get(name).unwrap();
            assert_eq!(description.name, name);
            assert_eq!(description.client.protocol(), Protocol::V2, "{name}");
            assert!(
                !description.summary.is_empty() && description.install.is_some(),
                "{name}"
            );
            for file in super::super::description::referenced_files(&description) {
                let is_embedded = description.embedded_files.contains_key(&file);
                assert!(is_embedded, "{name} lacks {file}");
            }
        }
    }
}
