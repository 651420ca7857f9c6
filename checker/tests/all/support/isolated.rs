//! Generates histories from a simulated database that provides one isolation level and no more.
//!
//! Transactions commit one at a time, ten time units apart. The level determines which versions
//! they read, and how far their recorded intervals may be from their commits.

use std::collections::BTreeSet;

use ordeal_checker::history::{HistoryBuilder, Outcome, Reason};
use ordeal_checker::transaction::{Kind, Level, Name, Step};

use super::levels::{Isolation, Order, parts};
use super::many::{Transactions, invocation};
use super::{Random, Record};

/// The number of keys in use at any time.
const KEYS: usize = 3;
/// The number of transactions after which one key is replaced by a new one.
const KEY_LIFETIME: usize = 20;
/// The maximum number of commits that a read lags behind.
const LAG_MAX: usize = 4;
/// The number of sessions that take turns, at the levels at which they only add to visibility.
const SESSIONS: usize = 4;

/// The contents of a key after the first `commits` transactions.
#[derive(Clone, Default)]
struct Version {
    commits: usize,
    contents: Vec<i64>,
    /// Whether it was rolled back, so that it can be read but later appends do not extend it.
    is_undone: bool,
}

struct Database {
    kind: Kind,
    isolation: Isolation,
    has_sessions: bool,
    /// For each number of commits, the recent ones that the last of them saw.
    pasts: Vec<BTreeSet<usize>>,
    random: Random,
    /// The versions of each key, oldest first.
    versions: Vec<Vec<Version>>,
    /// The last value that was written.
    value: i64,
}

/// An access to a key, which is a write if the flag is true.
type Access = (usize, bool);

impl Database {
    fn version(&self, key: usize, commits: usize) -> &Version {
        let mut versions = self.versions[key].iter();
        versions.rfind(|one| one.commits <= commits).unwrap()
    }

    fn stale(&mut self, commits: usize) -> usize {
        commits.saturating_sub(self.random.index(LAG_MAX + 1))
    }

    /// Returns the number of commits that each of `accesses` observes.
    fn views(&mut self, accesses: &[Access], snapshot: usize, commits: usize) -> Vec<usize> {
        let mut views: Vec<usize> = accesses.iter().map(|_| self.stale(commits)).collect();
        for (at, (key, _)) in accesses.iter().enumerate() {
            if accesses[..at].contains(&(*key, true)) {
                views[at] = commits;
            }
        }
        match self.isolation {
            Isolation::Uncommitted | Isolation::Committed => {}
            Isolation::Snapshot | Isolation::Serializable => views.fill(snapshot),
            // As in RAMP, a read is repeated if another one has observed a later writer of its key.
            Isolation::Atomic | Isolation::Causal => {
                let previous = (commits + 1).checked_sub(SESSIONS);
                let mut past = BTreeSet::from_iter(previous.filter(|_| self.has_sessions));
                for _ in 0..=accesses.len() * LAG_MAX {
                    let reads = accesses.iter().zip(&views);
                    past.extend(reads.map(|((key, _), view)| self.version(*key, *view).commits));
                    if self.isolation == Isolation::Causal {
                        past.extend(past.clone().iter().flat_map(|it| &self.pasts[*it]));
                    }
                    past.retain(|writer| writer + LAG_MAX >= commits);
                    for ((key, _), view) in accesses.iter().zip(&mut views) {
                        let wrote = |it: &usize| self.version(*key, *it).commits == *it;
                        *view = past.iter().copied().filter(wrote).fold(*view, usize::max);
                    }
                }
                self.pasts.push(past);
            }
        }
        views
    }

