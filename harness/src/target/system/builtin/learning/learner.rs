//! The experiments on a cluster that is known to serve, each of which yields some rules.

use super::super::learned::Learned;
use super::super::matcher::Matchers;
use super::super::operation::{At, Operation};
use super::super::response::Response;
use super::super::service::Arguments;
use super::super::table::Purpose;
use super::bench::{Bench, PATIENCE, READ_INTERVAL, Trial, contains, describe};
use super::generalize;
use super::laboratory::{Laboratory, LearningError};
use super::varying;
use super::writes::Writes;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time that a node is left alone, so that it can notice the loss of its peers.
const ALONE_TIME: Duration = Duration::from_secs(1);

/// The time that the other nodes get to elect a new leader.
const ELECTION_TIME: Duration = Duration::from_secs(15);

/// A node's response to a read of a key that exists, which does not contain the value.
struct Miss {
    node: usize,
    response: Response,
    /// The words that describe the situation in a message.
    situation: &'static str,
}

/// The experiments that follow the first writes, and the rules so far.
pub(super) struct Learner {
    bench: Bench,
    writes: Writes,
    /// The responses to reads of keys that do not exist.
    absences: Vec<Response>,
    learned: Learned,
}

impl Learner {
    pub(super) fn new(bench: Bench, writes: Writes) -> Self {
        Learner {
            learned: Learned::for_templates(bench.service.requests()),
            bench,
            writes,
            absences: Vec::new(),
        }
    }

    /// Runs the remaining experiments, and returns the rules that the user has not written.
    pub(super) async fn learn(
        mut self,
        laboratory: &dyn Laboratory,
        has_local_reads: bool,
    ) -> Result<Learned, LearningError> {
        self.sample_absences().await;
        let misses = self.await_replication().await;
        self.learn_read_and_write()?;
        for purpose in [Purpose::Delete, Purpose::Cas, Purpose::Create] {
            self.learn_change(purpose).await?;
        }
        self.learn_status().await?;

        // The control comes last, because pausing nodes may change the leader.
        if self.bench.service.requests().read.absent.is_none() {
            let mut present = Vec::new();
            if !has_local_reads {
                present = misses;
                present.extend(self.read_alone(laboratory).await?);
            }
            self.learn_absent(&present)?;
        }

        let varying = self.words_of_the_leader(laboratory).await?;
        for rules in self.learned.all_rules() {
            varying::loosen(rules, &varying);
        }
        Ok(self.learned)
    }

    /// Keeps those of `rules` that the user has not written for `purpose`.
    fn adopt(&mut self, purpose: Purpose, mut rules: Operation) {
        let written = self.bench.service.requests().get(purpose);
        let written = written.expect("only existing templates are learned");
        rules.at = rules.at.filter(|_| written.at.is_none());
        rules.ok = rules.ok.filter(|_| written.ok.is_none());
        rules.value = rules.value.filter(|_| written.value.is_none());
        rules.decode = rules.decode.filter(|_| written.decode.is_none());
        self.learned.rules_of(purpose).complete_with(&rules);
    }

    /// Returns the read with the rules that the user wrote, and those learned so far.
    fn read(&mut self) -> Operation {
        let mut read = self.bench.service.requests().read.clone();
        read.complete_with(self.learned.rules_of(Purpose::Read));
        read
    }

    fn unclear(&self, rule: &str, problem: &str) -> LearningError {
        let table = self.bench.service.api.transport.key();
        LearningError::Unclear(format!("cannot learn {table}.{rule}: {problem}"))
    }

    /// Collects the responses for keys that nobody wrote, from nodes that serve reads right then.
    async fn sample_absences(&mut self) {
        let mut present = [self.writes.present().clone()];
        for _ in 0..2 {
            let readers_before = BTreeSet::from_iter(present[0].hits().map(|(node, _)| node));
            let unwritten = self.bench.fresh();
            let answers = self.bench.ask_all(Purpose::Read, &unwritten).await;
            self.bench.read(&mut present).await;

            for (node, _) in present[0].hits() {
                if readers_before.contains(&node) {
                    self.absences.extend(answers[node].clone());
                }
            }
        }
    }

