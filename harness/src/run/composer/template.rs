//! Finds the Antithesis test commands of one template, and decides which of them starts next.
//!
//! A template is a directory of executables in a container, and the prefix of a file's name gives
//! its kind. *Drivers* generate the load. Parallel drivers may run together, a serial driver runs
//! without other drivers, and a singleton driver runs once, as the only driver of the run. An
//! `anytime_` command may run alongside any driver.

use crate::finding::facts::CommandKind as Kind;
use crate::target::image::{Running, TEST_COMMANDS};
use ordeal_nemesis::Node;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom as _;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

const PREFIXES: [(&str, Kind); 7] = [
    ("first_", Kind::First),
    ("parallel_driver_", Kind::Parallel),
    ("serial_driver_", Kind::Serial),
    ("singleton_driver_", Kind::Singleton),
    ("anytime_", Kind::Anytime),
    ("eventually_", Kind::Eventually),
    ("finally_", Kind::Finally),
];

/// An executable in one node's container.
#[derive(Clone, Debug)]
pub(super) struct TestCommand {
    /// The names of the template and of the file, separated by a slash.
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) node: Node,
    /// The node's directory.
    pub(super) home: PathBuf,
}

impl TestCommand {
    pub(super) fn path(&self) -> String {
        format!("{TEST_COMMANDS}/{}", self.name)
    }
}

/// The commands that one run uses.
pub(in crate::run) struct Template {
    commands: Vec<TestCommand>,
    /// The drivers that may still start: one singleton, or all of the others.
    drivers: Vec<TestCommand>,
    /// The driver that starts next, once it may run together with the running commands.
    waiting: Option<TestCommand>,
    rng: ChaCha8Rng,
}

impl Template {
    /// Finds the template `wanted`, or else a random one, in the running containers of `nodes`.
    /// Also returns the files that are not commands although they are not named `helper_`.
    ///
    /// # Errors
    /// If there is no such template with a command that can run under faults.
    pub(in crate::run) fn find(
        nodes: &[(Node, PathBuf)],
        wanted: Option<&str>,
        mut rng: ChaCha8Rng,
    ) -> Result<(Self, BTreeSet<String>), String> {
        let mut templates = BTreeMap::<_, Vec<_>>::new();
        let mut unknown = BTreeSet::new();
        for (node, home) in nodes {
            for found in Running::of(home).map_or(Vec::new(), files) {
                let TemplateFile {
                    template,
                    name: file,
                    is_executable,
                } = found;
                let name = format!("{template}/{file}");
                match PREFIXES.iter().find(|(prefix, _)| file.starts_with(prefix)) {
                    Some(&(_, kind)) if is_executable => {
                        let command = TestCommand {
                            name,
                            kind,
                            node: *node,
                            home: home.clone(),
                        };
                        templates.entry(template).or_default().push(command);
                    }
                    _ if file.starts_with("helper_") => {}
                    _ => {
                        unknown.insert(name);
                    }
                }
            }
        }

        // A template is useless if none of its commands runs while faults are injected.
        templates.retain(|_, commands| {
            commands
                .iter()
                .any(|command| command.kind.runs_under_faults())
        });

        let names = Vec::from_iter(templates.keys().cloned());
        let name = wanted.or(names.choose(&mut rng).map(String::as_str));
        match name.and_then(|name| templates.remove(name)) {
            Some(commands) => Ok((Template::new(commands, rng), unknown)),
            None if names.is_empty() => Err(format!(
                "test_commands: no container has an executable driver or `anytime_` command in a \
                 subdirectory of {TEST_COMMANDS}; add one, or use a [client]"
            )),
            None => Err(format!(
                "test_template: {:?} has no driver; expected one of: {}",
                name.unwrap_or_default(),
                names.join(", ")
            )),
        }
    }

    fn new(commands: Vec<TestCommand>, mut rng: ChaCha8Rng) -> Self {
        let of_kinds = |kinds: &[Kind]| {
            Vec::from_iter(
                commands
                    .iter()
                    .filter(|command| kinds.contains(&command.kind))
                    .cloned(),
            )
        };

        // The drivers are either one singleton, or all parallel and serial commands.
        let singletons = of_kinds(&[Kind::Singleton])
            .into_iter()
            .map(|command| vec![command]);
        let mut alternatives = Vec::from_iter(singletons);
        let others = of_kinds(&[Kind::Parallel, Kind::Serial]);
        if !others.is_empty() {
            alternatives.push(others);
        }
        Template {
            drivers: alternatives.choose(&mut rng).cloned().unwrap_or_default(),
            waiting: None,
            commands,
            rng,
        }
    }

    pub(super) fn commands(&self) -> &[TestCommand] {
        &self.commands
    }

