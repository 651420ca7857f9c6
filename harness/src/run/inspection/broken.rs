//! What a client says when connections break under it, whatever it was asked to change.
//!
//! ```text
//!   request lost   client ──request──▶ ✗ relay       node   it did not happen: never `ok`
//!   answer lost    client ──request──▶ relay ──request──▶ node
//!                                    ✗ relay ◀──answer───   it happened, who knows?: `info`
//! ```
//!
//! Both may come in several parts, and after a greeting: each of them is lost once. Whether the
//! request has happened is seen at that moment, before its client can ask again.

use super::relay::{BrokenConnection, Direction, Disruption, Relay, listeners, listening};
use super::{InspectionResult, WITHIN, WORKERS, invoke_within};
use crate::run::namespace::spawn_inside;
use crate::target::{ClientError, Reply, Target};
use ordeal_checker::history::Outcome;
use ordeal_nemesis::network::{Namespace, Network};
use ordeal_workloads::workload::Workload as Load;
use ordeal_workloads::{ObservableWrite, Request};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

/// So long a client waits for an answer that does not come: longer where it has not even asked by
/// then, as on a busy machine.
const PATIENCE: [Duration; 3] = [Duration::from_millis(300), Duration::from_secs(1), WITHIN];
/// More parts than this no exchange of one operation has.
const PARTS_MAX: usize = 32;

/// Breaks connections under clients of this node, and tells what they say.
///
/// # Errors
/// If no client can be made, or nothing can be put between it and the nodes.
pub(super) async fn inspect(
    target: Arc<dyn Target>,
    node: SocketAddr,
    has_cas: bool,
    network: &dyn Network,
    tell: &mut (dyn FnMut(InspectionResult) + Send),
) -> Result<(), ClientError> {
    let (stand_in, nodes) = (Namespace::stand_in()?, listening(network)?);
    let (points, mut heard) = mpsc::unbounded_channel();
    let operations = DisruptedOperation::all(&*target, has_cas);
    let clients = DisruptedClients {
        target,
        node,
        outside: Handle::current(),
        writes: 0,
    };
    let namespace = stand_in.clone();
    let work = async move || clients.all(&operations, &namespace, nodes, &points).await;
    let clients = spawn_inside(&stand_in, "clients", work)?;
    while let Some(point) = heard.recv().await {
        tell(point);
    }
    clients.join().unwrap_or_else(|_| {
        let why = "the thread that breaks connections panicked";
        Err(ClientError::new(why))
    })
}

/// One of the operations that change something.
struct DisruptedOperation {
    name: String,
    load: Arc<dyn Load>,
    /// Its place among those of its workload.
    place: usize,
}

impl DisruptedOperation {
    /// All that the target serves, of whatever workload: each once.
    fn all(target: &dyn Target, has_cas: bool) -> Vec<Self> {
        let (mut names, mut all) = (BTreeSet::new(), Vec::new());
        for workload in target.serves() {
            let load: Arc<dyn Load> = workload.build(WORKERS).into();
            for (place, write) in load.observable_writes(0).into_iter().enumerate() {
                let name = write.request.operation();
                let is_served = has_cas || write.request.f != "cas";
                if is_served && names.insert(name.clone()) {
                    let load = load.clone();
                    all.push(DisruptedOperation { name, load, place });
                }
            }
        }
        all
    }
}

/// Connections that break, in a namespace where nodes are reached only through the relay.
struct DisruptedClients {
    target: Arc<dyn Target>,
    node: SocketAddr,
    /// Where nodes are reached without it.
    outside: Handle,
    /// How many writes there were: each has objects and values of its own.
    writes: u64,
}

/// A write under which a connection broke.
struct DisruptedWrite {
    write: ObservableWrite,
    /// Whether it had happened by then; nothing where that cannot be seen.
    has_happened: Option<bool>,
    connection: BrokenConnection,
    /// What its client says.
    reply: Reply,
}

impl DisruptedClients {
    async fn all(
        mut self,
        operations: &[DisruptedOperation],
        namespace: &Namespace,
        nodes: BTreeSet<SocketAddr>,
        tell: &mpsc::UnboundedSender<InspectionResult>,
    ) -> Result<(), ClientError> {
        let point = |what: String, result| {
            // Whoever hears it waits until we are through.
            let _ = tell.send(InspectionResult { what, result });
        };
        point("nobody there".into(), self.nobody_there(operations).await?);
        let listeners = listeners(namespace, nodes)?;
        let relay = self.outside.spawn(async { Relay::before(listeners) });
        let relay = relay.await.expect("taking sockets does not panic")?;
        for operation in operations {
            for (what, direction) in [
                ("request lost", Direction::Request),
                ("answer lost", Direction::Response),
            ] {
                let result = self.lost(&relay, operation, direction).await?;
                point(format!("{what}: {}", operation.name), result);
            }
        }
        Ok(())
    }

