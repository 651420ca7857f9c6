//! The two built-in sets of commands that inject faults into an external cluster. Both run the
//! script `ordeal-faults.sh`: [`Ssh`] on each node's host, and [`Containers`] on this machine.
//!
//! The commands are templates, whose placeholders, such as `{host}`, are expanded for each fault.

use super::FaultCommands;
use crate::target::parts::ExternalAction;
use ordeal_nemesis::FaultClass;
use serde::{Deserialize, Serialize};

/// The name and contents of the script, which becomes one of the target's files.
pub(super) const SCRIPT: (&str, &str) = ("ordeal-faults.sh", include_str!("ordeal-faults.sh"));

/// The default options of ssh. They come after the user's, because ssh uses the first value of an
/// option. All commands for a node share one connection, because a new one takes ten times as long.
const SSH_OPTIONS: [&str; 6] = [
    "BatchMode=yes",
    "ConnectTimeout=10",
    "ServerAliveInterval=5",
    "ControlMaster=auto",
    "ControlPath=ssh.socket",
    "ControlPersist=10",
];

/// The `[external.ssh]` table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Ssh {
    /// The ssh client and its options. The default is `ssh`.
    command: Option<Vec<String>>,
    /// Whether to run the commands on the hosts with `sudo -n`.
    #[serde(default)]
    sudo: bool,
    /// A shell command on the host that prints the id of the node's main process.
    pid: Option<String>,
    /// A shell command on the host that starts the node.
    start: Option<String>,
}

/// The `[external.containers]` table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct Containers {
    /// The client of the container engine, such as `docker`.
    command: Vec<String>,
    /// Whether to run it with `sudo -n`.
    #[serde(default)]
    sudo: bool,
}

impl Ssh {
    /// Returns the commands of `class`, unless a key that they need is missing.
    pub(super) fn commands(&self, class: FaultClass) -> Option<FaultCommands> {
        let (pid, start) = match class {
            FaultClass::Kill => (self.pid.as_deref()?, self.start.as_deref()?),
            FaultClass::Pause => (self.pid.as_deref()?, ""),
            // A partition needs neither command.
            _ => ("", ""),
        };
        let script = format!("{{dir}}/{}", SCRIPT.0);
        // Nothing is installed on the host. A local shell runs ssh (`$@`) with the script (`$0`) as
        // its input, from which the remote `sh -s` reads it.
        let mut ssh = words(&["sh", "-c", "exec \"$@\" <\"$0\"", &script]);
        ssh.extend(self.command.clone().unwrap_or_else(|| words(&["ssh"])));
        ssh.extend(SSH_OPTIONS.map(|option| format!("-o{option}")));
        Some(of_each_action(&|action| {
            let subject = words(&["process", pid, start]);
            let shell = [sudo(self.sudo), words(&["sh", "-s", "--"])].concat();
            let remote = quoted(&[shell, arguments(class, action), subject].concat());
            let remote = format!("{remote} \"$SSH_CONNECTION\"");
            [ssh.clone(), words(&["-T", "--", "{host}", &remote])].concat()
        }))
    }
}

impl Containers {
    pub(super) fn commands(&self, class: FaultClass) -> FaultCommands {
        let shell = words(&["sh", &format!("{{dir}}/{}", SCRIPT.0)]);
        let shell = [sudo(self.sudo), shell].concat();
        let subject = words(&["container", "{host}", &quoted(&self.command)]);
        of_each_action(&|action| {
            [shell.clone(), arguments(class, action), subject.clone()].concat()
        })
    }
}

/// Returns the commands of one class of faults. `command` builds the one for each action.
fn of_each_action(command: &dyn Fn(ExternalAction) -> Vec<String>) -> FaultCommands {
    FaultCommands {
        check: Some(command(ExternalAction::Check)),
        inject: command(ExternalAction::Inject),
        confirm: command(ExternalAction::Confirm),
        renew: Some(command(ExternalAction::Renew)),
        heal: command(ExternalAction::Heal),
    }
}

/// Returns the script's leading arguments, which both sets pass.
fn arguments(class: FaultClass, action: ExternalAction) -> Vec<String> {
    let step = words(&[&class.to_string(), action.name()]);
    let fault = words(&["{fault}", "{expiry}", "{peer_ip}", "{sources}"]);
    [step, fault].concat()
}

fn sudo(is_wanted: bool) -> Vec<String> {
    words(if is_wanted { &["sudo", "-n"] } else { &[] })
}

fn words(all: &[&str]) -> Vec<String> {
    all.iter().map(|word| (*word).to_owned()).collect()
}

/// Returns `args` as a command line for a shell.
fn quoted(args: &[String]) -> String {
    let quote = |arg: &String| {
        if !arg.is_empty() && arg.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
            return arg.clone();
        }
        format!("'{}'", arg.replace('\'', "'\\''"))
    };
    Vec::from_iter(args.iter().map(quote)).join(" ")
}
