//! What is put on a system, and what must then hold: requests, and checks of what came of them.
//!
//! [`Workload`](crate::Workload) is the same for registers and a set alone.

use crate::check::{Check, Watch};
use crate::intent::{Generator, LastValues};
use crate::observable_write::ObservableWrite;
use crate::operation::{Key, Kind, Ret};
use crate::request::Request;
use ordeal_checker::history::{Event, Outcome};
use serde_json::Value;
use std::collections::BTreeSet;

/// So many requests of a stream have every kind among them.
const FIRST: usize = 100;

/// What clients do, and what must then hold.
pub trait Load: Send + Sync {
    /// The endless stream of requests of one worker: the same for the same seed and worker, but for
    /// what depends on the answers.
    fn requests(&self, seed: u64, worker: u32) -> Box<dyn Requests>;

    /// The stream of a worker that only reads, beside others that write; `None` where nothing is
    /// read before the end.
    fn reads(&self, _seed: u64, _worker: u32) -> Option<Box<dyn Requests>> {
        None
    }

    /// The kinds of requests that clients make all the while: a run without a success of each
    /// shows little.
    fn kinds(&self) -> BTreeSet<Kind> {
        let mut stream = self.requests(0, 0);
        let first = std::iter::repeat_with(|| stream.next_request().kind());
        first.take(FIRST).collect()
    }

    /// The name of the workload that asked this, where several are at work all the while.
    fn part_of(&self, _asked: &Event) -> Option<&'static str> {
        None
    }

    /// What to ask of every node once the cluster has recovered; `used` are the keys that the run
    /// used.
    fn last_requests(&self, used: &BTreeSet<Key>) -> Vec<Request>;

    /// A write and a read that show that a node serves; the `count`th of a run.
    fn probes(&self, count: u64) -> [Request; 2];

    /// Each request once, one after another on a new system, with the right result.
    fn examples(&self) -> Vec<(Request, Value)>;

    /// Each request that changes something, with what shows whether it did; the `count`th time, on
    /// objects and with values of its own.
    fn observable_writes(&self, _count: u64) -> Vec<ObservableWrite> {
        Vec::new()
    }

    /// What a target must be able to do: how a system that is right answers, and what it holds from
    /// then on. Nothing where it declines, and changes nothing; at first it holds `null`.
    fn serve(&self, held: &mut Value, request: &Request) -> Option<Value>;

    /// Whether a system that is right may answer so. It holds then what follows from that; nothing
    /// of use where it may not.
    fn allows(&self, held: &mut Value, request: &Request, answer: &Value) -> bool {
        self.serve(held, request).as_ref() == Some(answer)
    }

    /// What can be judged while a run goes on; `None` if nothing can.
    fn watch(&self) -> Option<Box<dyn Watch>> {
        None
    }

    /// What must hold.
    fn checks(&self) -> Vec<Box<dyn Check>>;
}

/// One worker's stream of requests.
pub trait Requests: Send {
    /// What to do next.
    fn next_request(&mut self) -> Request;

    /// What came of the last one.
    fn learn(&mut self, _request: &Request, _outcome: &Outcome<Value>) {}

    /// What has to be asked once the cluster has recovered, at the node that was asked all the
    /// while, because of what this worker has left open: whoever still holds a lock releases it.
    /// Each is asked once.
    fn settle(&mut self) -> Vec<Request> {
        Vec::new()
    }

    /// What to do next, in words, where no answer is known.
    fn next_in_words(&mut self) -> String {
        self.next_request().to_string()
    }
}

/// A stream that does not depend on the answers.
impl<F: FnMut() -> Request + Send> Requests for F {
    fn next_request(&mut self) -> Request {
        self()
    }
}

/// A stream of intents, with what its worker has seen.
pub(crate) struct Intents {
    generator: Box<dyn Generator>,
    seen: LastValues,
    longest: u32,
}

impl Intents {
    /// Numbers may be stored as texts of so many letters.
    pub(crate) fn of(generator: Box<dyn Generator>, longest: u32) -> Box<dyn Requests> {
        Box::new(Intents {
            generator,
            seen: LastValues::default(),
            longest,
        })
    }
}

impl Requests for Intents {
    fn next_request(&mut self) -> Request {
        Request {
            longest: self.longest,
            ..(&self.generator.next_intent().with(&self.seen)).into()
        }
    }

    fn learn(&mut self, request: &Request, outcome: &Outcome<Value>) {
        if let (Some(op), Some(value)) = (request.op(), outcome.ok())
            && let Ok(ret) = Ret::from_value(&op, value)
        {
            self.seen.learn(&op, &ret);
        }
    }

    fn next_in_words(&mut self) -> String {
        self.generator.next_intent().to_string()
    }
}
