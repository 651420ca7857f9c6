//! Shell lines in a `target.toml`: their placeholders, and the server that a line starts.
//!
//! A shell runs each line. This module reads only as much of the syntax as it needs to quote the
//! value of a placeholder, and to make the server replace the shell, so that it receives the node's
//! signals and determines its exit status.

use super::super::template;
use std::ops::Range;
use std::path::PathBuf;

/// The words that belong to a compound command, which `exec` cannot run.
const COMPOUND_WORDS: [&str; 10] = [
    "{", "}", "!", "if", "fi", "for", "while", "until", "done", "esac",
];

/// The programs that may precede the server in a pipeline. Any other is probably the server itself.
const INPUT_PROGRAMS: [&str; 6] = ["echo", "printf", "yes", "cat", "tail", "sleep"];

/// How the shell treats a character.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Quoting {
    Bare,
    Single,
    Double,
    Escaped,
    Comment,
}

/// A character of a line.
#[derive(Clone, Copy)]
struct Symbol {
    offset: usize,
    value: char,
    quoting: Quoting,
    /// Whether it is inside quotes or a command substitution, where it cannot end a word.
    is_nested: bool,
}

/// Returns the characters of `line`, and whether all its quotes and substitutions are closed.
fn scan(line: &str) -> (Vec<Symbol>, bool) {
    let mut symbols: Vec<Symbol> = Vec::new();
    // The characters that end the open quotes, substitutions and comments, the innermost last.
    let mut closers = Vec::new();
    let mut is_escaped = false;

    for (offset, value) in line.char_indices() {
        let previous = symbols.last().filter(|it| it.quoting != Quoting::Escaped);
        let follows_dollar = previous.is_some_and(|it| it.value == '$');
        let starts_word = offset == 0 || previous.is_some_and(|it| it.value.is_whitespace());
        let closer = closers.last().copied();
        let mut quoting = match closer {
            _ if is_escaped => Quoting::Escaped,
            Some('\'') => Quoting::Single,
            Some('"') => Quoting::Double,
            Some('\n') if value != '\n' => Quoting::Comment,
            _ => Quoting::Bare,
        };

        is_escaped = false;
        match (quoting, value) {
            (Quoting::Escaped, _) => {}
            _ if closer == Some(value) => drop(closers.pop()),
            (Quoting::Single | Quoting::Comment, _) => {}
            (_, '\\') => is_escaped = true,
            (_, '`') | (Quoting::Bare, '\'' | '"') => closers.push(value),
            (_, '(') if follows_dollar || closer == Some(')') => closers.push(')'),
            (Quoting::Bare, '#') if starts_word => {
                closers.push('\n');
                quoting = Quoting::Comment;
            }
            _ => {}
        }

        let is_nested = [closer, closers.last().copied()]
            .iter()
            .any(|closer| closer.is_some_and(|closer| closer != '\n'));
        symbols.push(Symbol {
            offset,
            value,
            quoting,
            is_nested,
        });
    }
    (symbols, closers.iter().all(|closer| *closer == '\n'))
}

/// Returns each `{name}` in `line` with its position, except for `${name}` and `{{name}}`.
fn placeholders(line: &str) -> impl Iterator<Item = (&str, Range<usize>, Quoting)> {
    let (symbols, _) = scan(line);
    symbols.into_iter().filter_map(move |symbol| {
        let (before, rest) = line.split_at(symbol.offset);
        let (name, _) = rest.strip_prefix('{')?.split_once('}')?;
        let is_literal = before.ends_with(['$', '{'])
            || matches!(symbol.quoting, Quoting::Escaped | Quoting::Comment);
        let range = symbol.offset..symbol.offset + name.len() + "{}".len();
        (template::is_name(name) && !is_literal).then_some((name, range, symbol.quoting))
    })
}

