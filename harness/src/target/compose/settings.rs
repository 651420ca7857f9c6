//! The command line, environment and configuration files of a service, as named settings.
//!
//! Other modules compare these settings to guess which services are replicas, jobs or clients.
//! They look for common words, such as `join` or `metrics`, and know no specific product. A
//! vocabulary, such as [`ROLES`], is a list of such words, separated by spaces.

use std::collections::{BTreeMap, BTreeSet};

/// Words that name the role of a node.
pub(super) const ROLES: &str = "master primary coordinator controller broker worker replica \
    replicaof slave slaveof secondary standby arbiter witness sentinel observer learner voter \
    proxy router gateway server store storage meta";
/// Words for how a node finds its peers. The first node often differs from the others in these.
pub(super) const JOINING: &str = "join bootstrap seed seeds init initial initialize create \
    creator new existing founder first peer peers discovery routes";
/// Programs that run the program that follows them.
const WRAPPERS: &str = "sh bash ash dash env exec python node java ruby perl php dotnet";
/// Commands of a shell script that run no program of the service.
const SHELL: &str = "sleep tail wait echo set cd export done fi esac";
/// The limits on the settings and commands of a service, which bound the time to compare all pairs.
const VALUES_MAX: usize = 2000;
const COMMANDS_MAX: usize = 200;

/// The settings of a service.
#[derive(Default)]
pub(super) struct Settings {
    /// The program and the subcommands of each command of a script, or of the only command.
    pub(super) programs: Vec<Vec<String>>,
    /// The words of the last command.
    pub(super) last_command: Vec<String>,
    /// The flags, variables and lines of configuration files, by name.
    pub(super) values: BTreeMap<String, String>,
}

/// A word of a setting that may be a network address.
pub(super) struct Address<'a> {
    pub(super) scheme: &'a str,
    pub(super) host: &'a str,
    pub(super) port: Option<u16>,
}

impl Settings {
    /// Reads the `arguments` of a service, in which shell scripts may occur, and its `env`.
    pub(super) fn new<'a>(
        arguments: impl Iterator<Item = &'a String>,
        env: &BTreeMap<String, String>,
    ) -> Self {
        let mut settings = Settings::default();
        settings.add_script(&Vec::from_iter(arguments.map(String::as_str)).join(" "));
        for (name, value) in env {
            settings.add(name, value);
        }
        settings
    }

    /// Adds the commands of a shell script.
    pub(super) fn add_script(&mut self, script: &str) {
        for command in commands(script) {
            let words = command.split_whitespace();
            let words = Vec::from_iter(words.map(|word| word.trim_matches(['"', '\'', ';'])));
            self.add_command(&words);
        }
    }

    /// Splits one command into its program and its settings. For example, `exec /bin/db start
    /// --port 80 --id=1` has the program `db start`, and the settings `port` and `id`.
    fn add_command(&mut self, command: &[&str]) {
        let mut program = Vec::new();
        // The last flag without `=`, whose value is in the words that follow it.
        let mut open_flag = None;
        let mut is_wrapped = false;
        self.last_command.clear();

        for &word in command {
            let file = word.rsplit('/').next().unwrap_or(word);
            let is_first = self.last_command.is_empty();
            let file_words = Vec::from_iter(words(file));
            let is_wrapper = matches!(&file_words[..], [only] if is_among(only, WRAPPERS));
            // Skip a leading interpreter and its flags, such as `sh -c`.
            if is_first && (is_wrapper || is_wrapped && word.starts_with('-')) {
                is_wrapped = true;
                continue;
            }

            self.last_command.push(word.to_owned());
            if word.starts_with('-') || word.contains('=') && open_flag.is_none() {
                // The word is a flag, or a `NAME=VALUE` that is not the value of a flag.
                let (name, value) = word.split_once('=').unwrap_or((word, ""));
                open_flag = (name == word).then(|| name.trim_start_matches('-'));
                self.add(name.trim_start_matches('-'), value);
            } else if let Some(name) = open_flag {
                self.add(name, word);
            } else if is_first && !word.contains(':') {
                // The word is the program. Digits are dropped, so that `db1.sh` equals `db2.sh`.
                program.push(file.replace(|c: char| c.is_ascii_digit(), ""));
            } else if word.chars().all(|c| c.is_alphabetic() || "-_".contains(c)) {
                // A plain word is a subcommand.
                program.push(word.to_owned());
            } else if program != ["sleep"] {
                // Other arguments form one setting. The duration of a `sleep` is irrelevant.
                self.add("arguments", word);
            }
        }
        self.programs.push(program);
    }

    /// Returns the last of the `programs` that is not one of the shell's, or else the last.
    pub(super) fn main_program(&self) -> &[String] {
        let is_own =
            |program: &&Vec<String>| !program.first().is_some_and(|name| is_among(name, SHELL));
        let main = self.programs.iter().rfind(is_own);
        main.or(self.programs.last()).map_or(&[], |program| program)
    }

    /// Adds the lines of a configuration file, in any common format. The first word of a line is
    /// the name of a setting, and the rest is its value.
    pub(super) fn add_file(&mut self, text: &str) {
        let is_part = |c: char| c.is_alphanumeric() || "-_.".contains(c);
        // The indentation and the name of each section that encloses the line.
        let mut sections: Vec<(usize, &str)> = Vec::new();
        for line in text.lines() {
            let indent = line.len() - line.trim_start().len();
            let line = line.trim();
            if !line.is_empty() && !line.starts_with(['#', ';', '/']) {
                let line = line.trim_start_matches(|c: char| !c.is_alphabetic());
                let (name, value) = line.split_once(|c| !is_part(c)).unwrap_or((line, ""));
                // Remove the closing tag of XML, and the punctuation of other formats.
                let value = value.split("</").next().unwrap_or(value);
                let value = value.trim_matches(|c| " \t=:\"',;".contains(c));
                sections.retain(|&(outer_indent, _)| outer_indent < indent);
                // The `port` of a section need not be the service's own.
                match sections.last() {
                    Some((_, section)) if name == "port" => {
                        self.add(&format!("{section}.port"), value);
                    }
                    _ => self.add(name, value),
                }
                if !name.is_empty() {
                    sections.push((indent, name));
                }
            }
        }
    }

    /// Appends `value` to the setting `name`. The values of a repeated setting are joined by
    /// spaces.
    fn add(&mut self, name: &str, value: &str) {
        if self.values.len() >= VALUES_MAX {
            return;
        }
        let known = self.values.entry(name.to_owned()).or_default();
        if !known.is_empty() {
            known.push(' ');
        }
        known.push_str(value);
    }

    /// Returns true if both services run the same program and subcommand. A script may also run
    /// others.
    pub(super) fn runs_same_program(&self, other: &Settings) -> bool {
        let without_joining = |program: &[String]| {
            let kept = program.iter().filter(|word| !is_among(word, JOINING));
            Vec::from_iter(kept.cloned())
        };
        let is_run_by = |own: &Settings, other: &Settings| {
            let main = without_joining(own.main_program());
            let mut programs = other.programs.iter();
            programs.any(|program| without_joining(program) == main)
                || main.is_empty() && other.programs.is_empty()
        };
        is_run_by(self, other) || is_run_by(other, self)
    }
}