    /// Returns a random command of one of the `kinds`.
    pub(super) fn choose(&mut self, kinds: &[Kind]) -> Option<TestCommand> {
        let candidates = Vec::from_iter(
            self.commands
                .iter()
                .filter(|command| kinds.contains(&command.kind)),
        );
        candidates
            .choose(&mut self.rng)
            .map(|command| (*command).clone())
    }

    /// Returns a command that may start while commands of the kinds `running` run, and whose
    /// container `is_up`. At most `parallel` drivers and one `anytime_` command run at a time.
    pub(super) fn next(
        &mut self,
        running: &[Kind],
        parallel: usize,
        is_up: &dyn Fn(&TestCommand) -> bool,
    ) -> Option<TestCommand> {
        let running_drivers = Vec::from_iter(running.iter().filter(|kind| **kind != Kind::Anytime));

        // The selected driver keeps its turn, so that parallel drivers cannot starve a serial one.
        let waiting = self.waiting.take().filter(is_up);
        self.waiting = waiting.or_else(|| self.drivers.choose(&mut self.rng).cloned());
        let can_start = |driver: &TestCommand| {
            let is_parallel = |kind: &Kind| *kind == Kind::Parallel;
            let can_join =
                is_parallel(&driver.kind) && running_drivers.iter().copied().all(is_parallel);
            let has_room = running_drivers.len() < parallel;
            is_up(driver) && (running_drivers.is_empty() || (can_join && has_room))
        };

        let driver = self.waiting.clone().filter(can_start);
        let anytime = self.choose(&[Kind::Anytime]).filter(is_up);

        // Choose at random between that driver and an `anytime_` command, as far as each may start.
        let mut candidates = Vec::from_iter(driver);
        if !running.contains(&Kind::Anytime) {
            candidates.extend(anytime);
        }
        let next = candidates.choose(&mut self.rng)?.clone();

        // A driver that starts gives up its turn, and no driver follows a singleton.
        match next.kind {
            Kind::Anytime => {}
            Kind::Singleton => {
                self.drivers.clear();
                self.waiting = None;
            }
            _ => self.waiting = None,
        }
        Some(next)
    }
}

/// A file in the directory of a template.
struct TemplateFile {
    template: String,
    name: String,
    is_executable: bool,
}

/// Returns the files of all templates in `container`.
fn files(container: Running) -> Vec<TemplateFile> {
    let names = |path: &Path| {
        let entries = container.path(path).and_then(|path| path.read_dir());
        let entries = entries.into_iter().flatten().flatten();
        BTreeSet::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()))
    };

    let mut found = Vec::new();
    for template in names(TEST_COMMANDS.as_ref()) {
        let directory = Path::new(TEST_COMMANDS).join(&template);
        for name in names(&directory) {
            match container
                .path(&directory.join(&name))
                .and_then(|path| path.metadata())
            {
                Ok(metadata) if metadata.is_dir() => {}
                metadata => {
                    let mode = metadata.map_or(0, |metadata| metadata.permissions().mode());
                    found.push(TemplateFile {
                        template: template.clone(),
                        name,
                        is_executable: mode & 0o111 != 0,
                    });
                }
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::Kind::{Anytime, Parallel, Serial, Singleton};
    use super::*;
    use rand::{RngExt as _, SeedableRng as _};

    #[test]
    fn only_compatible_commands_overlap() {
        let command = |(_, kind)| TestCommand {
            name: String::new(),
            kind,
            node: Node(1),
            home: PathBuf::new(),
        };
        let mut has_singleton = BTreeSet::new();
        for seed in 0..20 {
            let rng = || ChaCha8Rng::seed_from_u64(seed);
            let mut template = Template::new(PREFIXES.map(command).into(), rng());
            let mut running = Vec::new();
            let mut started = Vec::new();
            let mut rng = rng();
            let count = |kinds: &[Kind], kind| kinds.iter().filter(|other| **other == kind).count();
            for _ in 0..300 {
                running.retain(|_| rng.random_bool(0.8));
                let next = template
                    .next(&running, 2, &|_| true)
                    .map(|command| command.kind);
                running.extend(next);
                started.extend(next);
                let alone = count(&running, Serial) + count(&running, Singleton);
                assert!(2 * alone + count(&running, Parallel) <= 2, "{running:?}");
                assert!(count(&running, Anytime) <= 1, "{running:?}");
            }
            assert!(
                started.iter().all(|kind| kind.runs_under_faults()) && started.contains(&Anytime)
            );
            let counts = [Singleton, Serial, Parallel].map(|kind| count(&started, kind));
            assert!(
                matches!(counts, [1, 0, 0] | [0, (1..), (1..)]),
                "{counts:?}"
            );
            has_singleton.insert(counts[0]);
        }
        assert_eq!(has_singleton.len(), 2);
    }
}
