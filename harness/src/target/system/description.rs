//! `target.toml`: all that is to be known of a system to put it on trial.
//!
//! A plan holds the whole of it, with the texts of the files that it names, so that a run can be
//! done again on another machine.

mod choice;
mod files;
mod value;

use super::SystemError;
use super::template;
use crate::span::Span;
use crate::target;
use choice::TargetOption;
pub(crate) use files::build_command;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::network::NODES_MAX;
use ordeal_workloads::WorkloadName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The file in the folder of a description.
pub(super) const FILE: &str = "target.toml";
/// A file that is larger, or no text, does not stand in plans: they name where it is.
const TEXT_BYTES_MAX: u64 = 256 << 10;
/// What every text may have in it, besides lists and options.
const PLACES: [&str; 11] = [
    "id", "ip", "port", "node", "data", "home", "dir", "cluster", "count", "seed", "flags",
];
/// What stands for one node in a list.
const PLACES_OF_LISTS: [&str; 4] = ["id", "ip", "port", "node"];

/// How a system is started, asked, and what is to be known of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Description {
    /// What it is called on a command line and in reports.
    pub(crate) name: String,
    /// What it is, in one line.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) summary: String,
    /// What to do where one of its programs is missing.
    pub(crate) install: Option<String>,
    /// The command whose first line is the version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) version: Vec<String>,
    /// What its client can do.
    pub(crate) workloads: Vec<WorkloadName>,
    /// Where clients reach a node.
    pub(crate) port: u16,
    /// How many nodes it needs to serve.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub(crate) nodes: u32,
    /// Whether another node takes over where the first one is gone.
    #[serde(default = "usually", skip_serializing_if = "is_usually")]
    pub(crate) failover: bool,
    /// What is a node.
    pub(crate) command: Vec<String>,
    /// The signal that asks it to end.
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) stop_signal: StopSignal,
    /// Further exit codes of a node that ended as it was told.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) stop_codes: Vec<i32>,
    /// Commands to be run before a node starts that has no data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) prepare: Vec<Vec<String>>,
    /// Files that it names, besides those that stand as `{dir}/NAME` in some text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) files: Vec<String>,
    /// Variables for all processes of a node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) env: BTreeMap<String, String>,
    /// Files to be written before a node starts, where they are missing.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) config: BTreeMap<String, String>,
    /// Programs that run beside the first, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) beside: BTreeMap<String, Sidecar>,
    /// Texts that stand once for every node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) lists: BTreeMap<String, NodeList>,
    /// What may be chosen for a run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) options: BTreeMap<String, TargetOption>,
    /// Flags that a run draws: one of each list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) vary: Vec<Vec<String>>,
    /// The program that asks the nodes.
    pub(crate) client: ClientProgram,
    /// Faults that make no sense for it, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) without: BTreeMap<FaultClass, String>,
    /// How long it may need for what.
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) times: TimeLimits,
    /// The texts of its files, by name: filled in when a description is read.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) texts: BTreeMap<String, String>,
    /// Where those of its files are that are no texts, by name; in a plan that has them beside it,
    /// from its folder on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) programs: BTreeMap<String, PathBuf>,
}

fn usually() -> bool {
    true
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks like this")]
fn is_usually(is: &bool) -> bool {
    *is
}

/// A program that runs beside a node's first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Sidecar {
    pub(crate) command: Vec<String>,
}

/// A text for every node, joined.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum NodeList {
    /// Joined by commas.
    Commas(String),
    /// Joined by a text of its own.
    Separated(SeparatedList),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeparatedList {
    pub(crate) each: String,
    pub(crate) join: String,
}

impl NodeList {
    pub(super) fn parts(&self) -> (&str, &str) {
        match self {
            NodeList::Commas(each) => (each, ","),
            NodeList::Separated(SeparatedList { each, join }) => (each, join),
        }
    }
}

