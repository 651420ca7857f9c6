//! Client programs that wait for work, by the node that they talk to, and from where. Workers drop
//! a client after each failure; to start an interpreter each time would be most of a run.

use super::answer::ProgramResponse;
use super::description::ClientProgram;
use super::program::{Program, ProtocolViolation, StderrLog, network};
use super::request::ProgramRequest;
use crate::target::{Boxed, Client, ClientError, Completion, Outcome, Reply};
use ordeal_workloads::{Op, Request};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// All client programs of a run.
pub(super) struct Pool {
    /// So many may ask one program at once.
    at_once: u32,
    programs: Mutex<Programs>,
    violation: ProtocolViolation,
    pub(super) log: StderrLog,
    /// An interpreter or a JVM takes its time to start on a busy machine.
    ready_within: Duration,
    /// Whether they store long texts in the place of some numbers.
    takes_texts: bool,
}

/// By the network namespace that they were started in, and the node that they talk to.
type Programs = BTreeMap<(Option<PathBuf>, SocketAddr), Vec<PooledProgram>>;

/// A program, and how many use it: each user holds a clone of `users`.
#[derive(Clone)]
struct PooledProgram {
    program: Program,
    users: Arc<()>,
}

/// One user of a program. A client shares it with its requests, so that it stays taken until the
/// client is dropped and all of them are answered.
struct ProgramSlot(#[allow(dead_code, reason = "it is counted")] Arc<()>);

impl Pool {
    pub(super) fn new(client: &ClientProgram, ready_within: Duration) -> Self {
        Pool {
            at_once: client.at_once,
            ready_within,
            takes_texts: client.texts,
            programs: Mutex::default(),
            violation: ProtocolViolation::default(),
            log: StderrLog::default(),
        }
    }

    /// A program that has room, or a new one.
    ///
    /// # Errors
    /// If none can be started, or one has said what no client says.
    pub(super) async fn connect(
        &self,
        node: SocketAddr,
        command: impl FnOnce() -> Vec<String>,
        within: Duration,
    ) -> Result<PooledClient, ClientError> {
        self.violation.check(&self.log)?;
        let way = (network(), node);
        let PooledProgram { program, users } = match self.idle(&way) {
            Some(idle) => idle,
            None => {
                let command = command();
                let (log, violation) = (&self.log, &self.violation);
                let program = Program::start(&command, node, log, violation, self.ready_within);
                let (program, users) = (program.await?, Arc::default());
                let pooled = PooledProgram { program, users };
                let mut programs = self.programs.lock();
                programs.entry(way).or_default().push(pooled.clone());
                pooled
            }
        };
        Ok(PooledClient {
            program,
            slot: Arc::new(ProgramSlot(users)),
            within,
            takes_texts: self.takes_texts,
        })
    }

    /// Waits until no program owes an answer any more, be it that one is found out.
    ///
    /// # Errors
    /// If one has said what no client says, or does not answer.
    pub(super) async fn finish(&self) -> Result<(), ClientError> {
        let pooled_programs = std::mem::take(&mut *self.programs.lock())
            .into_values()
            .flatten();
        let programs: Vec<Program> = pooled_programs.map(|pooled| pooled.program).collect();
        for program in &programs {
            program.has_answered().await;
        }
        self.violation.check(&self.log)
    }

    fn idle(&self, way: &(Option<PathBuf>, SocketAddr)) -> Option<PooledProgram> {
        let mut programs = self.programs.lock();
        let pooled_programs = programs.get_mut(way)?;
        pooled_programs.retain(|pooled| !pooled.program.has_ended());
        let has_room =
            |pooled: &&PooledProgram| Arc::strong_count(&pooled.users) <= self.at_once as usize;
        pooled_programs.iter().find(has_room).cloned()
    }
}

/// A worker's client: a slot at a program.
pub(super) struct PooledClient {
    program: Program,
    slot: Arc<ProgramSlot>,
    within: Duration,
    takes_texts: bool,
}

impl PooledClient {
    /// Asks for the set-up once.
    pub(super) async fn set_up(&mut self, within: Duration) -> Result<(), String> {
        let request = ProgramRequest::about("setup");
        let answer = self.program.ask(request, within, Some(self.slot.clone()));
        let answer = tokio::time::timeout(within, answer).await;
        match answer.map(|answer| answer.map(|answer| answer.reply.outcome)) {
            Ok(Some(Outcome::Ok(_))) => Ok(()),
            Ok(Some(Outcome::Fail(why) | Outcome::Info(why))) => Err(why.0),
            Ok(None) => Err("the client program ended".to_owned()),
            Err(_) => Err(format!("no answer within {within:?}")),
        }
    }

    /// What the program says of a request; what is no such thing is its own mistake.
    async fn answered<T>(
        &self,
        operation: &Request,
        read: impl FnOnce(ProgramResponse) -> Result<T, String>,
    ) -> Result<T, (&'static str, String)> {
        let request = ProgramRequest::operation(operation, self.takes_texts);
        let slot = Some(self.slot.clone() as Arc<dyn Send + Sync>);
        let answer = self.program.ask(request.clone(), self.within, slot).await;
        let nothing = || "the client program gave no answer".to_owned();
        let answer = answer.ok_or_else(|| ("CLIENT_ENDED", nothing()))?;
        let answer = if self.takes_texts && !operation.is_answered_in_text() {
            answer.in_numbers()
        } else {
            answer
        };
        read(answer).map_err(|why| {
            self.program.report_wrong_answer(&request, &why);
            ("CLIENT_WRONG", why)
        })
    }
}

impl Client for PooledClient {
    fn invoke<'a>(&'a mut self, op: &'a Op) -> Boxed<'a, Completion> {
        Box::pin(async move {
            let completion = self
                .answered(&op.into(), |answer| answer.completion(op))
                .await;
            completion.unwrap_or_else(|(code, why)| Completion::info(code, why))
        })
    }

    fn invoke_request<'a>(&'a mut self, request: &'a Request) -> Boxed<'a, Reply> {
        Box::pin(async move {
            let reply = self.answered(request, |answer| answer.reply(request)).await;
            reply.unwrap_or_else(|(code, why)| Reply::info(code, why))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ordeal_workloads::Key;

    /// What is said at the end of a client that answers after its caller has gone.
    async fn finished_after(answer: &str) -> Result<(), String> {
        let client = ClientProgram {
            command: Vec::new(),
            without: Vec::new(),
            tells_leader: false,
            sets_up: false,
            at_once: 1,
            texts: false,
        };
        let pool = Pool::new(&client, Duration::from_secs(20));
        let script = format!("echo ready; read line; sleep 0.5; echo '{answer}'; read line");
        let command = || ["sh", "-c", &script].map(str::to_owned).to_vec();
        let (node, within) = (([127, 0, 0, 1], 1).into(), Duration::from_millis(50));
        let mut client = pool.connect(node, command, within).await.unwrap();
        let read = Op::Read { key: Key(1) };
        let answer = tokio::time::timeout(within, client.invoke(&read)).await;
        assert!(answer.is_err(), "{answer:?}");
        drop(client);
        pool.finish().await.map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn the_last_answer_is_waited_for_and_looked_at() {
        assert_eq!(finished_after("{\"ok\":1}").await, Ok(()));
        let garbage = finished_after("oh dear").await.unwrap_err();
        assert!(
            garbage.contains("said \"oh dear\", which is no answer"),
            "{garbage}"
        );
    }
}