/// Replaces each placeholder for which `words` returns a value, quoted so that the shell passes it
/// on unchanged. All other braces stay as they are.
pub(super) fn fill(line: &str, words: impl Fn(&str) -> Option<Vec<String>>) -> String {
    let mut filled = String::new();
    let mut copied = 0;
    for (name, range, quoting) in placeholders(line) {
        let Some(words) = words(name) else {
            continue;
        };
        filled.push_str(&line[copied..range.start]);
        filled.push_str(&quote(&words, quoting));
        copied = range.end;
    }
    filled + &line[copied..]
}

fn quote(words: &[String], quoting: Quoting) -> String {
    let in_single_quotes = |text: &str| text.replace('\'', r"'\''");
    match quoting {
        Quoting::Single => in_single_quotes(&words.join(" ")),
        Quoting::Double => {
            let escape = |text: String, special| text.replace(special, &format!("\\{special}"));
            ['\\', '"', '$', '`']
                .into_iter()
                .fold(words.join(" "), escape)
        }
        _ => {
            let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_./:,=@+".contains(c);
            let quoted = words.iter().map(|word| {
                if word.chars().all(is_safe) {
                    word.clone()
                } else {
                    format!("'{}'", in_single_quotes(word))
                }
            });
            Vec::from_iter(quoted).join(" ")
        }
    }
}

/// Converts `line` to a template, in which all braces but those of known placeholders are doubled.
pub(super) fn to_template(line: &str, is_known: impl Fn(&str) -> bool) -> String {
    let escape = |text: &str| text.replace('{', "{{").replace('}', "}}");
    let mut template = String::new();
    let mut copied = 0;
    for (_, range, _) in placeholders(line).filter(|(name, ..)| is_known(name)) {
        template.push_str(&escape(&line[copied..range.start]));
        copied = range.end;
        template.push_str(&line[range]);
    }
    template + &escape(&line[copied..])
}

/// A command without operators, such as `A=1 ./kv --id 1 > log`.
#[derive(Debug, Default)]
struct SimpleCommand {
    /// The positions of its words in the line, including variables and redirections.
    words: Vec<Range<usize>>,
    /// The operator that follows it, such as `&&`. It is empty at the end of the line.
    operator: String,
}

/// Splits `line` at its operators.
fn split(line: &str, symbols: &[Symbol]) -> Vec<SimpleCommand> {
    let mut commands = vec![SimpleCommand::default()];
    for symbol in symbols.iter().filter(|it| it.quoting != Quoting::Comment) {
        let range = symbol.offset..symbol.offset + symbol.value.len_utf8();
        let (before, rest) = line.split_at(symbol.offset);
        let is_syntax = symbol.quoting == Quoting::Bare && !symbol.is_nested;
        let is_redirection = before.ends_with(['>', '<']) || rest.starts_with("&>");
        let continues_line = match symbol.quoting {
            Quoting::Escaped => symbol.value == '\n',
            _ => is_syntax && rest.starts_with("\\\n"),
        };
        let command = commands.last_mut().expect("the list starts with a command");

        match symbol.value {
            _ if continues_line => {}
            ' ' | '\t' | '\r' if is_syntax => {}
            '\n' if is_syntax && (command.words.is_empty() || !command.operator.is_empty()) => {}
            '&' | '|' | ';' | '(' | ')' | '\n' if is_syntax && !is_redirection => {
                command.operator.push(symbol.value);
            }
            _ if !command.operator.is_empty() => commands.push(SimpleCommand {
                words: vec![range],
                operator: String::new(),
            }),
            _ => match command.words.last_mut() {
                Some(word) if word.end == range.start => word.end = range.end,
                _ => command.words.push(range),
            },
        }
    }
    commands
}

/// A line whose last command is a server. Earlier ones prepare it, as in `cd n1 && ./kv`.
#[derive(Debug)]
pub(super) struct ServerLine<'a> {
    line: &'a str,
    setup: Vec<SimpleCommand>,
    /// The words of the server's command that precede its program, such as `A=1`.
    variables: Vec<Range<usize>>,
    /// The other words of that command. There is at least one.
    words: Vec<Range<usize>>,
}