    /// Returns matchers for the responses that resemble those for an absent key.
    fn like_absent(&self) -> Matchers {
        generalize::success(&Vec::from_iter(&self.absences), &[])
    }

    /// Reads a written key until no node answers as for an absent one, so that a replica that lags
    /// is not taken for one that refuses reads. Returns the responses that still lack the value.
    async fn await_replication(&mut self) -> Vec<Miss> {
        let like_absent = self.like_absent();
        let mut present = [self.writes.present().clone()];
        let end = Instant::now() + PATIENCE;
        let misses = loop {
            let misses = misses(&present[0], "seconds after its write");
            let is_behind = misses
                .iter()
                .any(|miss| like_absent.matches(&miss.response));
            if !is_behind || Instant::now() >= end {
                break misses;
            }
            sleep(READ_INTERVAL).await;
            self.bench.read(&mut present).await;
        };

        let [present] = present;
        self.writes.update_present(present);
        misses
    }

    fn learn_read_and_write(&mut self) -> Result<(), LearningError> {
        let at = |is_any| Some(if is_any { At::Any } else { At::Leader });
        let is_single = self.bench.nodes().len() == 1;
        let has_many_readers = self.writes.all().any(|trial| trial.hits().count() > 1);

        let acknowledged = Vec::from_iter(self.writes.successes().map(|(_, response)| response));
        let lost = self.writes.all().filter(|trial| !trial.is_readable());
        let refusals = Vec::from_iter(lost.filter_map(|trial| trial.answer.as_ref().ok()));
        let write = Operation {
            at: at(self.writes.has_many_writers() || is_single),
            ok: Some(generalize::success(&acknowledged, &refusals)),
            ..Operation::default()
        };

        let mut hits = Vec::new();
        for trial in self.writes.all() {
            hits.extend(
                trial
                    .hits()
                    .map(|(_, hit)| (hit, trial.arguments.value.as_str())),
            );
        }
        let has_large_values = self.bench.service.settings.has_large_values;
        let read = Operation {
            at: at(has_many_readers || is_single),
            ..generalize::reading(&hits, has_large_values)
        };

        self.adopt(Purpose::Write, write);
        self.adopt(Purpose::Read, read);

        // The value may be in a form that no rule can extract, or the user's own rule may be wrong.
        let read = self.read();
        let present = self.writes.present();
        let value = &present.arguments.value;
        let mut hits = present.hits().map(|(_, hit)| hit);
        match hits.find(|hit| read.stored_text(hit).as_ref() != Some(value)) {
            None => Ok(()),
            Some(hit) => Err(self.unclear(
                "read.value",
                &format!(
                    "the rule does not select {value} in {hit}; write a JSON pointer or a regular \
                     expression that does"
                ),
            )),
        }
    }

    /// Learns `ok` for a delete or a compare-and-set, if the client has one.
    async fn learn_change(&mut self, purpose: Purpose) -> Result<(), LearningError> {
        let operation = self.bench.service.requests().get(purpose);
        if operation.is_none_or(|operation| operation.ok.is_some()) {
            return Ok(());
        }

        let writers = self.writes.writers();
        let like_absent = self.like_absent();
        let mut acknowledged = Vec::new();
        // Each writer gets two attempts, which shows the fields that vary.
        for node in writers.iter().chain(&writers) {
            acknowledged.push(self.change(purpose, *node).await?);
        }

        let mut refusals = Vec::new();
        for node in self.bench.nodes().filter(|node| !writers.contains(node)) {
            let arguments = Arguments {
                old: "1".to_owned(),
                version: "1".to_owned(),
                ..self.bench.fresh()
            };
            refusals.extend(self.bench.ask(node, purpose, &arguments).await);
        }
        let refusals = Vec::from_iter(&refusals);
        let mut ok = generalize::success(&Vec::from_iter(&acknowledged), &refusals);

        // Deleting an absent key succeeds too, even if the response is the one for a read of it.
        if purpose == Purpose::Delete {
            let unwritten = self.bench.fresh();
            let writer = *writers.first().expect("every round has a success");
            let answer = self.bench.ask(writer, purpose, &unwritten).await.ok();
            let is_plausible = |it: &Response| !it.is_error() || like_absent.matches(it);
            if let Some(response) = answer.filter(|it| is_plausible(it) && !ok.matches(it)) {
                ok.0.extend(generalize::absence(&[&response], None, &refusals).0);
            }
        }

        self.learned.rules_of(purpose).ok = Some(ok);
        Ok(())
    }

