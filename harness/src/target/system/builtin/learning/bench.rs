//! Sends the requests of the experiments, and tells from the reads which writes took effect.

use super::super::response::Response;
use super::super::service::{Arguments, Service};
use super::super::table::Purpose;
use super::super::wire::NoResponse;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// The timeout of a request, and the time that a write may take to become readable.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// The time that a value may take to reach the other nodes, once one node has it.
const SPREAD_TIME: Duration = Duration::from_secs(1);
/// The delay between two attempts to read a value.
pub(super) const READ_INTERVAL: Duration = Duration::from_millis(200);

pub(super) type Answer = Result<Response, NoResponse>;

/// A write of a unique value to one node.
#[derive(Clone)]
pub(super) struct Trial {
    /// The zero-based index of the node.
    pub(super) node: usize,
    pub(super) arguments: Arguments,
    pub(super) answer: Answer,
    /// The latest answer of each node to a read of the key.
    pub(super) reads: Vec<Answer>,
}

impl Trial {
    /// Returns each node whose read contains the value, with its response.
    pub(super) fn hits(&self) -> impl Iterator<Item = (usize, &Response)> {
        let value = &self.arguments.value;
        let responses = self.reads.iter().enumerate();
        let responses = responses.filter_map(|(node, read)| Some((node, read.as_ref().ok()?)));
        responses.filter(move |(_, response)| contains(response, value))
    }

    pub(super) fn is_readable(&self) -> bool {
        self.hits().next().is_some()
    }
}

/// Returns true if `response` has `value`, as plain text or in base64.
pub(super) fn contains(response: &Response, value: &str) -> bool {
    let forms = [value.to_owned(), BASE64_STANDARD.encode(value)];
    !response.is_error() && forms.iter().any(|form| response.body.contains(form))
}

/// The means to send requests to each node, with unique keys and values.
pub(super) struct Bench {
    pub(super) service: Arc<Service>,
    /// The number of keys and values so far.
    count: u32,
}

impl Bench {
    pub(super) fn new(service: Arc<Service>) -> Self {
        Bench { service, count: 0 }
    }

    pub(super) fn nodes(&self) -> std::ops::Range<usize> {
        0..self.service.settings.addresses.len()
    }

    /// Returns a new key and a new value. They are too long to appear in a response by chance,
    /// their lengths vary so that no rule depends on those, and they fit into 31 bits.
    pub(super) fn fresh(&mut self) -> Arguments {
        self.count += 1;
        let scale = [1, 10, 100, 10][self.count as usize % 4];
        Arguments {
            key: (4_260_000 * scale + self.count).to_string(),
            value: (7_930_000 * scale + self.count).to_string(),
            ..Arguments::default()
        }
    }

    /// Starts a request to `node`, on a connection of its own.
    fn start(&self, node: usize, purpose: Purpose, arguments: &Arguments) -> JoinHandle<Answer> {
        let service = self.service.clone();
        let arguments = arguments.clone();
        tokio::spawn(async move {
            let operation = service.requests().get(purpose);
            let operation = operation.expect("only existing templates are tried");
            let route = (node, &mut service.connect(node));
            service.send(route, operation, &arguments, PATIENCE).await
        })
    }

    pub(super) async fn ask(&self, node: usize, purpose: Purpose, arguments: &Arguments) -> Answer {
        finish(self.start(node, purpose, arguments)).await
    }

    /// Sends one request to all nodes concurrently.
    pub(super) async fn ask_all(&self, purpose: Purpose, arguments: &Arguments) -> Vec<Answer> {
        let started = self
            .nodes()
            .map(|node| self.start(node, purpose, arguments));
        let mut answers = Vec::new();
        for request in Vec::from_iter(started) {
            answers.push(finish(request).await);
        }
        answers
    }

    /// Sends each node a request with its own `arguments`. They go one at a time, so that a system
    /// which mishandles concurrent writes gets as far as a run.
    pub(super) async fn try_each(
        &self,
        purpose: Purpose,
        arguments: Vec<(usize, Arguments)>,
    ) -> Vec<Trial> {
        let mut trials = Vec::new();
        for (node, arguments) in arguments {
            trials.push(Trial {
                node,
                answer: self.ask(node, purpose, &arguments).await,
                arguments,
                reads: Vec::new(),
            });
        }
        trials
    }

    /// Reads the key of each trial once at every node.
    pub(super) async fn read(&self, trials: &mut [Trial]) {
        let mut started = Vec::new();
        for (index, trial) in trials.iter_mut().enumerate() {
            trial.reads.clear();
            let start = |node| (index, self.start(node, Purpose::Read, &trial.arguments));
            started.extend(self.nodes().map(start));
        }
        for (index, request) in started {
            trials[index].reads.push(finish(request).await);
        }
    }

    /// Reads the trials' keys until all nodes have all values, or no more can be expected.
    pub(super) async fn read_back(&self, trials: &mut [Trial]) {
        let mut end = Instant::now() + PATIENCE;
        loop {
            self.read(trials).await;
            if trials.iter().any(Trial::is_readable) {
                end = end.min(Instant::now() + SPREAD_TIME);
            }
            let is_everywhere = |trial: &Trial| trial.hits().count() == self.nodes().len();
            if trials.iter().all(is_everywhere) || Instant::now() >= end {
                return;
            }
            sleep(READ_INTERVAL).await;
        }
    }
}

async fn finish(request: JoinHandle<Answer>) -> Answer {
    request.await.expect("sending a request does not panic")
}

/// Describes `answer` after the words "the request got".
pub(super) fn describe(answer: &Answer) -> String {
    match answer {
        Ok(response) => response.to_string(),
        Err(error) => format!("no usable response ({error})"),
    }
}