    /// What is said of nodes that take no connections.
    async fn nobody_there(
        &mut self,
        operations: &[DisruptedOperation],
    ) -> Result<Result<String, String>, ClientError> {
        let mut told = "fail, since nothing was sent".to_owned();
        for operation in operations {
            let mut client = self.target.connect(self.node, WITHIN).await?;
            let write = self.next(operation);
            let before = self.undisturbed(&write.before).await?;
            let reply = invoke_within(&mut *client, &write.request, WITHIN).await;
            let disrupted = DisruptedWrite {
                has_happened: self.has_happened(&write, before).await?,
                // There are other ways than ours to get an answer.
                connection: BrokenConnection {
                    has_responded: true,
                    is_retried: false,
                },
                write,
                reply,
            };
            if let Some(contradiction) = disrupted.contradiction() {
                return Ok(Err(contradiction));
            }
            match disrupted.reply.outcome {
                Outcome::Fail(_) => {}
                Outcome::Info(why) => {
                    told = format!(
                        "info ({}) of {}; `fail` is right too where no connection came about, and \
                         says more",
                        why.0, operation.name
                    );
                }
                Outcome::Ok(_) => {
                    "ok: it reaches the cluster by another way than TCP".clone_into(&mut told);
                }
            }
        }
        Ok(Ok(told))
    }

    /// What is said of an operation under which a connection broke, at every moment there is.
    async fn lost(
        &mut self,
        relay: &Relay,
        operation: &DisruptedOperation,
        direction: Direction,
    ) -> Result<Result<String, String>, ClientError> {
        let mut moments = 0;
        for after in 0..PARTS_MAX {
            let cut = Disruption::Cut(direction, after);
            let Some(disrupted) = self.disrupted(relay, operation, WITHIN, cut).await? else {
                break;
            };
            if let Some(contradiction) = disrupted.contradiction() {
                return Ok(Err(contradiction));
            }
            moments += 1;
        }
        let times = match moments {
            0 => {
                let why = "not tried: it reaches the nodes by another way than TCP";
                return Ok(Ok(why.to_owned()));
            }
            1 => "1 moment".to_owned(),
            _ => format!("{moments} moments"),
        };
        if direction == Direction::Request {
            let told = format!("never `ok` for what did not happen; cut at {times}");
            return Ok(Ok(told));
        }
        // The last one again, where the connection stays, and the client has to give up by itself.
        let hold = Disruption::Hold(moments - 1);
        for patience in PATIENCE {
            let held = self.disrupted(relay, operation, patience, hold);
            let Some(disrupted) = held.await? else {
                continue;
            };
            return Ok(match disrupted.contradiction() {
                Some(contradiction) => Err(contradiction),
                None => Ok(format!(
                    "never `fail` for what happened; cut at {times}, and held back"
                )),
            });
        }
        let told = format!("never `fail` for what happened; cut at {times}");
        Ok(Ok(told))
    }

    /// Asks once while the relay does this; nothing if it did not come to that.
    async fn disrupted(
        &mut self,
        relay: &Relay,
        operation: &DisruptedOperation,
        within: Duration,
        disruption: Disruption,
    ) -> Result<Option<DisruptedWrite>, ClientError> {
        let mut client = self.target.connect(self.node, within).await?;
        // Greetings are over with the first one, where connections are kept.
        invoke_within(&mut *client, &self.next(operation).request, within).await;
        let write = self.next(operation);
        let (request, before) = (
            write.request.clone(),
            self.undisturbed(&write.before).await?,
        );
        relay.disrupt(disruption);
        let mut reply = pin!(invoke_within(&mut *client, &request, within));
        let early = tokio::select! {
            reply = &mut reply => Some(reply),
            () = relay.is_triggered() => None,
        };
        let has_happened = self.has_happened(&write, before).await?;
        relay.resume();
        let reply = match early {
            Some(reply) => reply,
            None => reply.await,
        };
        Ok(relay.broken().map(|connection| DisruptedWrite {
            write,
            has_happened,
            connection,
            reply,
        }))
    }

    /// One more write of that kind, unlike all others.
    fn next(&mut self, operation: &DisruptedOperation) -> ObservableWrite {
        self.writes += 1;
        let mut writes = operation.load.observable_writes(self.writes);
        writes.swap_remove(operation.place)
    }

    /// Whether a write has happened, by what was there before and is there now.
    async fn has_happened(
        &self,
        write: &ObservableWrite,
        before: Option<Vec<Value>>,
    ) -> Result<Option<bool>, ClientError> {
        let after = self.undisturbed(std::slice::from_ref(&write.after)).await?;
        let told = before.zip(after);
        Ok(told.and_then(|(before, after)| write.has_happened(&before, &after[0])))
    }

