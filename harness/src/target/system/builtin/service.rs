//! The nodes of a running cluster as its built-in clients see them, and what those clients share.

use super::operation::{At, Operation, fits};
use super::response::Response;
use super::routing::{Observation, Routing};
use super::table::Requests;
use super::wire::{Api, Connection, NoResponse};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// The first of the process numbers of requests that are not in the history.
const FIRST_INTERNAL_PROCESS: u64 = 1_000_000_000;

/// The facts about a cluster that its built-in clients need.
pub(crate) struct Settings {
    /// The client address of each node, starting with n1.
    pub(crate) addresses: Vec<SocketAddr>,
    /// The value of each of the target's options.
    pub(crate) options: BTreeMap<String, String>,
    /// The text before every key. It is empty unless the cluster is external.
    pub(crate) key_prefix: String,
    /// Whether n1 is the leader for good.
    pub(crate) has_fixed_leader: bool,
    /// Whether some integers are stored as long strings.
    pub(crate) has_large_values: bool,
}

/// A cluster, and the interface through which it serves.
pub(crate) struct Service {
    pub(super) api: Arc<Api>,
    pub(super) settings: Settings,
    pub(super) routing: Mutex<Routing>,
    /// The number of requests so far.
    sent: AtomicU64,
    /// The number of `setup` requests that have succeeded.
    set_up: AtomicUsize,
}

/// The values of the placeholders that belong to an operation.
#[derive(Clone, Default)]
pub(super) struct Arguments {
    /// The client's process, if the operation is in the history.
    pub(super) process: Option<u64>,
    pub(super) key: String,
    pub(super) value: String,
    pub(super) old: String,
    pub(super) version: String,
}

impl Service {
    pub(crate) fn new(api: Arc<Api>, settings: Settings) -> Self {
        Service {
            api,
            routing: Mutex::new(Routing::new(settings.addresses.len())),
            settings,
            sent: AtomicU64::new(0),
            set_up: AtomicUsize::new(0),
        }
    }

    pub(super) fn requests(&self) -> &Requests {
        &self.api.requests
    }

    /// Returns the zero-based index of the node at `address`. Any other address counts as n1.
    pub(super) fn index_of(&self, address: SocketAddr) -> usize {
        let mut addresses = self.settings.addresses.iter();
        let index = addresses.position(|known| known.ip() == address.ip());
        index.unwrap_or(0)
    }

    /// Returns a new connection to the node with the index `node`.
    pub(super) fn connect(&self, node: usize) -> Connection {
        Connection::new(self.api.clone(), self.settings.addresses[node])
    }

    /// Returns the node to which a client of the node `own` sends a read or a write.
    pub(super) fn recipient(&self, own: usize, is_read: bool) -> usize {
        let Requests { read, write, .. } = self.requests();
        let at = if is_read { read.at } else { write.at };
        match at {
            None | Some(At::Any) => own,
            Some(At::Leader) if self.settings.has_fixed_leader => 0,
            Some(At::Leader) if is_read => self.routing.lock().for_read(own),
            Some(At::Leader) => self.routing.lock().for_write(own),
        }
    }

    /// Records that `node` served a write or not, with the `result` of its request.
    pub(super) fn observe_write(
        &self,
        node: usize,
        result: &Result<Response, NoResponse>,
        is_served: bool,
    ) {
        // If followers forward writes, a response says nothing about the leader.
        if !self.requests().writes_need_leader() {
            return;
        }
        let observation = match result {
            _ if is_served => Observation::TookWrite,
            Err(NoResponse::Timeout(_)) => Observation::StalledWrite,
            _ => Observation::RefusedWrite,
        };
        self.routing.lock().observe(node, observation);
    }

    /// Sends `operation` once over `connection`, which leads to the node with the index `node`.
    pub(super) async fn send(
        &self,
        (node, connection): (usize, &mut Connection),
        operation: &Operation,
        arguments: &Arguments,
        within: Duration,
    ) -> Result<Response, NoResponse> {
        let number = self.sent.fetch_add(1, Relaxed) + 1;
        let address = self.settings.addresses[node];
        let value = |name: &str| match name {
            "key" => format!("{}{}", self.settings.key_prefix, arguments.key),
            "value" => arguments.value.clone(),
            "old" => arguments.old.clone(),
            "version" => arguments.version.clone(),
            // A system that detects duplicates expects one request at a time from each client, so
            // each request outside the history is a client of its own.
            "process" => match arguments.process {
                Some(process) => (process + 1).to_string(),
                None => (FIRST_INTERNAL_PROCESS + number).to_string(),
            },
            "request" => number.to_string(),
            "uuid" => format!("00000000-0000-4000-8000-{number:012x}"),
            "id" => (node + 1).to_string(),
            "ip" => address.ip().to_string(),
            "port" => address.port().to_string(),
            "node" => address.to_string(),
            option => self
                .settings
                .options
                .get(option)
                .cloned()
                .unwrap_or_default(),
        };
        connection.send(operation, &value, within).await
    }

    /// Sends the `setup` requests that have not succeeded yet to the node at `address`.
    ///
    /// # Errors
    /// The first request that does not succeed, with its response.
    pub(crate) async fn set_up(&self, address: SocketAddr, within: Duration) -> Result<(), String> {
        let node = self.index_of(address);
        let mut connection = self.connect(node);
        let arguments = Arguments::default();

        for operation in &self.requests().setup[self.set_up.load(Relaxed)..] {
            let request = operation.request.as_str();
            let sent = self.send((node, &mut connection), operation, &arguments, within);
            let response = sent
                .await
                .map_err(|error| format!("`{request}`: {error}"))?;
            if !is_success(operation, &response) {
                return Err(format!(
                    "`{request}` got {response}; if that is a success, add it to `ok`"
                ));
            }
            self.set_up.fetch_add(1, Relaxed);
        }
        Ok(())
    }
}

/// Returns true if a request that is not in the history succeeded. It needs no `ok`, because no
/// verdict depends on it: without one, the protocol's own status decides.
pub(super) fn is_success(operation: &Operation, response: &Response) -> bool {
    match operation.ok {
        Some(_) => fits(operation.ok.as_ref(), response),
        None => !response.is_error(),
    }
}