impl<'a> ServerLine<'a> {
    /// # Errors
    /// If the line does not end with a single program that can replace the shell.
    pub(super) fn parse(line: &'a str) -> Result<Self, &'static str> {
        let (symbols, is_closed) = scan(line);
        if !is_closed {
            return Err("a quote or a `$(` is not closed");
        }
        if line.contains('\0') {
            return Err("it contains a NUL character");
        }

        let mut setup = split(line, &symbols);
        let server = setup.pop().expect("a line has at least one command");
        let text = |word: &Range<usize>| &line[word.clone()];
        let variable_count = (server.words.iter())
            .take_while(|word| is_assignment(text(word)))
            .count();
        let (variables, words) = server.words.split_at(variable_count);

        if setup.iter().any(|command| command.operator == "&") {
            return Err(
                "it starts several processes; give each node its own line, and put a \
                        node's further processes into `sidecars`",
            );
        }
        let preceding = setup.last().map_or(";", |command| &command.operator);
        let previous_program = setup.last().and_then(|command| command.words.first());
        let feeds_server =
            previous_program.is_some_and(|word| INPUT_PROGRAMS.contains(&text(word)));
        if ["|", "|&"].contains(&preceding) && !feeds_server {
            return Err(
                "a pipe would hide the server's exit status; remove it, because ordeal \
                        records each node's output",
            );
        }
        let Some(program) = words.first() else {
            return Err("it names no program");
        };
        // ordeal runs every node in the background, so a trailing `&` changes nothing.
        let is_simple = ["&&", ";", "\n", "|"].contains(&preceding)
            && ["", "&", ";", "\n"].contains(&server.operator.as_str())
            && !COMPOUND_WORDS.contains(&text(program))
            && !words.iter().any(|word| text(word).starts_with("<<"));
        if !is_simple {
            return Err(
                "it must end with the server's own command, as in `cd n1 && ./kv`; move \
                        other shell syntax into a script that ends with `exec`",
            );
        }

        Ok(ServerLine {
            line,
            setup,
            variables: variables.to_vec(),
            words: words.to_vec(),
        })
    }

    /// Returns the line as a script in which the server replaces the shell. The server gets the
    /// placeholder `{flags}` as its last argument, unless the line has it elsewhere.
    pub(super) fn script(&self) -> String {
        let start = self.words[0].start;
        let end = self.words[self.words.len() - 1].end;
        let (setup, server) = (&self.line[..start], &self.line[start..end]);

        let has_exec = &self.line[self.words[0].clone()] == "exec";
        let has_flags = placeholders(self.line).any(|(name, ..)| name == "flags");
        let exec = if has_exec { "" } else { "exec " };
        let flags = if has_flags { "" } else { " {flags}" };
        format!("{setup}{exec}{server}{flags}")
    }

    /// Returns the directory in which the server starts, relative to the one in which the line
    /// does. Follows each `cd` whose argument is a constant.
    pub(super) fn directory(&self) -> PathBuf {
        let changes = self.setup.iter().filter_map(|it| self.new_directory(it));
        changes.collect()
    }

    /// Returns the server's program, if it must exist before the line runs. That is not certain if
    /// the shell computes its name, or if an earlier command may build it or change `PATH`.
    pub(super) fn program(&self) -> Option<String> {
        let only_moves = self.setup.iter().all(|it| self.new_directory(it).is_some());
        let sets_path =
            (self.variables.iter()).any(|it| self.line[it.clone()].starts_with("PATH="));
        let mut words = self.words.iter().map(|word| self.constant(word));
        let program = words.find(|word| word.as_deref() != Some("exec"))?;
        program.filter(|_| only_moves && !sets_path)
    }

    /// Returns the words of all commands that the shell does not compute, without their quotes.
    pub(super) fn constants(&self) -> impl Iterator<Item = String> {
        let setup = self.setup.iter().flat_map(|command| &command.words);
        let words = setup.chain(&self.variables).chain(&self.words);
        words.filter_map(|word| self.constant(word))
    }

    fn new_directory(&self, command: &SimpleCommand) -> Option<String> {
        match &command.words[..] {
            [name, directory] if &self.line[name.clone()] == "cd" => self.constant(directory),
            _ => None,
        }
    }

    fn constant(&self, word: &Range<usize>) -> Option<String> {
        let text = &self.line[word.clone()];
        if text.contains(['$', '`', '~', '*', '?', '{', '<', '>']) {
            return None;
        }
        shlex::split(text)?.pop()
    }
}

fn is_assignment(word: &str) -> bool {
    word.split_once('=')
        .is_some_and(|(name, _)| template::is_name(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn server_replaces_the_shell() {
        for (line, expected) in [
            ("./kv --id 1", "exec ./kv --id 1"),
            ("echo 1 | ./kv", "echo 1 | exec ./kv"),
            ("A=1 B='x y' ./kv &", "A=1 B='x y' exec ./kv"),
            ("cd a&&./kv >log 2>&1 & ", "cd a&&exec ./kv >log 2>&1"),
            (
                "rm x || true; exec kv &> log",
                "rm x || true; exec kv &> log",
            ),
            (
                "kv 'a|b' \"c;d\" e\\&f # it's",
                "exec kv 'a|b' \"c;d\" e\\&f",
            ),
            (
                "A=$(a | b) kv \"$(c \")\")\"",
                "A=$(a | b) exec kv \"$(c \")\")\"",
            ),
            (
                "\n# a\ncd a\nA=1 \\\n kv \\\n -v\n",
                "\n# a\ncd a\nA=1 \\\n exec kv \\\n -v",
            ),
        ] {
            let script = ServerLine::parse(line).unwrap().script();
            assert_eq!(script, format!("{expected} {{flags}}"));
        }
    }

    #[test]
    fn line_without_a_single_last_program_is_rejected() {
        let lines = [
            "",
            "A=1",
            "kv 'a",
            "a & b",
            "kv | tee",
            "kv || a",
            "(kv)",
            "for a in b; do c; done",
        ];
        let errors =
            lines.map(|line| format!("{line} => {}", ServerLine::parse(line).unwrap_err()));
        insta::assert_snapshot!(errors.join("\n"));
    }

    #[test]
    fn program_is_known_unless_the_shell_decides_it() {
        let program = |line| {
            let line = ServerLine::parse(line).unwrap();
            Some(line.directory().join(line.program()?))
        };
        assert_eq!(program("A=1 './k v' -v"), Some("./k v".into()));
        assert_eq!(program("cd a && cd b; exec ./kv"), Some("a/b/./kv".into()));
        for line in ["make && ./kv", "$KV", "~/kv", "PATH=bin kv", "{dir}/kv"] {
            assert_eq!(program(line), None, "{line}");
        }
    }

    #[test]
    fn values_reach_the_program_unchanged_in_any_quotes() {
        let value = r#"a b'"$c\`"#;
        let line =
            r#"v=1; printf '%s\n' {v} '{v}' "{v}" "$(printf %s {v})" ${v} '{"a":{w}}' {{v}}"#;
        let script = fill(line, |name| (name == "v").then(|| vec![value.to_owned()]));

        let output = Command::new("sh").args(["-c", &script]).output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let expected = [value, value, value, value, "1", r#"{"a":{w}}"#, "{{v}}"];
        assert_eq!(Vec::from_iter(printed.lines()), expected);
        assert_eq!(
            to_template("{v} {w} ${v}", |name| name == "v"),
            "{v} {{w}} ${{v}}"
        );
    }
}
