//! Executes the prompt's commands that examine a live cluster: `status`, `logs`, `check`, `exec`
//! and `shell`. They work both in an interactive session and in a run that has paused at a
//! violation.

mod check;
mod exec;
mod logs;
mod status;

use super::cluster_view::ClusterView;
use super::deployed_cluster::Nodes;
use super::interaction::Interaction;
use super::interrupt::Interrupt;
use super::live::Live;
use super::recorder::Counters;
use crate::output::console::print_error_line;
use crate::plan::{Plan, THEMES};
use crate::prompt::{Ending, Mistake, Query, Reply, Request, help};
use crate::store::RunDirectory;
use crate::target::NodeReport;
use crate::target::parts::Parts;
use crate::time::clock::RunClock;
use nix::sys::signal::Signal;
use ordeal_nemesis::Node;
use ordeal_nemesis::injector::Stop;
use ordeal_nemesis::internal::OutsideProcess;
use ordeal_nemesis::process::Lifecycle as _;
use ordeal_workloads::workload::Workload;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The interval between checks of whether a debugger has detached.
const DEBUGGER_INTERVAL: Duration = Duration::from_millis(200);

/// A function that returns the nodes to which a placeholder such as `$leader` refers.
pub(super) type LookUp<'a> = &'a mut dyn FnMut(&str) -> Result<Vec<Node>, String>;

/// The parts of a run that the commands of its prompt use.
#[derive(Clone)]
pub(super) struct Access {
    pub(super) interaction: Arc<Interaction>,
    pub(super) plan: Plan,
    pub(super) parts: Parts,
    pub(super) workload: Arc<dyn Workload>,
    pub(super) directory: RunDirectory,
    pub(super) clock: RunClock,
    pub(super) nodes: Arc<Nodes>,
    pub(super) cluster: Arc<ClusterView>,
    pub(super) counters: Arc<Counters>,
    pub(super) live: Arc<Live>,
    pub(super) interrupt: Interrupt,
    /// The request to close the prompt for a reason other than a signal.
    pub(super) stop: Stop,
    /// While the nodes are frozen: the last status of each that was responding.
    pub(super) frozen_reports: Option<BTreeMap<Node, NodeReport>>,
}

impl Access {
    /// Passes the requests of the prompt to `execute`, until it ends and no debugger is attached.
    pub(super) fn serve(&self, greeting: &str, execute: &mut dyn FnMut(Request) -> Reply) {
        // The status line would overwrite the prompt.
        self.live.end();
        self.offer_names();
        let prompt = &self.interaction.prompt;
        if prompt.is_interactive() {
            print_error_line(greeting);
        }
        if prompt.serve(&|| self.is_stopped(), execute) == Ending::Interrupted {
            self.interrupt.request(Signal::SIGINT as u8);
        }
        self.await_debuggers();
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop.is_requested() || self.interrupt.is_requested()
    }

    pub(super) fn answer(&self, query: Query, look_up: LookUp<'_>) -> Reply {
        let reply = match query {
            Query::Help => Ok(Reply::ok(help())),
            Query::Status => Ok(status::status(self)),
            Query::Check => check::check(self),
            Query::Logs { nodes, lines } => logs::logs(self, nodes.as_deref(), lines, look_up),
            Query::Exec(place, arguments) => exec::node_of(self, &place, look_up)
                .and_then(|node| exec::exec(self, node, &arguments)),
            Query::Shell(place) => {
                exec::node_of(self, &place, look_up).and_then(|node| exec::shell(self, node))
            }
        };
        reply.unwrap_or_else(|message| Reply::error(Mistake::Invalid, message))
    }

    /// Returns the initial nodes, and the spares (extra nodes for membership changes) that have
    /// been started.
    pub(super) fn used_nodes(&self) -> Vec<Node> {
        let all = Node::first(self.cluster.node_count());
        all.filter(|node| !self.nodes.is_unused_spare(*node))
            .collect()
    }

    /// Returns the nodes that `word` refers to, which is a name or a placeholder.
    fn find_nodes(&self, word: &str, look_up: LookUp<'_>) -> Result<Vec<Node>, String> {
        if word.starts_with('$') {
            return look_up(word);
        }
        let known = self.used_nodes();
        match word.parse() {
            Ok(node) if known.contains(&node) => Ok(vec![node]),
            _ => {
                let names = Vec::from_iter(known.iter().map(Node::to_string)).join(", ");
                Err(format!("unknown node `{word}`; expected one of: {names}"))
            }
        }
    }

    /// Returns the client address of `node`.
    fn address_of(&self, node: Node) -> SocketAddr {
        let ip = self.nodes.tasks.network.address(node);
        self.parts.driver.address(ip)
    }

    /// Returns the processes of `node` with their pids outside the sandbox, which a debugger needs.
    fn processes_of(&self, node: Node) -> Vec<OutsideProcess> {
        let from_outside = |pid| self.interaction.outside.as_ref()?.process(pid);
        let pids = self.nodes.pids(node).into_iter();
        pids.filter_map(from_outside).collect()
    }

    /// Waits until no node has a debugger, which could make it miss the deadline for its recovery.
    fn await_debuggers(&self) {
        for node in self.used_nodes() {
            let has_debugger = || {
                let processes = self.processes_of(node);
                processes.iter().any(|process| process.has_debugger)
            };
            if has_debugger() {
                let message = format!("for the debugger to detach from {node}");
                self.live.log("waiting", message);
            }
            while has_debugger() {
                std::thread::sleep(DEBUGGER_INTERVAL);
            }
        }
    }

    /// Gives the prompt the names of this cluster's nodes, faults and themes, for completion.
    fn offer_names(&self) {
        let model = self.plan.cluster.model();
        let mut names = self.interaction.prompt.names.lock();
        names.nodes = self.used_nodes().iter().map(Node::to_string).collect();
        if model.topology.roles.len() > 1 {
            let roles = model.topology.names().into_iter();
            names.nodes.extend(roles.map(|role| format!("${role}")));
        }
        names.custom_faults = model.custom.into_keys().collect();
        names.themes = THEMES.iter().map(|(name, _)| (*name).to_owned()).collect();
    }
}
