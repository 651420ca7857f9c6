//! A pool of running client programs, by network namespace and node.
//!
//! A worker discards its client after each failure. Without the pool, a run would spend most of its
//! time starting interpreters.
//!
//! A program has one slot for each request that it can handle concurrently. A worker's client
//! occupies one slot.

use super::description::ClientProgram;
use super::program::{ClientOutput, Program, ProtocolViolation};
use super::request::ProgramRequest;
use super::response::ProgramResponse;
use super::{Protocol, compat};
use crate::target::{BoxFuture, Client, ClientError, Outcome, Reply, RequestContext, UNFIT_RESULT};
use ordeal_nemesis::network::Namespace;
use ordeal_workloads::Request;
use ordeal_workloads::request::find_malformed_number;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::error::Elapsed;

/// The client programs that serve the workers of one run.
pub(super) struct Pool {
    client: ClientProgram,
    programs: Mutex<BTreeMap<Route, Vec<PooledProgram>>>,
    /// The first violation of the client protocol by any program.
    violation: ProtocolViolation,
    proven: ProvenOperations,
    pub(super) log: ClientOutput,
    /// The address of each node, set when the run begins.
    pub(super) cluster: OnceLock<Arc<[Ipv4Addr]>>,
    /// The time that a program may take to print `ready`.
    ready_timeout: Duration,
}

/// The network namespace in which a program runs, and the node to which it sends requests.
type Route = (Option<PathBuf>, SocketAddr);

/// The names of the operations for which some program has returned a well-formed result, and has
/// thereby shown that it implements them correctly.
type ProvenOperations = Arc<Mutex<BTreeSet<&'static str>>>;

/// A program and its reference count: the pool and each user hold one clone of `users`.
#[derive(Clone, Default)]
struct PooledProgram {
    /// Empty while the program starts. Its slots can be reserved already, so that concurrent
    /// callers share it instead of starting one program each.
    program: Arc<OnceCell<Result<Program, String>>>,
    users: Arc<()>,
}

impl PooledProgram {
    /// Returns true if the program failed to start, or has stopped.
    fn has_ended(&self) -> bool {
        let started = self.program.get();
        started.is_some_and(|program| program.as_ref().map_or(true, Program::has_ended))
    }
}