    /// Prepares a key for `purpose`, changes it through `node`, and returns the response once a
    /// read has shown the effect.
    async fn change(&mut self, purpose: Purpose, node: usize) -> Result<Response, LearningError> {
        let mut arguments = self.bench.fresh();
        let mut readers = BTreeSet::new();
        if purpose != Purpose::Create {
            let write = vec![(node, arguments.clone())];
            let mut written = self.bench.try_each(Purpose::Write, write).await;
            self.bench.read_back(&mut written).await;

            readers.extend(written[0].hits().map(|(node, _)| node));
            let read = self.read();
            let version = |(_, hit)| read.version.as_ref()?.select(hit);
            arguments.version = written[0].hits().find_map(version).unwrap_or_default();
            arguments.old = arguments.value;
            arguments.value = self.bench.fresh().value;
        }

        let mut changed = self.bench.try_each(purpose, vec![(node, arguments)]).await;
        let took_effect = if purpose == Purpose::Delete {
            self.await_absence(&mut changed, &readers).await
        } else {
            self.bench.read_back(&mut changed).await;
            changed[0].is_readable()
        };

        match changed.remove(0).answer {
            Ok(response) if took_effect && !response.is_error() => Ok(response),
            answer => {
                let effect = if took_effect {
                    ""
                } else {
                    ", and had no effect"
                };
                let answer = describe(&answer);
                let problem = format!(
                    "on n{}, it got {answer}{effect}; check the request",
                    node + 1
                );
                Err(self.unclear(&format!("{}.ok", purpose.key()), &problem))
            }
        }
    }

    /// Returns true once all `readers` respond without the old value of the `deleted` key. Keeps
    /// their responses, which may differ from those for a key that never existed.
    async fn await_absence(&mut self, deleted: &mut [Trial], readers: &BTreeSet<usize>) -> bool {
        deleted[0].arguments.value = deleted[0].arguments.old.clone();
        let end = Instant::now() + PATIENCE;
        while Instant::now() < end && !readers.is_empty() {
            self.bench.read(deleted).await;
            let responses = readers
                .iter()
                .flat_map(|node| deleted[0].reads[*node].clone());
            let responses = Vec::from_iter(responses);
            if responses.len() == readers.len() && !deleted[0].is_readable() {
                self.absences.extend(responses);
                return true;
            }
            sleep(READ_INTERVAL).await;
        }
        false
    }

    async fn learn_status(&mut self) -> Result<(), LearningError> {
        let status = self.bench.service.requests().status.as_ref();
        if status.is_none_or(|status| status.is_leader.is_some() || status.ok.is_some()) {
            return Ok(());
        }

        let answers = self
            .bench
            .ask_all(Purpose::Status, &Arguments::default())
            .await;
        let Some(is_leader) = generalize::leadership(&Vec::from_iter(answers.iter().flatten()))
        else {
            let problem = format!(
                "no field or word says that exactly one node leads, and n1 answered {}; write the \
                 rule, such as is_leader = {{ equal = [\"/leader\", \"/id\"] }}, or remove \
                 `status`",
                describe(&answers[0])
            );
            return Err(self.unclear("status.is_leader", &problem));
        };
        self.learned.rules_of(Purpose::Status).is_leader = Some(is_leader);
        Ok(())
    }

    /// Reads a written key at each node while all others are paused.
    async fn read_alone(&self, laboratory: &dyn Laboratory) -> Result<Vec<Miss>, LearningError> {
        let mut present = self.writes.present().clone();
        for node in self.bench.nodes() {
            for other in self.bench.nodes().filter(|other| *other != node) {
                laboratory.pause(other).map_err(LearningError::Unclear)?;
            }
            sleep(ALONE_TIME).await;
            present.reads[node] = self
                .bench
                .ask(node, Purpose::Read, &present.arguments)
                .await;
            laboratory.resume_all().map_err(LearningError::Unclear)?;
        }
        Ok(misses(&present, "while the other nodes are paused"))
    }

