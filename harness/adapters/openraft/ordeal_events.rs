//! Reports the steps of an openraft 0.10 node to ordeal, which checks Raft's invariants on them.
//!
//! Add this file to your crate as `mod ordeal_events;`, and use its [`Raft`]:
//!
//! ```diff
//! -type Raft = openraft::Raft<Types, StateMachine>;
//! +type Raft = ordeal_events::Raft<Types, StateMachine>;
//! ```
//!
//! It needs only `openraft` and `futures-util`. Unless the variable `ORDEAL_EVENTS` names a file,
//! it passes every call on and reports nothing. [`Raft::with_options`] adds a group's name or a
//! hash of the state machine.
//!
//! openraft's log starts with a configuration at index 0, which is reported as a snapshot at that
//! index. [`AsTerm`] describes how its votes become terms.
//!
//! For a prerelease, give your crate the feature `openraft-alpha`. 0.10.0-alpha.24 also needs
//! `openraft-alpha-24`, and 0.10.0-alpha.20 needs both and `openraft-alpha-20`.

// A crate uses only a part of this interface, and need not declare those features.
#![allow(dead_code, unexpected_cfgs)]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Write as _};
use std::fs::File;
use std::io::{self, Write as _};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak, mpsc};
use std::task::Poll;
use std::time::Duration;

use futures_util::{FutureExt, Stream, StreamExt, TryStreamExt, stream};
use openraft::async_runtime::MpscSender;
use openraft::base::{BoxFuture, BoxStream};
use openraft::entry::RaftEntry;
#[cfg(feature = "openraft-alpha")]
use openraft::entry::RaftPayload;
use openraft::errors::{
    Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError,
};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::{
    LogIdOf, MpscSenderOf, OneshotReceiverOf, SnapshotMetaOf, StoredMembershipOf, VoteOf,
};
use openraft::vote::{RaftLeaderId, RaftTerm, RaftVote, leader_id_adv, leader_id_std};
use openraft::{
    Config, LogIdOptionExt, LogState, Membership, Node, NodeId, OptionalSend, RaftLogReader,
    RaftNetworkFactory, RaftSnapshotBuilder, RaftState, RaftTypeConfig,
};

use version::{AppendResponse, NewError, Snapshot, StreamResult, Transferred, snapshot_data};
pub use version::{NetworkFor, Types};

/// The distance, in entries, between two hashes of the state machine.
const STATE_INTERVAL: u64 = 32;

/// The most entries that `start` lists, which keeps its line within the format's limit.
const START_ENTRIES_MAX: u64 = 100_000;

/// The most entries that are read from the log store at once.
const READ_ENTRIES_MAX: u64 = 1024;

/// The capacity of the queue of unfinished flushes, which a task drains without waiting for them.
const FLUSH_QUEUE_SIZE: usize = 1024;

/// The time between two looks at whether the configuration may have changed.
const MEMBERS_INTERVAL: Duration = Duration::from_millis(20);

// --- The node, and the requests that it receives

/// The optional settings of [`Raft::with_options`].
pub struct Options<C: Types, SM> {
    /// The events file. By default, `ORDEAL_EVENTS` names it.
    pub file: Option<PathBuf>,
    /// The name of the replication group, if the system has several.
    pub group: Option<String>,
    /// The hash of an entry, which must be the same on all members. By default, it covers the
    /// entry's `Display` output. Replace it if that shows a `HashMap`, or omits much of a request.
    pub digest: fn(&C::Entry) -> u64,
    /// The hash of the state machine, which must be the same on all members. It is computed at
    /// snapshots and after every 32nd entry, where a batch for `apply` then ends.
    pub state: Option<fn(&SM) -> u64>,
}

impl<C: Types, SM> Default for Options<C, SM> {
    fn default() -> Self {
        let file = std::env::var_os("ORDEAL_EVENTS").filter(|path| !path.is_empty());
        Options {
            file: file.map(PathBuf::from),
            group: None,
            digest: hash,
            state: None,
        }
    }
}

/// Returns the FNV-1a hash of the text of `value`, which is the same in every process.
pub fn hash(value: &impl Display) -> u64 {
    struct Fnv(u64);

    impl fmt::Write for Fnv {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            for byte in text.bytes() {
                self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
            Ok(())
        }
    }

    let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
    // If `value` fails to format itself, the hash covers the text up to there.
    let _ = write!(hasher, "{value}");
    hasher.0
}

/// An [`openraft::Raft`] that reports its steps. It dereferences to the library's type, and
/// shadows the methods that respond to peers or expose the state machine.
pub struct Raft<C: Types, SM: RaftStateMachine<C>> {
    inner: Arc<openraft::Raft<C, Machine<C, SM>>>,
    reporter: Option<Arc<Reporter>>,
}

impl<C: Types, SM: RaftStateMachine<C>> Raft<C, SM> {
    /// Starts a node, like [`openraft::Raft::new`].
    pub async fn new<LS: RaftLogStorage<C>, N: NetworkFor<C, snapshot_data!(SM)>>(
        id: C::NodeId,
        config: Arc<Config>,
        network: N,
        log_store: LS,
        state_machine: SM,
    ) -> Result<Self, NewError<C>> {
        let options = Options::default();
        Self::with_options(options, id, config, network, log_store, state_machine).await
    }

    /// Starts a node, like [`Raft::new`], with other than the default options.
    pub async fn with_options<LS: RaftLogStorage<C>, N: NetworkFor<C, snapshot_data!(SM)>>(
        options: Options<C, SM>,
        id: C::NodeId,
        config: Arc<Config>,
        network: N,
        log_store: LS,
        state_machine: SM,
    ) -> Result<Self, NewError<C>> {
        let Some(path) = &options.file else {
            let machine = Machine::new(state_machine, None, &options);
            let inner = openraft::Raft::new(id, config, network, log_store, machine).await?;
            return Ok(Raft {
                inner: Arc::new(inner),
                reporter: None,
            });
        };

        let reporter = Arc::new(Reporter::new(path, &id, options.group.as_deref()));
        let mut machine = Machine::new(state_machine, Some(reporter.clone()), &options);
        let mut log = Log::new(log_store, reporter.clone(), options.digest);
        let network = Network {
            inner: network,
            reporter: reporter.clone(),
        };

        if let Err(error) = report_start(&reporter, &mut log, &mut machine).await {
            let problem = format!("cannot read the storage of member {id}: {error}");
            reporter.file.stop(&problem, "repair the storage");
        }

        let inner = Arc::new(openraft::Raft::new(id, config, network, log, machine).await?);
        drop(C::spawn(watch_members(
            Arc::downgrade(&inner),
            reporter.clone(),
        )));
        Ok(Raft {
            inner,
            reporter: Some(reporter),
        })
    }