/// The program that asks the nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClientProgram {
    pub(crate) command: Vec<String>,
    /// What it cannot do of what its workloads have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) without: Vec<UnsupportedOperation>,
    /// It says what a node thinks of itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) tells_leader: bool,
    /// It sets the cluster up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sets_up: bool,
    /// How many requests one program serves at once.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub(crate) at_once: u32,
    /// It stores texts as they are, where numbers would do: large values are tried, too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) texts: bool,
}

/// What a system may lack and be tried all the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum UnsupportedOperation {
    /// Compare-and-set: registers are only read and written.
    Cas,
}

fn one() -> u32 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks like this")]
fn is_one(count: &u32) -> bool {
    *count == 1
}

/// The signal that asks a node to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum StopSignal {
    #[default]
    Term,
    Int,
    Quit,
    Usr1,
    Usr2,
}

/// How long a system may need for what.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TimeLimits {
    /// From its start to the first acknowledged write.
    pub(crate) start: Option<Span>,
    /// From the restart of a node until it answers.
    pub(crate) serve: Option<Span>,
    /// For saying what a node thinks of itself.
    pub(crate) look: Option<Span>,
    /// Between two questions what a node thinks of itself.
    pub(crate) every: Option<Span>,
    /// To find a new leader.
    pub(crate) elect: Option<Span>,
    /// From the last heal until everybody tells the same.
    pub(crate) settle: Option<Span>,
}

