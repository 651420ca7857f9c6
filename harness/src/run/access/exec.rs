//! The prompt's commands `exec` and `shell`, which run a program of the user's in the network of a
//! node or of the clients. In this file, a `node` of `None` means the clients' network.

use super::{Access, LookUp};
use crate::prompt::program::{Finished, run_captured, run_on_terminal};
use crate::prompt::{Mistake, Place, Reply};
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::Stop;
use ordeal_nemesis::network::Namespace;
use std::io;
use std::process::Command;
use std::time::Duration;

/// The variable that has the nodes' client addresses, separated by commas.
const ADDRESSES_VARIABLE: &str = "ORDEAL_ADDRESSES";
/// The interval between checks of whether the program must be stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the one node that `place` names.
pub(super) fn node_of(
    access: &Access,
    place: &Place,
    look_up: LookUp<'_>,
) -> Result<Option<Node>, String> {
    let Place::Node(word) = place else {
        return Ok(None);
    };
    if !access.plan.capabilities().needs_sandbox {
        return Err(format!(
            "cannot enter {word} of an external cluster; use `exec client -- ssh HOST`"
        ));
    }
    match access.find_nodes(word, look_up)?[..] {
        [node] => Ok(Some(node)),
        _ => Err(format!("`{word}` matches several nodes; name one")),
    }
}

/// Runs the program `arguments` on `node`, and returns its exit code and output.
pub(super) fn exec(
    access: &Access,
    node: Option<Node>,
    arguments: &[String],
) -> Result<Reply, String> {
    let program = &arguments[0];
    let finished = run(access, node, arguments);
    let finished = finished.map_err(|error| format!("cannot run `{program}`: {error}"))?;
    access.interaction.prompt.show_progress(&finished.stdout);
    access.interaction.prompt.show_progress(&finished.stderr);

    let status = finished.status;
    let reply = if status.success() {
        Reply::default()
    } else {
        Reply::error(Mistake::Failed, format!("`{program}` ended with {status}"))
    };
    Ok(reply
        .with("exit_code", status.code())
        .with("stdout", finished.stdout)
        .with("stderr", finished.stderr))
}

/// Runs an interactive shell on `node`.
pub(super) fn shell(access: &Access, node: Option<Node>) -> Result<Reply, String> {
    if !access.interaction.prompt.is_interactive() {
        return Err("`shell` needs a terminal; use `exec NODE -- sh -c COMMAND`".to_owned());
    }
    let containers = access.plan.containers();
    let is_container = containers.iter().any(|(other, _)| Some(*other) == node);
    let shell = match std::env::var("SHELL") {
        Ok(preferred) if !is_container => preferred,
        _ => "sh".to_owned(),
    };
    // Discard the reply, because a shell's exit status is only that of its last command.
    exec(access, node, &[shell]).map(|_| Reply::default())
}

/// Runs `arguments` on a thread in the network of `node`, until they exit or the user stops them.
fn run(access: &Access, node: Option<Node>, arguments: &[String]) -> io::Result<Finished> {
    let mut command = command(access, node, arguments)?;
    let is_interactive = access.interaction.prompt.is_interactive();
    let stop = Stop::new();
    let stop_of_thread = stop.clone();
    let run = move || {
        Namespace::share_current_boot(&mut command);
        if is_interactive {
            run_on_terminal(command, &stop_of_thread)
        } else {
            run_captured(command, &stop_of_thread)
        }
    };

    // The history lacks whatever the program sends, so reports mention when the first one started.
    access
        .interaction
        .first_exec
        .get_or_init(|| access.clock.now());
    // A child process inherits the network namespace of the thread that starts it.
    let network = &access.nodes.tasks.network;
    let thread = match node {
        Some(node) => network.namespace(node).spawn("exec", run)?,
        None => std::thread::Builder::new().spawn(run)?,
    };

    while !thread.is_finished() {
        if access.is_stopped() || access.interaction.prompt.is_line_cancelled() {
            stop.request();
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let panicked = |_| io::Error::other("its thread panicked");
    thread.join().map_err(panicked)?
}

/// Returns the command that runs `arguments` with the files and the environment of `node`.
fn command(access: &Access, node: Option<Node>, arguments: &[String]) -> io::Result<Command> {
    let programs = &access.parts.programs;
    let launcher = node.and_then(|node| programs.command_in(node, arguments.to_vec()));

    // If the target has no launcher for the node, as it has for a container, run the program
    // directly. It must not inherit the path to which nodes write their protocol events.
    let mut command = launcher.unwrap_or_else(|| {
        let mut plain = Command::new(&arguments[0]);
        plain.args(&arguments[1..]);
        plain.env_remove(crate::target::EVENTS_VARIABLE);
        plain
    });
    if let Some(node) = node {
        command.current_dir(access.directory.node(node).map_err(io::Error::other)?);
    }

    let serving = Node::first(access.plan.cluster.topology().serving_count());
    let addresses = Vec::from_iter(serving.map(|node| access.address_of(node).to_string()));
    command.env(ADDRESSES_VARIABLE, addresses.join(","));
    Ok(command)
}