    /// Calls [`openraft::Raft::vote`], and reports a granted vote.
    pub async fn vote(&self, request: VoteRequest<C>) -> Result<VoteResponse<C>, RaftError<C>> {
        let Some(reporter) = &self.reporter else {
            return self.inner.vote(request).await;
        };

        let sender = reporter.receive(Ballot::of::<C>(&request.vote));
        let last = Position::of::<C>(request.last_log_id.as_ref());
        let response = self.inner.vote(request).await?;

        if response.vote_granted {
            reporter.vote(&sender, last);
        }
        Ok(response)
    }

    /// Calls [`openraft::Raft::append_entries`], and reports an acknowledgment.
    pub async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendResponse<C>, RaftError<C>> {
        let Some(reporter) = &self.reporter else {
            return self.inner.append_entries(request).await;
        };

        let sender = reporter.receive_append(&request);
        let last = request.entries.last().map(RaftEntry::log_id);
        let last = last.or_else(|| request.prev_log_id.clone());
        let response = self.inner.append_entries(request).await?;

        if let Some(index) = version::acknowledged::<C>(&response, last) {
            reporter.ack(&sender, index);
        }
        Ok(response)
    }

    /// Calls [`openraft::Raft::stream_append`], and reports each acknowledgment.
    pub fn stream_append<S>(
        &self,
        requests: S,
    ) -> BoxStream<'static, Result<StreamResult<C>, Fatal<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + OptionalSend + 'static,
    {
        let Some(reporter) = self.reporter.clone() else {
            return Box::pin(self.inner.stream_append(requests));
        };

        // The library responds to each request, in their order.
        let (queue, senders) = mpsc::channel();
        let receiver = reporter.clone();
        let requests = requests.inspect(move |request| {
            // This fails only if nobody reads the responses anymore.
            let _ = queue.send(receiver.receive_append(request));
        });

        let responses = self.inner.stream_append(requests);
        Box::pin(responses.inspect_ok(move |response| {
            if let (Ok(sender), Ok(last)) = (senders.try_recv(), response) {
                reporter.ack(&sender, last.index().unwrap_or(0));
            }
        }))
    }

    /// Calls [`openraft::Raft::install_full_snapshot`], and reports an acknowledgment.
    pub async fn install_full_snapshot(
        &self,
        vote: VoteOf<C>,
        snapshot: Snapshot<C, snapshot_data!(SM)>,
    ) -> Result<SnapshotResponse<C>, Fatal<C>> {
        let Some(reporter) = &self.reporter else {
            return self.inner.install_full_snapshot(vote, snapshot).await;
        };

        let sender = reporter.receive(Ballot::of::<C>(&vote));
        let prefix = Prefix::of::<C>(&snapshot.meta);
        let index = prefix.last.index;
        reporter.receive_snapshot(sender.term, prefix);
        let response = self
            .inner
            .install_full_snapshot(vote.clone(), snapshot)
            .await?;

        if response.vote == vote {
            reporter.ack(&sender, index);
        }
        Ok(response)
    }

    /// Calls [`openraft::Raft::with_state_machine`] for the application's state machine.
    pub async fn with_state_machine<F, V>(&self, function: F) -> Result<V, Fatal<C>>
    where
        F: FnOnce(&mut SM) -> BoxFuture<V> + OptionalSend + 'static,
        V: OptionalSend + 'static,
    {
        self.inner
            .with_state_machine(|machine| function(&mut machine.inner))
            .await
    }

    /// Calls [`openraft::Raft::external_state_machine_request`] for the application's state
    /// machine.
    pub async fn external_state_machine_request<F>(&self, function: F) -> Result<(), Fatal<C>>
    where
        F: FnOnce(&mut SM) -> BoxFuture<()> + OptionalSend + 'static,
    {
        self.inner
            .external_state_machine_request(|machine| function(&mut machine.inner))
            .await
    }
}

impl<C: Types, SM: RaftStateMachine<C>> Deref for Raft<C, SM> {
    type Target = openraft::Raft<C, Machine<C, SM>>;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl<C: Types, SM: RaftStateMachine<C>> Clone for Raft<C, SM> {
    fn clone(&self) -> Self {
        Raft {
            inner: self.inner.clone(),
            reporter: self.reporter.clone(),
        }
    }
}

impl<C: Types, SM: RaftStateMachine<C>> fmt::Debug for Raft<C, SM> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.inner, f)
    }
}

/// Reports what the log store and the state machine have recovered.
async fn report_start<C: Types, LS: RaftLogStorage<C>, SM: RaftStateMachine<C>>(
    reporter: &Reporter,
    log: &mut Log<C, LS>,
    machine: &mut Machine<C, SM>,
) -> io::Result<()> {
    let mut reader = log.inner.get_log_reader().await;
    let vote = reader.read_vote().await?;
    let bounds = log.inner.get_log_state().await?;
    let (applied, members) = machine.inner.applied_state().await?;
    let snapshot = machine.inner.get_current_snapshot().await?;

    let stored = snapshot.map(|snapshot| snapshot.meta).unwrap_or_default();
    machine.recovered = Some(Position::of::<C>(stored.last_log_id.as_ref()));

    // A durable state machine serves as the snapshot if it alone has some of the entries.
    let has_gap = stored.last_log_id < bounds.last_purged_log_id || bounds.last_log_id < applied;
    let (base, base_members) = if has_gap && stored.last_log_id < applied {
        (&applied, &members)
    } else {
        (&stored.last_log_id, &stored.last_membership)
    };

    let end = bounds.last_log_id.next_index();
    let first = base
        .next_index()
        .max(bounds.last_purged_log_id.next_index());
    let first = first.max(end.saturating_sub(START_ENTRIES_MAX));
    let mut recovered = Change::new(first);
    if base.is_some() {
        recovered.set_snapshot(Prefix::new::<C>(base.as_ref(), base_members));
    }

    let mut next = first;
    while next < end {
        let until = end.min(next + READ_ENTRIES_MAX);
        for entry in reader.try_get_log_entries(next..until).await? {
            recovered.push::<C>(&entry, log.digest);
        }
        next = until;
    }

    reporter.start(vote.as_ref().map(Ballot::of::<C>), &recovered);
    machine.report_restored(Position::of::<C>(applied.as_ref()));
    Ok(())
}