fn is_usual<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Description {
    /// Reads the file, or that in the folder, with the files that it names.
    ///
    /// # Errors
    /// If it cannot be read, is no description, or names something that is not there.
    pub(crate) fn read(path: &Path) -> Result<Self, SystemError> {
        let file = if path.is_dir() {
            path.join(FILE)
        } else {
            path.to_owned()
        };
        let unreadable = |error| SystemError::unreadable(&file, &error);
        let text = fs::read_to_string(&file).map_err(unreadable)?;
        let folder = file.canonicalize().map_err(unreadable)?;
        let folder = folder.parent().expect("a file is in a folder").to_owned();
        let mut description = Description::unchecked(&text, &file)?;
        let checked = description.check();
        checked.map_err(|error| SystemError::wrong(file.display(), error))?;
        description.take_in(&folder)?;
        Ok(description)
    }

    /// How many nodes it needs to serve with these options.
    pub(crate) fn nodes_with(&self, options: &BTreeMap<String, String>) -> u32 {
        let needed = self.options.iter().map(|(name, choice)| {
            let value = options.get(name).map_or(choice.usual(), String::as_str);
            choice.nodes(value)
        });
        needed.fold(self.nodes, u32::max)
    }

    /// What it is, what can be asked of it, and what it needs.
    pub(crate) fn in_words(&self) -> String {
        let workloads: Vec<&str> = self.workloads.iter().map(|name| name.as_str()).collect();
        let workloads = workloads.join(", ");
        let install = self
            .install
            .as_ref()
            .map_or_else(String::new, |how| format!("; {how}"));
        format!("{} ({workloads}{install})", self.summary)
    }

    /// How long it may need for what: as it is said, else as usual.
    pub(crate) fn times(&self) -> target::Times {
        let (said, usual) = (self.times, target::Times::default());
        let or = |said: Option<Span>, usual| said.map_or(usual, |span| span.0);
        target::Times {
            start: or(said.start, usual.start),
            serve: or(said.serve, usual.serve),
            look: or(said.look, usual.look),
            every: or(said.every, usual.every).max(Duration::from_millis(1)),
            // Servers of the world wait for seconds before they vote, and may have to twice.
            elect: or(said.elect, Duration::from_secs(10)),
            settle: or(said.settle, usual.settle),
        }
    }

    /// Reads the text of a description.
    ///
    /// # Errors
    /// If it is none: with the line, the key, and what may stand there.
    pub(super) fn parse(text: &str) -> Result<Self, SystemError> {
        let description = Description::unchecked(text, Path::new(FILE))?;
        description.check()?;
        Ok(description)
    }

    /// Reads the text of that file, as far as TOML goes.
    fn unchecked(text: &str, file: &Path) -> Result<Self, SystemError> {
        let file = file.display();
        toml::from_str(text)
            .map_err(|why| SystemError(format!("{file} does not describe a target: {why}")))
    }

    /// The commands that a run cannot do without, by the key under which each stands.
    pub(super) fn commands(&self) -> Vec<(String, &[String])> {
        let mut all = vec![
            ("command".to_owned(), &*self.command),
            ("client.command".to_owned(), &*self.client.command),
        ];
        for words in &self.prepare {
            all.push(("prepare".to_owned(), words));
        }
        for (name, beside) in &self.beside {
            all.push((format!("beside.{name}"), &beside.command));
        }
        all
    }

    /// Every text that has places, by the key under which it stands.
    pub(super) fn texts_to_fill(&self) -> Vec<(String, &str)> {
        let mut commands = self.commands();
        commands.push(("version".to_owned(), &self.version));
        let mut all: Vec<(String, &str)> = Vec::new();
        for (key, words) in commands {
            all.extend(words.iter().map(|word| (key.clone(), word.as_str())));
        }
        for (name, text) in &self.env {
            all.push((format!("env.{name}"), text));
        }
        for (path, text) in &self.config {
            all.push((format!("config.{path}"), path));
            all.push((format!("config.{path}"), text));
        }
        all
    }

    /// Whether it can be started and asked, as far as its texts tell.
    ///
    /// # Errors
    /// The first thing that is wrong, with its key.
    pub(super) fn check(&self) -> Result<(), SystemError> {
        let wrong = |key: &str, why: &str| SystemError::wrong(key, why);
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        if self.name.is_empty() || !self.name.chars().all(is_plain) {
            let why = format!(
                "{:?} is no name: letters, digits, - _ and . only",
                self.name
            );
            return Err(wrong("name", &why));
        }
        if self.workloads.is_empty() {
            let known: Vec<&str> = WorkloadName::all().map(WorkloadName::as_str).collect();
            let known = known.join(", ");
            return Err(wrong("workloads", &format!("name at least one of {known}")));
        }
        if let Some(workload) = self.workloads.iter().find(|one| one.is_mix()) {
            let parts: Vec<&str> = workload.parts().map(WorkloadName::as_str).collect();
            let parts = parts.join(", ");
            let why = format!("{workload} is made of others: name {parts} in its place");
            return Err(wrong("workloads", &why));
        }
        for (key, command) in self.commands() {
            if command.first().is_none_or(String::is_empty) {
                return Err(wrong(&key, "is empty: name a program"));
            }
        }
        if self.port == 0 {
            return Err(wrong("port", "0 is no port that clients can reach"));
        }
        let most = u32::from(NODES_MAX);
        if !(1..=most).contains(&self.nodes) {
            return Err(wrong("nodes", &format!("must be from 1 to {most}")));
        }
        if !(1..=1024).contains(&self.client.at_once) {
            return Err(wrong("client.at_once", "must be from 1 to 1024"));
        }
        self.check_names()?;
        let own = self.lists.keys().chain(self.options.keys());
        let places: Vec<&str> = own.map(String::as_str).chain(PLACES).collect();
        for (key, text) in self.texts_to_fill() {
            template::check(text, &places).map_err(|why| wrong(&key, &why))?;
        }
        for (name, list) in &self.lists {
            let checked = template::check(list.parts().0, &PLACES_OF_LISTS);
            checked.map_err(|why| wrong(&format!("lists.{name}"), &why))?;
        }
        self.chosen(&BTreeMap::new()).map(drop)
    }

    /// Lists and options share their names with what every text may have in it.
    fn check_names(&self) -> Result<(), SystemError> {
        let lists = self.lists.keys().map(|name| ("lists", name));
        let options = self.options.keys().map(|name| ("options", name));
        let mut taken: BTreeSet<&str> = PLACES.into();
        for (kind, name) in lists.chain(options) {
            let why = match (template::is_name(name), taken.insert(name)) {
                (false, _) => "is no name: letters, digits and _ only",
                (_, false) => "is taken: another text is filled in for it",
                _ => continue,
            };
            return Err(SystemError::wrong(format!("{kind}.{name}"), why));
        }
        for (name, choice) in &self.options {
            choice
                .check()
                .map_err(|why| SystemError::wrong(format!("options.{name}"), why))?;
        }
        Ok(())
    }

    /// What was chosen, with the rest as it usually is.
    ///
    /// # Errors
    /// If there is no such option, it has no such value, or a file would lie elsewhere with it.
    pub(super) fn chosen(
        &self,
        options: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, SystemError> {
        let usual =
            |(name, choice): (&String, &TargetOption)| (name.clone(), choice.usual().to_owned());
        let mut all: BTreeMap<String, String> = self.options.iter().map(usual).collect();
        for (name, value) in options {
            let names = self.options.keys().map(String::as_str);
            crate::names::exact("option", name, names)?;
            self.options[name].take(name, value)?;
            all.insert(name.clone(), value.clone());
        }
        self.check_config(&all)?;
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: &str = "name = 'kv'\nworkloads = ['register']\nport = 80\n\
                         command = ['kv', '{id}']\n\
                         [client]\ncommand = ['python3', '{dir}/client.py']\n";

    fn refused(text: &str) -> String {
        Description::parse(text).unwrap_err().to_string()
    }

    #[test]
    fn a_small_one_is_enough_and_names_its_files() {
        let description = Description::parse(SMALL).unwrap();
        assert_eq!(description.named_files(), ["client.py".to_owned()].into());
        let choosing = "[options.mode]\nvalues = ['a', 'b']\n";
        let text = SMALL.replace("client.py", "{mode}.py") + choosing;
        let names = Description::parse(&text).unwrap().named_files();
        assert_eq!(names, ["a.py", "b.py"].map(str::to_owned).into());
        let text = text.replace("'b'", "'{mode}'");
        let names = Description::parse(&text).unwrap().named_files();
        assert_eq!(names, ["a.py", "{mode}.py"].map(str::to_owned).into());
        let braces = Description::parse(&SMALL.replace("client.py", "{{a}}.py")).unwrap();
        assert_eq!(braces.named_files(), ["{a}.py".to_owned()].into());
        let text = toml::to_string(&description).unwrap();
        assert_eq!(Description::parse(&text).unwrap(), description, "{text}");
    }

    #[test]
    fn what_is_wrong_is_told_with_its_key() {
        let port = SMALL.replace("port", "prot");
        assert!(
            refused(&port).contains("unknown field `prot`"),
            "{}",
            refused(&port)
        );
        let place = refused(&SMALL.replace("{id}", "{idd}"));
        assert!(place.starts_with("command: there is nothing called {idd} (did you mean {id}?)"));
        let empty = refused(&SMALL.replace("['kv', '{id}']", "[]"));
        assert_eq!(empty, "command: is empty: name a program");
        let beside = refused(&format!("{SMALL}[beside.proxy]\ncommand = []\n"));
        assert_eq!(beside, "beside.proxy: is empty: name a program");
        let taken = refused(&format!("{SMALL}[lists]\ndata = 'n{{id}}'\n"));
        assert_eq!(
            taken,
            "lists.data: is taken: another text is filled in for it"
        );
        let list = refused(&format!("{SMALL}[lists]\npeers = '{{data}}'\n"));
        assert!(
            list.starts_with("lists.peers: there is nothing called {data}"),
            "{list}"
        );
    }

    #[test]
    fn an_option_is_one_of_its_values() {
        let text = format!("{SMALL}[options.reads]\nvalues = ['new', 'old']\n");
        let description = Description::parse(&text).unwrap();
        let chosen = |name: &str, value: &str| {
            let options = [(name.to_owned(), value.to_owned())].into();
            let chosen = description.chosen(&options);
            chosen.map_or_else(|error| error.to_string(), |all| all["reads"].clone())
        };
        assert_eq!(
            description.chosen(&BTreeMap::new()).unwrap()["reads"],
            "new"
        );
        assert_eq!(chosen("reads", "old"), "old");
        assert!(chosen("reads", "odd").contains("did you mean old"));
        assert!(chosen("read", "old").contains("did you mean reads"));
    }
}