    /// Returns the words in which the acknowledgment of another leader differs, such as its name.
    async fn words_of_the_leader(
        &mut self,
        laboratory: &dyn Laboratory,
    ) -> Result<BTreeSet<String>, LearningError> {
        let first = self.writes.present().clone();
        let settings = &self.bench.service.settings;
        let can_fail_over = !settings.has_fixed_leader && settings.addresses.len() >= 3;
        let Ok(acknowledgment) = &first.answer else {
            return Ok(BTreeSet::new());
        };
        if !can_fail_over || self.writes.has_many_writers() || !varying::may_name(acknowledgment) {
            return Ok(BTreeSet::new());
        }

        // This is the last experiment, so the node need not return.
        laboratory
            .kill(first.node)
            .map_err(LearningError::Unclear)?;
        let mut words = None;
        let end = Instant::now() + ELECTION_TIME;
        while words.is_none() && Instant::now() < end {
            sleep(READ_INTERVAL).await;
            for node in self.bench.nodes().filter(|node| *node != first.node) {
                let arguments = self.bench.fresh();
                let answer = self.bench.ask(node, Purpose::Write, &arguments).await;
                let read = self.bench.ask(node, Purpose::Read, &arguments).await;
                if let (Ok(answer), Ok(read)) = (answer, read)
                    && contains(&read, &arguments.value)
                {
                    words = Some(varying::differing_words(acknowledgment, &answer));
                }
            }
        }
        Ok(words.unwrap_or_default())
    }

    /// Learns `absent` from those `absences` that differ from all responses for a `present` key.
    fn learn_absent(&mut self, present: &[Miss]) -> Result<(), LearningError> {
        let value = self.read().value;
        let absences = Vec::from_iter(&self.absences);
        let hits = self.writes.all().flat_map(Trial::hits).map(|(_, hit)| hit);
        let marker = self.writes.present();
        let cuts = marker
            .hits()
            .flat_map(|(_, hit)| hit.cuts_before(&marker.arguments.value));
        let cuts = Vec::from_iter(cuts);
        let misses = present.iter().map(|miss| &miss.response);
        let others = Vec::from_iter(hits.chain(misses).chain(&cuts));

        let absent = generalize::absence(&absences, value.as_ref(), &others);
        if !absent.0.is_empty() {
            self.learned.rules_of(Purpose::Read).absent = Some(absent);
            return Ok(());
        }

        let unchecked = generalize::absence(&absences, value.as_ref(), &[]);
        let problem = match present
            .iter()
            .find(|miss| unchecked.matches(&miss.response))
        {
            Some(Miss {
                node,
                response,
                situation,
            }) => format!(
                "an absent key gets {response}, but n{} also answers that for a key that exists, \
                 {situation}.\n  If the nodes do not form one cluster, correct their commands.\n  \
                 If the system does not promise fresh reads, add this line at the \
                 top: guarantees.reads = \"local\"\n  If it does, such a read is a bug. To report \
                 it, add this to `read`: absent = {unchecked}",
                node + 1
            ),
            None if cuts.iter().any(|cut| unchecked.matches(cut)) => format!(
                "nothing marks the end of a response, so one that a kill cuts short looks like an \
                 absent key. Make the server send a length or a line break. To risk that false \
                 alarm instead, add this to `read`: absent = {unchecked}"
            ),
            None => "no response for an absent key differs in its form from that for a present \
                     one; write the rule, such as absent = { status = 404 }"
                .to_owned(),
        };
        Err(self.unclear("read.absent", &problem))
    }
}

/// Returns the responses to reads of the key of `trial` that lack its value.
fn misses(trial: &Trial, situation: &'static str) -> Vec<Miss> {
    let readers = BTreeSet::from_iter(trial.hits().map(|(node, _)| node));
    let mut misses = Vec::new();
    for (node, read) in trial.reads.iter().enumerate() {
        if let (Ok(response), false) = (read, readers.contains(&node)) {
            let response = response.clone();
            misses.push(Miss {
                node,
                response,
                situation,
            });
        }
    }
    misses
}