/// Reports the library's configuration whenever it may have changed, until the node is dropped.
///
/// The library's metrics may be ahead of the reported log or behind it. This samples its state in
/// its own task instead, between two of its calls to the log store.
async fn watch_members<C: Types, SM: RaftStateMachine<C>>(
    raft: Weak<openraft::Raft<C, SM>>,
    reporter: Arc<Reporter>,
) {
    while let Some(raft) = raft.upgrade() {
        if reporter.progress().members_are_due {
            let reporter = reporter.clone();
            let sample = move |state: &RaftState<C>| {
                let voters = Voters::of(state.membership_state.effective().membership());
                reporter.members(Position::of::<C>(state.log_ids.last()), voters);
            };
            if raft.with_raft_state(sample).await.is_err() {
                return;
            }
        }

        drop(raft);
        C::sleep(MEMBERS_INTERVAL).await;
    }
}

// --- The log store

/// A log store that reports its changes.
struct Log<C: Types, LS> {
    inner: LS,
    reporter: Arc<Reporter>,
    digest: fn(&C::Entry) -> u64,
    flushes: MpscSenderOf<C, Flush<C>>,
}

/// An append that the store has yet to flush.
struct Flush<C: Types> {
    id: u64,
    result: OneshotReceiverOf<C, io::Result<()>>,
    callback: IOFlushed<C>,
}

impl<C: Types> Flush<C> {
    /// Passes the store's result on to the library. It is `None` if the store has dropped its
    /// callback.
    fn finish(self, result: Option<io::Result<()>>, reporter: &Reporter) {
        reporter.finish_flush(self.id, matches!(result, Some(Ok(()))));
        if let Some(result) = result {
            self.callback.io_completed(result);
        }
    }
}

impl<C: Types, LS> Log<C, LS> {
    /// Wraps `inner`, and starts a task that finishes its flushes in the order that it does.
    fn new(inner: LS, reporter: Arc<Reporter>, digest: fn(&C::Entry) -> u64) -> Self {
        let (flushes, queue) = C::mpsc(FLUSH_QUEUE_SIZE);
        let finisher = reporter.clone();
        let finish = move |mut flush: Flush<C>| {
            let reporter = finisher.clone();
            async move {
                let result = (&mut flush.result).await;
                flush.finish(result.ok(), &reporter);
            }
        };
        drop(C::spawn(
            C::mpsc_to_stream(queue).for_each_concurrent(None, finish),
        ));

        Log {
            inner,
            reporter,
            digest,
            flushes,
        }
    }
}

impl<C: Types, LS: RaftLogStorage<C>> RaftLogStorage<C> for Log<C, LS> {
    type LogReader = LS::LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<C>> {
        self.inner.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.inner.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &VoteOf<C>) -> io::Result<()> {
        self.inner.save_vote(vote).await?;
        self.reporter.save(Ballot::of::<C>(vote));
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<C>>) -> io::Result<()> {
        self.reporter.commit(Position::of::<C>(committed.as_ref()));
        self.inner.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<C>>> {
        let committed = self.inner.read_committed().await?;
        self.reporter.learn_commit(committed.index().unwrap_or(0));
        Ok(committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<C>) -> io::Result<()>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = Vec::from_iter(entries);
        let Some(first) = entries.first() else {
            return self.inner.append(entries, callback).await;
        };

        let mut change = Change::new(first.index());
        for entry in &entries {
            change.push::<C>(entry, self.digest);
        }
        let id = self.reporter.append(&change);

        let (signal, result) = C::oneshot();
        let mut flush = Flush {
            id,
            result,
            callback,
        };
        let appended = self.inner.append(entries, IOFlushed::signal(signal)).await;

        // A synchronous store has already flushed. Its result must not overtake a queued one.
        let is_oldest = self.reporter.progress().flushes.len() == 1;
        if is_oldest && let Some(result) = (&mut flush.result).now_or_never() {
            flush.finish(result.ok(), &self.reporter);
        } else {
            // This fails only while the runtime shuts down.
            let _ = self.flushes.send(flush).await;
        }
        appended
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<C>>) -> io::Result<()> {
        self.reporter.truncate(Position::of::<C>(last.as_ref()));
        self.inner.truncate_after(last).await
    }

    async fn purge(&mut self, last: LogIdOf<C>) -> io::Result<()> {
        self.reporter.compact(last.index);
        self.inner.purge(last).await
    }
}

// --- The state machine

/// A state machine that reports its entries and snapshots, if it has a reporter.
pub struct Machine<C: Types, SM> {
    inner: SM,
    reporter: Option<Arc<Reporter>>,
    digest: fn(&C::Entry) -> u64,
    state: Option<fn(&SM) -> u64>,
    /// The last entry that it has applied.
    applied: Position,
    /// The end of the stored snapshot at the start, which the library may install again.
    recovered: Option<Position>,
}

impl<C: Types, SM: RaftStateMachine<C>> Machine<C, SM> {
    fn new(inner: SM, reporter: Option<Arc<Reporter>>, options: &Options<C, SM>) -> Self {
        Machine {
            inner,
            digest: options.digest,
            state: options.state.filter(|_| reporter.is_some()),
            reporter,
            applied: Position::default(),
            recovered: None,
        }
    }

    fn state(&self) -> Option<Hash> {
        self.state.map(|state| Hash(state(&self.inner)))
    }

    /// Reports that it has loaded a state that ends at `last`.
    fn report_restored(&mut self, last: Position) {
        self.applied = last;
        if let Some(reporter) = &self.reporter {
            reporter.restored(last, self.state());
        }
    }