/// Splits a shell script into its commands.
pub(super) fn commands(script: &str) -> Vec<String> {
    // A line that starts with a flag continues a command. A ` -- ` starts another command, as in
    // `wait-for db -- server`.
    let script = script.replace("\\\n", " ").replace("\n-", " -");
    let script = script.replace(" -- ", "; ");
    let lines = script.lines().filter(|line| !line.trim().starts_with('#'));
    let commands = lines.flat_map(|line| line.split(['&', '|']));
    let commands = commands.flat_map(|part| part.split("; ")).map(str::trim);
    let commands = commands
        .filter(|command| !command.is_empty())
        .take(COMMANDS_MAX);
    commands.map(str::to_owned).collect()
}

/// Splits `text` into lowercase words, at each non-letter and within `camelCase`.
pub(super) fn words(text: &str) -> impl Iterator<Item = String> {
    let parts = text.split(|c: char| !c.is_ascii_alphabetic());
    let is_joined = |a: &u8, b: &u8| a.is_ascii_uppercase() || b.is_ascii_lowercase();
    let humps = parts.flat_map(move |part| part.as_bytes().chunk_by(is_joined));
    humps.map(|hump| String::from_utf8_lossy(hump).to_lowercase())
}

/// Returns true if `word` is in `vocabulary`, whose words are separated by spaces.
pub(super) fn is_among(word: &str, vocabulary: &str) -> bool {
    vocabulary.split(' ').any(|known| known == word)
}

/// Returns true if one of the words of `text` is in `vocabulary`.
pub(super) fn has_word(text: &str, vocabulary: &str) -> bool {
    words(text).any(|word| is_among(&word, vocabulary))
}

/// Returns true if the last word of `text` is in `vocabulary`.
pub(super) fn ends_with_word(text: &str, vocabulary: &str) -> bool {
    words(text)
        .last()
        .is_some_and(|word| is_among(&word, vocabulary))
}

/// Returns the words of a service's name, without those that only tell replicas apart.
pub(super) fn stem(name: &str) -> BTreeSet<String> {
    const COUNTERS: &str = "node one two three four five first second third seed bootstrap";
    let kept = words(name).filter(|word| word.len() > 1 && !is_among(word, COUNTERS));
    kept.collect()
}

/// Returns everything in `text` that has the form `[SCHEME://][USER@]HOST[:PORT]`.
pub(super) fn addresses(text: &str) -> impl Iterator<Item = Address<'_>> {
    let items = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.:/@".contains(c));
    items
        .filter(|item| !item.starts_with('/'))
        .flat_map(|item| {
            let (scheme, rest) = item.split_once("://").unwrap_or(("", item));
            let rest = rest.rsplit('@').next().unwrap_or(rest);
            let parts = rest.split('/').filter(|part| !part.is_empty());
            parts.flat_map(move |part| {
                let mut fields = part.split(':');
                let host = fields.next().unwrap_or_default();
                let ports = fields.filter_map(|field| field.parse().ok()).map(Some);
                // A host may have several ports, as in `zk1:2888:3888`. Each yields one address.
                let mut ports = Vec::from_iter(ports);
                if ports.is_empty() {
                    ports.push(None);
                }
                let address = move |port| Address { scheme, host, port };
                ports.into_iter().map(address)
            })
        })
}