    /// Executes a transaction after `commits` others. Returns its steps, and false if it aborted.
    fn execute(&mut self, snapshot: usize, commits: usize, aborts: bool) -> (Vec<Step>, bool) {
        let first = commits / KEY_LIFETIME;
        self.versions.resize(first + KEYS, vec![Version::default()]);
        let count = 1 + self.random.below(4);
        let access = |_| (first + self.random.index(KEYS), self.random.chance(2));
        let accesses: Vec<Access> = (0..count).map(access).collect();
        let views = self.views(&accesses, snapshot, commits);
        let (mut steps, mut written) = (Vec::new(), Vec::<(usize, Vec<i64>)>::new());
        for (&(key, is_write), view) in accesses.iter().zip(views) {
            let name = Name::Number(i64::try_from(key).unwrap());
            let may_miss = !is_write && self.isolation < Isolation::Atomic;
            let own = written.iter().rfind(|(other, _)| *other == key);
            let own = own.filter(|_| !(may_miss && self.random.chance(4)));
            let latest = self.versions[key].iter().rfind(|one| !one.is_undone);
            let seen = latest.filter(|_| is_write);
            let seen = &seen.unwrap_or(self.version(key, view)).contents;
            let mut contents = own.map_or(seen, |(_, contents)| contents).clone();
            if !is_write {
                steps.push(Step::Read(name, Some(contents.into_iter().collect())));
                continue;
            }
            self.value += 1;
            steps.push(match self.kind {
                Kind::ListAppend => Step::Append(name, self.value),
                Kind::RwRegister => Step::Write(name, self.value),
            });
            contents.retain(|_| self.kind == Kind::ListAppend);
            contents.push(self.value);
            written.push((key, contents));
        }
        let is_newer = |(key, _): &(usize, _)| self.version(*key, commits).commits > snapshot;
        let has_conflict = self.isolation == Isolation::Snapshot && written.iter().any(is_newer);
        let is_committed = !aborts && !has_conflict;
        if is_committed || self.isolation == Isolation::Uncommitted {
            let is_undone = !is_committed && self.random.chance(2);
            for (key, contents) in written {
                self.versions[key].push(Version {
                    commits: commits + 1,
                    contents,
                    is_undone,
                });
            }
        }
        (steps, is_committed)
    }
}

/// Returns a history of `count` transactions that satisfies `level`. Some fail, and some are
/// indeterminate.
pub(crate) fn history(kind: Kind, level: Level, count: usize, seed: u64) -> Transactions {
    let (isolation, order) = parts(level);
    let is_atomic = matches!(isolation, Isolation::Atomic | Isolation::Causal);
    let has_sessions = is_atomic && order == Order::Process;
    let mut database = Database {
        kind,
        isolation,
        has_sessions,
        pasts: vec![BTreeSet::new()],
        random: Random(seed),
        versions: Vec::new(),
        value: 0,
    };
    let mut random = Random(!seed);
    let mut all = Vec::new();
    for commits in 0..count {
        let snapshot = match isolation {
            Isolation::Snapshot => database.stale(commits),
            _ => commits,
        };
        // The first transaction is acknowledged, so that the history proves something.
        let (steps, is_committed) =
            database.execute(snapshot, commits, commits > 0 && random.chance(10));
        let shift = u64::from(order == Order::Any) * random.below(100);
        let from = 10 * snapshot as u64 + random.below(20) + shift;
        let to = 10 * commits as u64 + 20 + random.below(20) + shift;
        let invocation = invocation(&steps);
        let outcome = match is_committed {
            _ if commits > 0 && random.chance(20) => Outcome::Info(Reason::default()),
            true => Outcome::Ok(steps),
            false => Outcome::Fail(Reason::default()),
        };
        all.push((from, to, commits % SESSIONS, invocation, outcome));
    }
    all.sort_by_key(|(from, ..)| *from);
    let mut builder = HistoryBuilder::new();
    // The time at which each process becomes free.
    let mut free: Vec<u64> = Vec::new();
    for (from, to, session, invocation, outcome) in all {
        let is_free = |at: &usize| free.get(*at).is_none_or(|since| *since < from);
        let mut processes = (0..usize::MAX).filter(|at| !has_sessions || at % SESSIONS == session);
        let at = processes.find(is_free).unwrap();
        free.resize(free.len().max(at + 1), 0);
        free[at] = if matches!(outcome, Outcome::Info(_)) {
            u64::MAX
        } else {
            to
        };
        let skew = u64::from(order == Order::Process) * (at as u64 % 4 * 30);
        builder.begin(at as u64, from + skew, invocation);
        builder.end(at as u64, to + skew, outcome);
    }
    builder.finish()
}