    fn wrap_builder(&self, inner: SM::SnapshotBuilder) -> Builder<SM::SnapshotBuilder> {
        Builder {
            inner,
            reporter: self.reporter.clone(),
            applied: self.applied,
            state: self.state(),
        }
    }
}

impl<C: Types, SM: RaftStateMachine<C>> RaftStateMachine<C> for Machine<C, SM> {
    #[cfg(not(feature = "openraft-alpha"))]
    type SnapshotData = SM::SnapshotData;
    type SnapshotBuilder = Builder<SM::SnapshotBuilder>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<C>>, StoredMembershipOf<C>)> {
        self.inner.applied_state().await
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<C>>> + Unpin + OptionalSend,
    {
        let Some(reporter) = self.reporter.clone() else {
            return self.inner.apply(entries).await;
        };
        let (digest, has_state) = (self.digest, self.state.is_some());
        let mut entries = entries.peekable();

        loop {
            // The state machine receives the entries up to the next hash of its state.
            let mut taken = Vec::new();
            let mut is_hash_due = false;
            let batch = stream::poll_fn(|context| {
                if is_hash_due {
                    return Poll::Ready(None);
                }
                entries
                    .poll_next_unpin(context)
                    .map_ok(|(entry, responder)| {
                        let position = Position::of::<C>(Some(&entry.log_id()));
                        taken.push((position, Hash(digest(&entry))));
                        is_hash_due = has_state && position.index.is_multiple_of(STATE_INTERVAL);
                        (entry, responder)
                    })
            });
            self.inner.apply(batch).await?;

            for (number, &(position, digest)) in (1..).zip(&taken) {
                let is_hashed = is_hash_due && number == taken.len();
                let state = if is_hashed { self.state() } else { None };
                reporter.applied(position, digest, state);
                self.applied = position;
            }

            if !is_hash_due || Pin::new(&mut entries).peek().await.is_none() {
                return Ok(());
            }
        }
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Self::SnapshotBuilder> {
        let builder = self.inner.try_create_snapshot_builder(force).await?;
        Some(self.wrap_builder(builder))
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let builder = self.inner.get_snapshot_builder().await;
        self.wrap_builder(builder)
    }

    #[cfg(feature = "openraft-alpha")]
    async fn begin_receiving_snapshot(&mut self) -> io::Result<C::SnapshotData> {
        self.inner.begin_receiving_snapshot().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<C>,
        data: snapshot_data!(SM),
    ) -> io::Result<()> {
        self.inner.install_snapshot(meta, data).await?;

        if let Some(reporter) = &self.reporter {
            let prefix = Prefix::of::<C>(meta);
            if self.recovered.take() != Some(prefix.last) {
                reporter.installed(&prefix);
            }
            self.report_restored(prefix.last);
        }
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<Snapshot<C, snapshot_data!(SM)>>> {
        self.inner.get_current_snapshot().await
    }
}

/// A snapshot builder that reports its snapshots, if it has a reporter.
pub struct Builder<B> {
    inner: B,
    reporter: Option<Arc<Reporter>>,
    /// The last applied entry when the builder was created, which `state` belongs to.
    applied: Position,
    state: Option<Hash>,
}

impl<C: Types, B: RaftSnapshotBuilder<C>> RaftSnapshotBuilder<C> for Builder<B> {
    #[cfg(not(feature = "openraft-alpha"))]
    type SnapshotData = B::SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot<C, snapshot_data!(B)>> {
        let snapshot = self.inner.build_snapshot().await?;

        if let Some(reporter) = &self.reporter {
            // A builder that shares the state machine may have included later entries.
            let prefix = Prefix::of::<C>(&snapshot.meta);
            reporter.snapshot(&prefix, self.state.filter(|_| prefix.last == self.applied));
        }
        Ok(snapshot)
    }
}

// --- The network

/// A network whose clients report the responses of peers.
struct Network<N> {
    inner: N,
    reporter: Arc<Reporter>,
}

impl<N> Network<N> {
    fn wrap<T>(&self, inner: T, peer: &impl Display) -> Client<T> {
        Client {
            inner,
            reporter: self.reporter.clone(),
            peer: Name::of(peer),
            last_ack: None,
        }
    }
}

impl<C: Types, N: RaftNetworkFactory<C>> RaftNetworkFactory<C> for Network<N> {
    type Network = Client<N::Network>;

    async fn new_client(&mut self, peer: C::NodeId, node: &C::Node) -> Self::Network {
        let client = self.inner.new_client(peer.clone(), node).await;
        self.wrap(client, &peer)
    }

    #[cfg(not(feature = "openraft-alpha"))]
    async fn new_heartbeat_client(&mut self, peer: C::NodeId, node: &C::Node) -> Self::Network {
        let client = self.inner.new_heartbeat_client(peer.clone(), node).await;
        self.wrap(client, &peer)
    }

    #[cfg(not(feature = "openraft-alpha"))]
    async fn new_snapshot_client(&mut self, peer: C::NodeId, node: &C::Node) -> Self::Network {
        let client = self.inner.new_snapshot_client(peer.clone(), node).await;
        self.wrap(client, &peer)
    }
}

/// A connection to one peer.
struct Client<T> {
    inner: T,
    reporter: Arc<Reporter>,
    peer: Name,
    /// The term and the index of its last `got_ack`, which heartbeats repeat.
    last_ack: Option<(Term, u64)>,
}

impl<C: Types, T> openraft::network::v2::RaftNetworkV2<C> for Client<T>
where
    T: NetBackoff<C> + NetStreamAppend<C> + NetVote<C> + NetSnapshot<C> + NetTransferLeader<C>,
{
    #[cfg(not(feature = "openraft-alpha"))]
    type SnapshotData = T::SnapshotData;

    /// Sends a stream of one request, because a network need not have another way to append.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendResponse<C>, RPCError<C>> {
        let requests = stream::iter([request]);
        let mut responses = NetStreamAppend::stream_append(self, requests, option).await?;

        let Some(response) = responses.try_next().await? else {
            let error = io::Error::other("the stream of appends ended without a response");
            return Err(NetworkError::new(&error).into());
        };
        Ok(AppendResponse::<C>::from(response))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<StreamResult<C>, RPCError<C>>>, RPCError<C>>>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + OptionalSend + Unpin + 'static,
    {
        // All requests of a stream have the same term.
        let term = Arc::new(OnceLock::new());
        let (first_term, sender) = (term.clone(), self.reporter.clone());
        let requests = requests.inspect(move |request| {
            sender.lead(*first_term.get_or_init(|| Term::of::<C>(&request.vote)));
        });

        let (reporter, peer, last_ack) = (&self.reporter, &self.peer, &mut self.last_ack);
        let report = move |response: &StreamResult<C>| {
            if let (Some(&term), Ok(last)) = (term.get(), response) {
                let index = last.index().unwrap_or(0);
                if last_ack.replace((term, index)) != Some((term, index)) {
                    reporter.got_ack(term, peer, index);
                }
            }
        };

        let responses = self.inner.stream_append(requests, option);
        Box::pin(async move {
            let responses: BoxStream<'s, _> = Box::pin(responses.await?.inspect_ok(report));
            Ok(responses)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        let term = request.vote.leader_id().as_term(true);
        let response = self.inner.vote(request, option).await?;

        if response.vote_granted {
            self.reporter.got_vote(term, &self.peer);
        }
        Ok(response)
    }

    #[cfg(not(feature = "openraft-alpha-20"))]
    async fn pre_vote(
        &mut self,
        request: VoteRequest<C>,
        option: RPCOption,
    ) -> Result<VoteResponse<C>, RPCError<C>> {
        self.inner.pre_vote(request, option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<C>,
        snapshot: Snapshot<C, snapshot_data!(T)>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let index = snapshot.meta.last_log_id.index().unwrap_or(0);
        let response = self
            .inner
            .full_snapshot(vote.clone(), snapshot, cancel, option)
            .await?;

        if response.vote == vote {
            self.reporter
                .got_ack(Term::of::<C>(&vote), &self.peer, index);
        }
        Ok(response)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Transferred<C> {
        self.inner.transfer_leader(request, option).await
    }

    fn backoff(&self) -> Option<Backoff> {
        self.inner.backoff()
    }
}

// --- The events

/// The writer of one member's events. Steps that concern only index 0 have no event.
struct Reporter {
    file: Arc<EventFile>,
    member: Name,
    group: Option<Name>,
    progress: Mutex<Progress>,
}

/// The earlier steps that a member's events depend on. Its lock is never held during a write.
#[derive(Default)]
struct Progress {
    /// The last saved vote.
    saved: Option<Ballot>,
    /// The last term in which this process has been the leader.
    led: Term,
    /// The last entry of the reported log.
    end: Position,
    /// The last entry of each unfinished append that is still in the log, by the append's number.
    flushes: BTreeMap<u64, Position>,
    appends: u64,
    /// The term and the index of the highest acknowledgment.
    highest_ack: (Term, u64),
    /// The term and the index of the last `ack` in the file, which heartbeats repeat.
    last_ack: Option<(Term, u64)>,
    /// The received snapshots that it may yet install, with their senders' terms.
    offers: Vec<(Term, Prefix)>,
    /// The highest `commit` in the file.
    commit: u64,
    /// The highest commit index that a leader has sent to it.
    leaders_commit: u64,
    /// The highest index that a peer has acknowledged in each of its recent terms as the leader.
    replicated: BTreeMap<Term, u64>,
    /// Whether the configuration may have changed since the last `members`.
    members_are_due: bool,
}

impl Progress {
    fn term(&self) -> Term {
        self.saved
            .as_ref()
            .map(|vote| vote.term)
            .unwrap_or_default()
    }

    /// Returns whether it may have known before this term that `last` is committed. If a vote
    /// interrupts it, the library passes its commit index to the store only after the next append,
    /// which may be its own first one as the leader.
    fn may_inherit(&self, last: Position) -> bool {
        let replicated = self.replicated.get(&last.term).copied().unwrap_or(0);
        last.index <= self.leaders_commit || last.term < self.term() && last.index <= replicated
    }

    /// Returns the received snapshot, if any, that takes the place of acknowledged entries after
    /// `last`. If a snapshot conflicts with the log, the library first removes all uncommitted
    /// entries, even those that match the leader's. That is safe, because the snapshot was
    /// committed by a quorum without this member.
    fn replacement_after(&self, last: Position) -> Option<Prefix> {
        let (term, acknowledged) = self.highest_ack;
        if term != self.term() || acknowledged <= last.index {
            return None;
        }

        let covers = |offer: &&(Term, Prefix)| offer.0 == term && offer.1.last.index > acknowledged;
        self.offers
            .iter()
            .find(covers)
            .map(|(_, prefix)| prefix.clone())
    }
}

impl Reporter {
    fn new(path: &Path, member: &impl Display, group: Option<&str>) -> Self {
        Reporter {
            file: EventFile::at(path),
            member: Name::of(member),
            group: group.as_ref().map(Name::of),
            progress: Mutex::default(),
        }
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        lock(&self.progress)
    }

    fn write(&self, kind: &str, fields: fmt::Arguments<'_>) {
        let (member, group) = (&self.member, Optional("group", self.group.as_ref()));
        let line = format!("{{\"event\":\"{kind}\",\"member\":{member}{group},{fields}}}\n");
        self.file.append(&line);
    }

    fn start(&self, saved: Option<Ballot>, log: &Change) {
        let term = saved.as_ref().map(|vote| vote.term).unwrap_or_default();
        let vote = Optional("vote", saved.as_ref().map(|vote| &vote.node));
        self.write(
            "start",
            format_args!(r#""version":1,"reconfigures":"on_append","term":{term}{vote},{log}"#),
        );

        let mut progress = self.progress();
        progress.saved = saved;
        progress.end = log.end;
        progress.members_are_due = true;
    }

    /// Reports a durable vote. A store orders its writes, so that earlier appends are durable too.
    /// The library relies on that, and does not wait for their callbacks.
    fn save(&self, vote: Ballot) {
        let flushed = self.progress().flushes.values().next_back().copied();
        if let Some(last) = flushed {
            self.synced(last);
        }

        let (term, node) = (vote.term, &vote.node);
        let previous = self.progress().saved.clone();
        if previous.is_none_or(|previous| previous.term != term || previous.node != *node) {
            self.write("save", format_args!(r#""term":{term},"vote":{node}"#));
        }

        let is_leader = vote.makes_leader(&self.member);
        self.progress().saved = Some(vote);
        if is_leader {
            self.lead(term);
        }
    }

    /// Reports that it acts as the leader of a saved term, unless that is known. In the
    /// prereleases, a restarted leader resumes its term, which only its requests show.
    fn lead(&self, term: Term) {
        let is_new = {
            let progress = self.progress();
            progress.led < term && term <= progress.term()
        };

        if is_new {
            self.write("leader", format_args!(r#""term":{term}"#));
            let mut progress = self.progress();
            progress.led = progress.led.max(term);
        }
    }

    /// Returns the sender of a request, with the term in which the response counts.
    fn receive(&self, mut sender: Ballot) -> Ballot {
        sender.term = sender.term.max(self.progress().term());
        sender
    }

    fn receive_append<C: Types>(&self, request: &AppendEntriesRequest<C>) -> Ballot {
        let sender = self.receive(Ballot::of::<C>(&request.vote));
        let commit = request.leader_commit.index().unwrap_or(0);

        let mut progress = self.progress();
        progress.leaders_commit = progress.leaders_commit.max(commit);
        sender
    }

    fn receive_snapshot(&self, term: Term, prefix: Prefix) {
        let mut progress = self.progress();
        let (own_term, commit) = (progress.term(), progress.commit);
        progress
            .offers
            .retain(|(term, old)| *term >= own_term && old.last.index > commit);
        progress.offers.push((term, prefix));
    }

    fn vote(&self, Ballot { term, node, .. }: &Ballot, last: Position) {
        self.write("vote", format_args!(r#""term":{term},"to":{node},{last}"#));
    }

    fn ack(&self, Ballot { term, node, .. }: &Ballot, index: u64) {
        let ack = (*term, index);
        let is_repeated = {
            let mut progress = self.progress();
            progress.highest_ack = progress.highest_ack.max(ack);
            progress.last_ack == Some(ack)
        };

        if !is_repeated {
            self.write(
                "ack",
                format_args!(r#""term":{term},"to":{node},"index":{index}"#),
            );
            self.progress().last_ack = Some(ack);
        }
    }

    fn got_vote(&self, term: Term, peer: &Name) {
        self.write("got_vote", format_args!(r#""term":{term},"peer":{peer}"#));
    }

    fn got_ack(&self, term: Term, peer: &Name, index: u64) {
        {
            let mut progress = self.progress();
            let highest = progress.replicated.entry(term).or_default();
            *highest = index.max(*highest);
        }

        self.write(
            "got_ack",
            format_args!(r#""term":{term},"peer":{peer},"index":{index}"#),
        );
    }

    /// Reports an append, and returns its number for [`Self::finish_flush`].
    fn append(&self, change: &Change) -> u64 {
        let term = self.progress().term();
        self.write("log", format_args!(r#""term":{term},{change}"#));

        let mut progress = self.progress();
        let id = progress.appends;
        progress.appends += 1;
        progress.flushes.insert(id, change.end);
        progress.end = change.end;
        progress.members_are_due |= change.has_voters;
        id
    }

    /// Reports the part of a flushed append that is still in the log. If a truncation overtakes
    /// that event, it reports the shorter part too.
    fn finish_flush(&self, id: u64, is_durable: bool) {
        let mut reported = None;
        loop {
            let last = self.progress().flushes.get(&id).copied();
            match last {
                Some(position) if is_durable && last != reported => self.synced(position),
                _ => break,
            }
            reported = last;
        }
        self.progress().flushes.remove(&id);
    }

    fn synced(&self, last: Position) {
        if last.index > 0 {
            self.write("synced", format_args!("{last}"));
        }
    }

    /// Reports the removal of the entries after `last`.
    fn truncate(&self, last: Position) {
        let (term, replacement) = {
            let mut progress = self.progress();
            for flush in progress.flushes.values_mut() {
                if flush.index > last.index {
                    *flush = last;
                }
            }
            (progress.term(), progress.replacement_after(last))
        };

        let end = replacement.as_ref().map_or(last, |prefix| prefix.last);
        let snapshot = Optional("snapshot", replacement.as_ref().map(Object));
        let from = end.index + 1;
        self.write(
            "log",
            format_args!(r#""term":{term}{snapshot},"from":{from}"#),
        );

        let mut progress = self.progress();
        progress.end = end;
        progress.members_are_due = true;
    }

    /// Reports that a received snapshot is stored.
    fn installed(&self, prefix: &Prefix) {
        let term = self.progress().term();
        self.write(
            "log",
            format_args!(r#""term":{term},"snapshot":{{{prefix}}}"#),
        );
        self.synced(prefix.last);
        self.snapshot(prefix, None);

        let mut progress = self.progress();
        if progress.end.index <= prefix.last.index {
            progress.end = prefix.last;
        }
        progress.members_are_due = true;
    }

    fn snapshot(&self, prefix: &Prefix, state: Option<Hash>) {
        if prefix.last.index > 0 {
            let state = Optional("state", state);
            self.write("snapshot", format_args!("{prefix}{state}"));
        }
    }

    fn compact(&self, index: u64) {
        if index > 0 {
            self.write("compact", format_args!(r#""index":{index}"#));
        }
    }

    /// Reports the library's last committed entry, with a term if that is its decision as the
    /// current leader.
    fn commit(&self, last: Position) {
        let term = {
            let mut progress = self.progress();
            progress.replicated.retain(|term, _| *term >= last.term);

            let vote = progress.saved.as_ref();
            let is_leader = vote.is_some_and(|vote| vote.makes_leader(&self.member));
            (is_leader && !progress.may_inherit(last)).then(|| progress.term())
        };
        self.write_commit(last.index, term);
    }

    /// Reports a commit index that the storage or a snapshot implies, unless it is known.
    fn learn_commit(&self, index: u64) {
        let is_new = index > self.progress().commit;
        if is_new {
            self.write_commit(index, None);
        }
    }

    fn write_commit(&self, index: u64, term: Option<Term>) {
        if index > 0 {
            let term = Optional("term", term);
            self.write("commit", format_args!(r#""index":{index}{term}"#));
            let mut progress = self.progress();
            progress.commit = progress.commit.max(index);
        }
    }

    fn applied(&self, entry: Position, digest: Hash, state: Option<Hash>) {
        if entry.index > 0 {
            let state = Optional("state", state);
            self.write(
                "applied",
                format_args!(r#"{entry},"digest":{digest}{state}"#),
            );
        }
    }

    fn restored(&self, last: Position, state: Option<Hash>) {
        if last.index > 0 {
            self.learn_commit(last.index);
            let state = Optional("state", state);
            self.write("applied", format_args!(r#"{last},"restored":true{state}"#));
        }
    }

    /// Reports the configuration that the library uses while its log ends at `end`. If that is not
    /// the end of the reported log, it has changes in its queue, and a later sample must do.
    fn members(&self, end: Position, voters: Option<Voters>) {
        {
            let mut progress = self.progress();
            if progress.end != end {
                return;
            }
            progress.members_are_due = false;
        }

        if let Some(voters) = voters {
            self.write("members", format_args!(r#""voters":{voters}"#));
        }
    }
}

// --- The file

/// An events file, which all members of the process share.
struct EventFile {
    path: PathBuf,
    /// The descriptors without a write in progress. ordeal may hold a write to stall one thread.
    idle: Mutex<Vec<File>>,
    is_stopped: AtomicBool,
}

impl EventFile {
    fn at(path: &Path) -> Arc<Self> {
        static FILES: Mutex<BTreeMap<PathBuf, Arc<EventFile>>> = Mutex::new(BTreeMap::new());

        let new = || {
            Arc::new(EventFile {
                path: path.to_owned(),
                idle: Mutex::default(),
                is_stopped: AtomicBool::new(false),
            })
        };
        lock(&FILES)
            .entry(path.to_owned())
            .or_insert_with(new)
            .clone()
    }

    fn append(&self, line: &str) {
        if !self.is_stopped.load(Ordering::SeqCst)
            && let Err(error) = self.try_append(line)
        {
            let problem = format!("cannot append to {}: {error}", self.path.display());
            self.stop(&problem, "set ORDEAL_EVENTS to a writable file");
        }
    }

    fn try_append(&self, line: &str) -> io::Result<()> {
        let idle = lock(&self.idle).pop();
        let mut file = match idle {
            Some(file) => file,
            None => File::options().append(true).create(true).open(&self.path)?,
        };

        // The rest of a short write could follow another thread's line, so it is not repeated.
        let written = loop {
            match file.write(line.as_bytes()) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => break result?,
            }
        };
        if written < line.len() {
            let problem = format!("wrote only {written} of {} bytes", line.len());
            return Err(io::Error::other(problem));
        }

        lock(&self.idle).push(file);
        Ok(())
    }

    /// Ends the reports of this process, because events after a gap would look like violations.
    fn stop(&self, problem: &str, fix: &str) {
        if !self.is_stopped.swap(true, Ordering::SeqCst) {
            // Unlike `eprintln!`, this does not panic if stderr is closed.
            let _ = writeln!(
                io::stderr(),
                "ordeal: no more events: {problem}; {fix} and restart"
            );
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

// --- The values of events, which display as JSON

/// A term of the event format: a round, and a rank within it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term(pub u64, pub u64);

impl Term {
    fn of<C: Types>(vote: &VoteOf<C>) -> Self {
        vote.leader_id().as_term(vote.is_committed())
    }
}

impl Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{},{}]", self.0, self.1)
    }
}

/// A leader id, whose terms are ordered like the votes for it.
pub trait AsTerm {
    /// Returns the term of a vote for this id, which `is_committed` once a quorum has granted it.
    fn as_term(&self, is_committed: bool) -> Term;
}

/// By default, a round may have several leaders, which are ranked by their numeric ids.
impl<T: RaftTerm + Into<u64>, N: NodeId + Into<u64>> AsTerm for leader_id_adv::LeaderId<T, N> {
    fn as_term(&self, _: bool) -> Term {
        Term(self.term.into(), self.node_id.clone().into())
    }
}

/// With one leader per round, the committed vote for the winner replaces a member's own vote, even
/// on disk. That is no second vote, so the election has rank 0, and the leadership has rank 1.
impl<T: RaftTerm + Into<u64>, N: NodeId> AsTerm for leader_id_std::LeaderId<T, N> {
    fn as_term(&self, is_committed: bool) -> Term {
        Term(self.term.into(), is_committed.into())
    }
}

impl<T: RaftTerm + Into<u64>> AsTerm for leader_id_std::CommittedLeaderId<T> {
    fn as_term(&self, _: bool) -> Term {
        Term(self.term.into(), 1)
    }
}

/// A vote of the library, which also identifies the sender of a request.
#[derive(Clone)]
struct Ballot {
    term: Term,
    node: Name,
    is_committed: bool,
}

impl Ballot {
    fn of<C: Types>(vote: &VoteOf<C>) -> Self {
        Ballot {
            term: Term::of::<C>(vote),
            node: Name::of(vote.leader_id().node_id()),
            is_committed: vote.is_committed(),
        }
    }

    fn makes_leader(&self, member: &Name) -> bool {
        self.is_committed && self.node == *member
    }
}

/// The fields that identify an entry. The default stands for both index 0 and an empty log.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Position {
    index: u64,
    term: Term,
}

impl Position {
    fn of<C: Types>(id: Option<&LogIdOf<C>>) -> Self {
        match id {
            Some(id) if id.index > 0 => Position {
                index: id.index,
                term: id.leader_id.as_term(true),
            },
            _ => Position::default(),
        }
    }
}

impl Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, r#""index":{},"log_term":{}"#, self.index, self.term)
    }
}

/// The fields that describe a snapshot.
#[derive(Clone)]
struct Prefix {
    last: Position,
    voters: Option<Voters>,
}

impl Prefix {
    fn new<C: Types>(last: Option<&LogIdOf<C>>, members: &StoredMembershipOf<C>) -> Self {
        Prefix {
            last: Position::of::<C>(last),
            voters: Voters::of(members.membership()),
        }
    }

    fn of<C: Types>(meta: &SnapshotMetaOf<C>) -> Self {
        Prefix::new::<C>(meta.last_log_id.as_ref(), &meta.last_membership)
    }
}

impl Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            self.last,
            Optional("voters", self.voters.as_ref())
        )
    }
}

/// The fields of `start` and `log` that list entries.
struct Change {
    snapshot: Option<Prefix>,
    from: u64,
    entries: String,
    end: Position,
    has_voters: bool,
}

impl Change {
    fn new(from: u64) -> Self {
        Change {
            snapshot: None,
            from: from.max(1),
            entries: String::new(),
            end: Position::default(),
            has_voters: false,
        }
    }

    fn set_snapshot(&mut self, prefix: Prefix) {
        self.end = prefix.last;
        self.snapshot = Some(prefix);
    }

    fn push<C: Types>(&mut self, entry: &C::Entry, digest: fn(&C::Entry) -> u64) {
        let last = Position::of::<C>(Some(&entry.log_id()));
        let voters = entry
            .get_membership()
            .and_then(|members| Voters::of(&members));
        self.has_voters |= voters.is_some();
        if last.index == 0 {
            return self.set_snapshot(Prefix { last, voters });
        }

        let separator = if self.entries.is_empty() { "" } else { "," };
        let (term, digest, voters) = (last.term, Hash(digest(entry)), Optional("voters", voters));
        // Appending to a string cannot fail.
        let _ = write!(
            self.entries,
            r#"{separator}{{"log_term":{term},"digest":{digest}{voters}}}"#
        );
        self.end = last;
    }
}

impl Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let snapshot = Optional("snapshot", self.snapshot.as_ref().map(Object));
        write!(
            f,
            r#""from":{},"entries":[{}]{snapshot}"#,
            self.from, self.entries
        )
    }
}

/// A configuration whose quorums are majorities.
pub trait Majorities {
    /// The id of a member.
    type Id: Display;

    /// Returns the sets of voters, of each of which a quorum has a majority.
    fn voter_sets(&self) -> &[BTreeSet<Self::Id>];
}

impl<Id: NodeId, N: Node> Majorities for Membership<Id, N> {
    type Id = Id;

    fn voter_sets(&self) -> &[BTreeSet<Id>] {
        self.get_joint_config()
    }
}

/// A list of voters, or a list of such lists during joint consensus.
#[derive(Clone)]
struct Voters(Vec<String>);

impl Voters {
    /// Returns `None` for the empty configuration of a node that has not joined a cluster.
    fn of<M: Majorities>(members: &M) -> Option<Self> {
        let list = |set: &BTreeSet<M::Id>| {
            let names = Vec::from_iter(set.iter().map(|id| Name::of(id).0));
            format!("[{}]", names.join(","))
        };
        let sets = members.voter_sets();
        let has_voters = sets.iter().any(|set| !set.is_empty());
        has_voters.then(|| Voters(sets.iter().map(list).collect()))
    }
}

impl Display for Voters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0[..] {
            [list] => f.write_str(list),
            lists => write!(f, "[{}]", lists.join(",")),
        }
    }
}

/// The name of a member or a group, quoted and escaped.
#[derive(Clone, PartialEq, Eq)]
struct Name(String);

impl Name {
    fn of(name: &impl Display) -> Self {
        let mut quoted = String::from('"');
        for character in name.to_string().chars() {
            match character {
                '"' | '\\' | '\0'..' ' => quoted += &format!("\\u{:04x}", u32::from(character)),
                _ => quoted.push(character),
            }
        }
        quoted.push('"');
        Name(quoted)
    }
}

impl Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A digest or a state.
#[derive(Clone, Copy)]
struct Hash(u64);

impl Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, r#""{:016x}""#, self.0)
    }
}

/// A field that follows another one, and is omitted if it has no value.
struct Optional<T>(&'static str, Option<T>);

impl<T: Display> Display for Optional<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Optional(name, Some(value)) => write!(f, r#","{name}":{value}"#),
            Optional(_, None) => Ok(()),
        }
    }
}

/// An object with these fields.
struct Object<T>(T);

impl<T: Display> Display for Object<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.0)
    }
}

// --- The types that differ between openraft's versions

#[cfg(not(feature = "openraft-alpha"))]
mod version {
    use super::*;

    pub(super) type AppendResponse<C> = openraft::raft::AppendResult<C>;
    pub(super) type StreamResult<C> = openraft::raft::AppendResult<C>;
    pub(super) type NewError<C> = RaftError<C, openraft::ConfigError>;
    pub(super) type Snapshot<C, D> = openraft::type_config::alias::SnapshotOf<C, D>;
    pub(super) type Transferred<C> = Result<openraft::raft::TransferLeaderResponse<C>, RPCError<C>>;

    macro_rules! snapshot_data {
        ($owner:ident) => {
            $owner::SnapshotData
        };
    }
    pub(super) use snapshot_data;

    /// A type configuration whose terms and quorums the events can express.
    pub trait Types:
        RaftTypeConfig<LeaderId: AsTerm + RaftLeaderId<Committed: AsTerm>, Membership: Majorities>
    {
    }

    impl<C> Types for C where
        C: RaftTypeConfig<
                LeaderId: AsTerm + RaftLeaderId<Committed: AsTerm>,
                Membership: Majorities,
            >
    {
    }

    /// A network that sends snapshots with data of the type `D`.
    pub trait NetworkFor<C: Types, D>:
        RaftNetworkFactory<C, Network: NetSnapshot<C, SnapshotData = D>>
    {
    }

    impl<C: Types, D, N> NetworkFor<C, D> for N where
        N: RaftNetworkFactory<C, Network: NetSnapshot<C, SnapshotData = D>>
    {
    }

    /// Returns the index that `response` acknowledges.
    pub(super) fn acknowledged<C: Types>(
        response: &AppendResponse<C>,
        _last_of_request: Option<LogIdOf<C>>,
    ) -> Option<u64> {
        Some(response.as_ref().ok()?.index().unwrap_or(0))
    }
}

#[cfg(feature = "openraft-alpha")]
mod version {
    use super::*;
    use openraft::type_config::alias::{CommittedLeaderIdOf, NodeIdOf, NodeOf};

    pub(super) type AppendResponse<C> = openraft::raft::AppendEntriesResponse<C>;
    pub(super) type StreamResult<C> = openraft::raft::StreamAppendResult<C>;
    pub(super) type NewError<C> = Fatal<C>;
    pub(super) type Snapshot<C, D> =
        openraft::Snapshot<CommittedLeaderIdOf<C>, NodeIdOf<C>, NodeOf<C>, D>;
    #[cfg(not(feature = "openraft-alpha-24"))]
    pub(super) type Transferred<C> = Result<openraft::raft::TransferLeaderResponse<C>, RPCError<C>>;
    #[cfg(feature = "openraft-alpha-24")]
    pub(super) type Transferred<C> = Result<(), RPCError<C>>;

    macro_rules! snapshot_data {
        ($owner:ident) => {
            C::SnapshotData
        };
    }
    pub(super) use snapshot_data;

    /// A type configuration whose terms the events can express.
    pub trait Types: RaftTypeConfig<LeaderId: AsTerm + RaftLeaderId<Committed: AsTerm>> {}

    impl<C: RaftTypeConfig<LeaderId: AsTerm + RaftLeaderId<Committed: AsTerm>>> Types for C {}

    /// Any network, because the type configuration determines the data of snapshots.
    pub trait NetworkFor<C: Types, D>: RaftNetworkFactory<C> {}

    impl<C: Types, D, N: RaftNetworkFactory<C>> NetworkFor<C, D> for N {}

    /// Returns the index that `response` acknowledges.
    pub(super) fn acknowledged<C: Types>(
        response: &AppendResponse<C>,
        last_of_request: Option<LogIdOf<C>>,
    ) -> Option<u64> {
        match response {
            AppendResponse::Success => Some(last_of_request.index().unwrap_or(0)),
            AppendResponse::PartialSuccess(last) => Some(last.index().unwrap_or(0)),
            AppendResponse::Conflict | AppendResponse::HigherVote(_) => None,
        }
    }
}