    /// What a client hears that nothing is in the way of; nothing where one of them did not
    /// succeed.
    async fn undisturbed(&self, requests: &[Request]) -> Result<Option<Vec<Value>>, ClientError> {
        let (target, node, requests) = (self.target.clone(), self.node, requests.to_vec());
        let asked = self.outside.spawn(async move {
            let mut client = target.connect(node, WITHIN).await?;
            let mut results = Vec::new();
            for request in &requests {
                match invoke_within(&mut *client, request, WITHIN).await.outcome {
                    Outcome::Ok(result) => results.push(result),
                    Outcome::Fail(_) | Outcome::Info(_) => return Ok(None),
                }
            }
            Ok::<_, ClientError>(Some(results))
        });
        asked.await.map_err(ClientError::new)?
    }
}

impl DisruptedWrite {
    /// What is wrong with what the client says.
    fn contradiction(&self) -> Option<String> {
        let (request, connection) = (&self.write.request, &self.connection);
        match (&self.reply.outcome, self.has_happened?) {
            (Outcome::Fail(why), true) => Some(format!(
                "said `fail` ({}) of `{request}`, and that has happened: after a request went out \
                 only `info` is true",
                why.0
            )),
            (Outcome::Ok(_), false) if !connection.is_retried => Some(format!(
                "said `ok` of `{request}`, and that has not happened: the connection broke before \
                 the request reached the node; only the node's answer makes an `ok`, and without \
                 one `info` is true"
            )),
            (Outcome::Ok(_), true) if connection.is_retried && !request.may_be_repeated() => {
                Some(format!(
                    "said `ok` of `{request}` though the connection broke: it asked again by \
                     itself, and what happens twice is no history of what was asked; ask once, and \
                     say `info`"
                ))
            }
            (Outcome::Ok(_), true) if !connection.has_responded && !connection.is_retried => {
                Some(format!(
                    "said `ok` of `{request}` though no answer came: that has happened by luck, \
                     and what nobody has confirmed is `info`"
                ))
            }
            (Outcome::Info(_), true) => {
                let (said, taken) = (self.reply.taken.as_ref()?, self.write.taken.as_ref()?);
                (said != taken).then(|| {
                    format!(
                        "said that `{request}` was to take {said}, and it has taken {taken}: where \
                         the client does not know what, it leaves `taken` out"
                    )
                })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::WorkloadName;
    use serde_json::json;

    /// What is wrong with a reply to the operation of that name.
    fn contradicted(
        operation: &str,
        reply: Reply,
        has_happened: impl Into<Option<bool>>,
        [has_responded, is_retried]: [bool; 2],
    ) -> String {
        let loads = WorkloadName::all().map(|name| name.build(WORKERS));
        let mut writes = loads.flat_map(|load| load.observable_writes(1));
        let write = writes.find(|write| write.request.operation() == operation);
        let disrupted = DisruptedWrite {
            write: write.unwrap(),
            has_happened: has_happened.into(),
            connection: BrokenConnection {
                has_responded,
                is_retried,
            },
            reply,
        };
        disrupted.contradiction().unwrap_or_default()
    }

    #[test]
    fn a_lie_is_what_the_node_or_the_connection_contradicts() {
        let fail = || Reply::fail("FAIL", "x");
        let info = || Reply::info("INFO", "x");
        let ok = || Reply::ok(Value::Null);
        for operation in ["write", "txn of append", "release"] {
            for (reply, has_happened, connection, words) in [
                (fail(), true, [false; 2], "only `info` is true"),
                (ok(), false, [false; 2], "that has not happened"),
                (ok(), true, [false, true], "it asked again by itself"),
                (ok(), true, [false; 2], "though no answer came"),
            ] {
                let told = contradicted(operation, reply, has_happened, connection);
                assert!(told.contains(words), "{operation}: {told}");
            }
            for (reply, has_happened, connection) in [
                (fail(), Some(false), [false; 2]),
                (fail(), None, [false; 2]),
                (info(), Some(true), [false; 2]),
                (info(), Some(false), [false; 2]),
                // What was cut came after the answer, like a goodbye.
                (ok(), Some(true), [true, false]),
                // Only a look was asked for again.
                (ok(), Some(false), [true, true]),
            ] {
                let told = contradicted(operation, reply, has_happened, connection);
                assert_eq!(told, "", "{operation}, {has_happened:?}");
            }
        }
        let told = contradicted("add-once", ok(), true, [false, true]);
        assert_eq!(told, "", "it is sent twice as it should be");
    }

    #[test]
    fn what_a_client_was_to_take_is_what_is_gone() {
        let info = |taken| Reply {
            taken: Some(taken),
            ..Reply::info("INFO", "x")
        };
        let taken = |taken| contradicted("dequeue", info(taken), true, [true, false]);
        let told = taken(json!(5));
        assert!(told.contains("was to take 5, and it has taken "), "{told}");
        let element = told.rsplit("taken ").next().unwrap();
        let element = element.split(':').next().unwrap();
        assert_eq!(taken(element.parse().unwrap()), "");
    }
}