/// One user's share of a program. A client and its pending requests hold the slot together, so it
/// is released only when the client is dropped and all its requests have a response.
struct ProgramSlot(#[allow(dead_code, reason = "only its reference count is used")] Arc<()>);

impl Pool {
    pub(super) fn new(client: &ClientProgram, ready_timeout: Duration) -> Self {
        Pool {
            client: client.clone(),
            ready_timeout,
            programs: Mutex::default(),
            violation: ProtocolViolation::default(),
            proven: ProvenOperations::default(),
            log: ClientOutput::default(),
            cluster: OnceLock::new(),
        }
    }

    /// Returns a client for `node` whose requests time out after `timeout`. Uses a program with a
    /// free slot if there is one, and starts `command` otherwise.
    ///
    /// # Errors
    /// If the program cannot be started, or if any program has violated the protocol.
    pub(super) async fn connect(
        &self,
        node: SocketAddr,
        command: impl FnOnce() -> Vec<String>,
        timeout: Duration,
    ) -> Result<PooledClient, ClientError> {
        self.violation.check(&self.log)?;
        let route = (Namespace::name_of_current(), node);
        let PooledProgram { program, users } = self.reserve_slot(route);
        let start = async || {
            let log = &self.log;
            let violation = &self.violation;
            let started =
                Program::start(&command(), node, log, violation, self.ready_timeout).await;
            started.map_err(|error| error.to_string())
        };
        let program = program.get_or_init(start).await.clone();
        Ok(PooledClient {
            program: program.map_err(ClientError::new)?,
            slot: Arc::new(ProgramSlot(users)),
            timeout,
            protocol: self.client.protocol(),
            large_values: self.client.large_values,
            cluster: self.cluster.get().cloned().unwrap_or_default(),
            proven: self.proven.clone(),
            responder: None,
            shard: None,
            context: RequestContext::default(),
        })
    }

    /// Waits for all outstanding responses, so that a late protocol violation is still detected.
    ///
    /// # Errors
    /// If any program has violated the protocol or is hung.
    pub(super) async fn finish(&self) -> Result<(), ClientError> {
        let all = std::mem::take(&mut *self.programs.lock()).into_values();
        let started = |pooled: PooledProgram| pooled.program.get()?.clone().ok();
        let programs = Vec::from_iter(all.flatten().filter_map(started));
        for program in &programs {
            program.wait_until_idle().await;
        }
        self.violation.check(&self.log)
    }

    /// Reserves a slot in a program for `route`. Adds a program that is yet to be started if all
    /// slots are taken.
    fn reserve_slot(&self, route: Route) -> PooledProgram {
        let mut programs = self.programs.lock();
        let programs = programs.entry(route).or_default();
        programs.retain(|pooled| !pooled.has_ended());
        let slots = self.client.max_concurrent_requests as usize;
        // The count includes the pool's own reference, so it is one more than the slots in use.
        let has_free_slot = |pooled: &PooledProgram| Arc::strong_count(&pooled.users) <= slots;
        match programs.iter().position(has_free_slot) {
            Some(index) => programs[index].clone(),
            None => programs.push_mut(PooledProgram::default()).clone(),
        }
    }
}

/// A worker's client: one slot of a pooled program.
pub(super) struct PooledClient {
    program: Program,
    slot: Arc<ProgramSlot>,
    timeout: Duration,
    protocol: Protocol,
    large_values: bool,
    cluster: Arc<[Ipv4Addr]>,
    proven: ProvenOperations,
    /// The node that the most recent response named.
    responder: Option<IpAddr>,
    /// The shard that the most recent response named.
    shard: Option<String>,
    context: RequestContext,
}

impl PooledClient {
    /// Sends a request that is not part of the history. Returns `None` if the program exits first.
    pub(super) async fn control(
        &self,
        request: ProgramRequest,
        timeout: Duration,
    ) -> Result<Option<Outcome<serde_json::Value>>, Elapsed> {
        let response = self.program.call(request, timeout, Some(self.slot.clone()));
        let response = tokio::time::timeout(timeout, response).await?;
        Ok(response.map(|response| response.reply.outcome))
    }

    /// Sends the `setup` request once.
    pub(super) async fn set_up(&mut self, timeout: Duration) -> Result<(), String> {
        let request = ProgramRequest::control(self.protocol, "setup", None);
        match self.control(request, timeout).await {
            Ok(Some(Outcome::Ok(_))) => Ok(()),
            Ok(Some(Outcome::Fail(reason) | Outcome::Info(reason))) => Err(reason.0),
            Ok(None) => Err("the client program exited".to_owned()),
            Err(_) => Err(format!("no response within {timeout:?}")),
        }
    }

    /// Returns the reply to `operation` that `response` contains.
    ///
    /// A malformed result is normally a bug of the client. But if the client is trusted, the server
    /// may have answered another request. The operation then becomes indeterminate, with an error
    /// code that the checks examine.
    ///
    /// # Errors
    /// If the client has violated the protocol.
    fn reply_to(
        &mut self,
        operation: &Request,
        response: ProgramResponse,
    ) -> Result<Reply, String> {
        self.responder = response.responder(&self.cluster)?;
        // The results of a custom workload may have any form.
        if self.context.is_custom {
            return Ok(response.reply);
        }

        // A number in the wrong notation, such as a string, is always a bug of the client.
        let result = response.reply.outcome.ok();
        let has_result = result.is_some();
        let may_be_from_server =
            result.is_some_and(|result| find_malformed_number(result).is_none());

        match response.into_reply(operation) {
            Ok(reply) => {
                if has_result {
                    self.proven.lock().insert(operation.f);
                }
                Ok(reply)
            }
            Err(problem) if may_be_from_server && self.is_trusted_with(operation) => {
                Ok(Reply::info(UNFIT_RESULT, problem))
            }
            Err(problem) => Err(problem),
        }
    }

    /// Returns true if the client has returned a well-formed result for such an operation. For a
    /// final read, any result is enough, because it may be the only one of its kind, as `drain` is.
    fn is_trusted_with(&self, operation: &Request) -> bool {
        let proven = self.proven.lock();
        proven.contains(operation.f) || (self.context.is_final && !proven.is_empty())
    }
}

impl Client for PooledClient {
    #[allow(deprecated, reason = "for first-generation callers")]
    fn invoke<'a>(&'a mut self, op: &'a compat::Op) -> BoxFuture<'a, compat::Completion> {
        compat::invoke(self, op)
    }

    /// The reply is `info` if the client violates the protocol.
    fn invoke_request<'a>(&'a mut self, operation: &'a Request) -> BoxFuture<'a, Reply> {
        Box::pin(async move {
            self.responder = None;
            self.shard = None;

            let large_values = self.large_values && !self.context.is_custom;
            let request = ProgramRequest::operation(self.protocol, operation, large_values);
            let request = request.with_context(self.context);
            let slot = Some(self.slot.clone() as Arc<dyn Send + Sync>);
            let response = self.program.call(request.clone(), self.timeout, slot);
            let Some(mut response) = response.await else {
                return Reply::info("CLIENT_ENDED", "the client program did not respond");
            };

            self.shard = response.shard.take();
            if large_values && !operation.returns_text() {
                response = response.decode_large_values();
            }
            self.reply_to(operation, response)
                .unwrap_or_else(|problem| {
                    self.program.report_invalid_result(&request, &problem);
                    Reply::info("CLIENT_WRONG", problem)
                })
        })
    }

    fn set_context(&mut self, context: RequestContext) {
        self.context = context;
    }

    fn answering_shard(&self) -> Option<&str> {
        self.shard.as_deref()
    }

    fn answered_by(&self) -> Option<IpAddr> {
        self.responder
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::Key;
    use serde_json::{Value, json};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::task::JoinSet;

    const NODE: ([u8; 4], u16) = ([127, 0, 0, 1], 1);

    fn pool() -> Pool {
        let client = toml::from_str("command = []\nprotocol = 2").unwrap();
        let pool = Pool::new(&client, Duration::from_secs(20));
        pool.cluster.set([NODE.0.into()].into()).unwrap();
        pool
    }

    fn shell(script: &str) -> Vec<String> {
        ["sh", "-c", script].map(str::to_owned).to_vec()
    }

    #[tokio::test]
    async fn concurrent_callers_share_a_starting_program() {
        let client = toml::from_str("command = []\nmax_concurrent_requests = 4").unwrap();
        let pool = Arc::new(Pool::new(&client, Duration::from_secs(20)));
        let starts = Arc::new(AtomicUsize::new(0));
        let mut callers = JoinSet::new();
        for _ in 0..9 {
            let pool = pool.clone();
            let starts = starts.clone();
            let command = move || {
                starts.fetch_add(1, Ordering::Relaxed);
                shell("sleep 0.1; echo ready; read line")
            };
            callers.spawn(async move { pool.connect(NODE.into(), command, Duration::MAX).await });
        }
        let clients = callers.join_all().await;
        assert!(clients.iter().all(Result::is_ok));
        assert_eq!(starts.load(Ordering::Relaxed), 3);
    }

    /// Returns the result of `finish` for a program that prints `response` after its caller has
    /// timed out.
    async fn finish_after_late(response: &str) -> Result<(), ClientError> {
        let pool = pool();
        let timeout = Duration::from_millis(50);
        let directory = tempfile::tempdir().unwrap();
        let timed_out = directory.path().join("timed-out");
        let wait = format!(
            "until [ -e '{}' ]; do sleep 0.01; done",
            timed_out.display()
        );
        let script = format!("echo ready; read line; {wait}; echo '{response}'; read line");
        let client = pool.connect(NODE.into(), || shell(&script), timeout);
        let mut client = client.await.unwrap();
        let read = Request::of("read", Key(1), Value::Null);
        let reply = tokio::time::timeout(timeout, client.invoke_request(&read)).await;
        assert!(reply.is_err(), "{reply:?}");
        drop(client);
        std::fs::write(timed_out, "").unwrap();
        pool.finish().await
    }

    #[tokio::test]
    async fn finish_validates_late_responses() {
        finish_after_late("{\"ok\":1}").await.unwrap();
        let error = finish_after_late("oh dear").await.unwrap_err().to_string();
        assert!(error.contains("oh dear"), "{error}");
    }

    #[tokio::test]
    async fn program_that_reads_a_request_late_is_not_hung() {
        let client = "command = []\nprotocol = 2\nmax_concurrent_requests = 2";
        let pool = Pool::new(&toml::from_str(client).unwrap(), Duration::from_secs(20));
        pool.cluster.set([NODE.0.into()].into()).unwrap();

        // The first response is 12 s late, but comes 6 s after the program has read its request.
        let script = r#"echo ready; sleep 7; read one; read two; echo '{"id":2,"ok":2}'
                        sleep 6; echo '{"id":1,"ok":1}'; read line"#;
        let connect = || pool.connect(NODE.into(), || shell(script), Duration::from_secs(1));
        let (mut first, mut second) = (connect().await.unwrap(), connect().await.unwrap());

        let read = Request::of("read", Key(1), Value::Null);
        tokio::join!(first.invoke_request(&read), second.invoke_request(&read));
        drop((first, second));
        pool.finish().await.unwrap();
    }

    /// Returns the reply to the last of `results`, and whether the client has kept the protocol.
    async fn last_reply(request: &Request, results: &[&str]) -> (Reply, bool) {
        let answers = results
            .iter()
            .map(|result| format!("read line; echo '{{\"ok\":{result}}}'; "));
        let script = format!("echo ready; {}read line", String::from_iter(answers));
        let pool = pool();
        let client = pool.connect(NODE.into(), || shell(&script), Duration::from_secs(20));
        let mut client = client.await.unwrap();

        let mut replies = Vec::new();
        for _ in results {
            replies.push(client.invoke_request(request).await);
        }
        (replies.pop().unwrap(), pool.finish().await.is_ok())
    }

    #[tokio::test]
    async fn unfit_result_is_the_clients_error_until_it_has_returned_a_proper_one() {
        let cas = Request::of("cas", Key(1), json!([null, 2]));
        let (reply, is_kept) = last_reply(&cas, &["true", "17"]).await;
        assert!(is_kept && reply.outcome.is_info(), "{reply:?}");
        assert_eq!(reply.code, UNFIT_RESULT);

        assert!(!last_reply(&cas, &["17"]).await.1);
        let read = Request::of("read", Key(1), Value::Null);
        assert!(!last_reply(&read, &["null", "\"17\""]).await.1);
    }

    #[tokio::test]
    async fn unfit_final_result_is_not_the_error_of_a_client_that_has_worked() {
        let script = r#"echo ready; read line; echo '{"ok":null}'
            read line; echo '{"ok":17}'; read line"#;
        let enqueue = Request::keyless("enqueue", json!(1));
        let drain = Request::keyless("drain", Value::Null);

        for is_final in [true, false] {
            let pool = pool();
            let client = pool.connect(NODE.into(), || shell(script), Duration::from_secs(20));
            let mut client = client.await.unwrap();
            client.invoke_request(&enqueue).await;
            client.set_context(RequestContext {
                is_final,
                ..RequestContext::default()
            });

            let reply = client.invoke_request(&drain).await;
            assert_eq!(reply.code == UNFIT_RESULT, is_final, "{reply:?}");
            assert_eq!(pool.finish().await.is_ok(), is_final);
        }
    }

    #[tokio::test]
    async fn full_pipes_in_both_directions_are_no_deadlock() {
        // The program begins its response before it has read the request.
        let script = r#"echo ready; head -c 1 >/dev/null; printf '%200000s' ''
            head -n 1 >/dev/null; echo '{"ok":null}'; read line"#;
        let pool = pool();
        let client = pool.connect(NODE.into(), || shell(script), Duration::from_secs(1));
        let write = Request::of("write", Key(1), json!("x".repeat(200_000)));
        let reply = client.await.unwrap().invoke_request(&write).await;
        pool.finish().await.unwrap();
        assert!(matches!(reply.outcome, Outcome::Ok(_)), "{reply:?}");
    }

    #[tokio::test]
    async fn hung_program_leaves_its_stacks_in_the_log() {
        // The operation holds the lock that every response needs.
        let source = include_str!("../../../python/ordeal_client.py").to_owned()
            + "def stuck(*_): _lock.acquire(); time.sleep(99)\nClient.read = stuck\nserve(Client)";
        let pool = pool();
        let log = tempfile::NamedTempFile::new().unwrap();
        pool.log.set_paths(log.path().to_owned(), Vec::new());
        let command = || vec!["python3".to_owned(), "-c".to_owned(), source];
        let client = pool.connect(NODE.into(), command, Duration::from_secs(3));
        let read = Request::of("read", Key(1), Value::Null);
        client.await.unwrap().invoke_request(&read).await;
        pool.finish().await.unwrap_err();
        let log = std::fs::read_to_string(log).unwrap();
        assert!(log.contains(" in stuck\n"), "{log}");
    }

    #[tokio::test]
    async fn busy_child_of_a_script_may_respond_after_the_grace_period() {
        let source = "import os, time\nprint('ready', flush=True)\ninput()\nos.nice(19)\n\
                      end = time.time() + 12\ntime.sleep(9)\nwhile time.time() < end: pass\n\
                      print('{\"info\":\"late\"}', flush=True)\ninput()";
        let pool = pool();
        let wrapper = ["sh", "-c", "python3 -c \"$0\"; exit", source];
        let command = || wrapper.map(str::to_owned).into();
        let client = pool.connect(NODE.into(), command, Duration::from_secs(1));
        let read = Request::of("read", Key(1), Value::Null);
        client.await.unwrap().invoke_request(&read).await;
        pool.finish().await.unwrap();
    }

    /// Sends one request to a program that runs `script`, and returns the resulting error.
    async fn violation(script: &str) -> ClientError {
        let pool = pool();
        let client = pool.connect(NODE.into(), || shell(script), Duration::from_secs(1));
        let mut client = match client.await {
            Ok(client) => client,
            Err(error) => return error,
        };
        let cas = Request::of("cas", Key(1), json!([1, 2]));
        assert!(client.invoke_request(&cas).await.outcome.is_info());
        pool.finish().await.unwrap_err()
    }

    #[tokio::test]
    async fn protocol_violations_are_errors() {
        let scripts = [
            "echo hello",
            "exit 3",
            "echo ready; read l; echo out of luck >&2; exit 3",
            "echo ready; read l; exec >&-; read l",
            "echo ready; read l; echo oh dear; read l",
            r#"echo ready; read l; echo '{"id":9,"ok":true}'; read l"#,
            r#"echo ready; read l; echo '{"ok":1}'; read l"#,
            r#"echo ready; read l; echo '{"ok":true,"node":"n7"}'; read l"#,
            "echo ready; read l; read l",
        ];
        let runs = scripts.map(|script| tokio::spawn(violation(script)));
        let mut errors = String::new();
        for (script, run) in scripts.into_iter().zip(runs) {
            errors += &format!("{script}\n  => {}\n", run.await.unwrap());
        }
        insta::assert_snapshot!(errors);
    }
}
