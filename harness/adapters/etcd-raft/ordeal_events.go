// This file reports the steps of etcd's raft library to ordeal. Add it to your package, and change one line:
//
//	node := OrdealStartNode(config, peers) // was raft.StartNode(config, peers)
//	node := OrdealRestartNode(config)      // was raft.RestartNode(config)
//
// Without the variable ORDEAL_EVENTS, both return the library's own node. A process with several groups calls
// OrdealGroup("name").StartNode and RestartNode. To compare state machines too, see OrdealApplied.
//
// The imports are those of version 3.4. Replace go.etcd.io/etcd/raft by go.etcd.io/etcd/raft/v3 for 3.5, or by
// go.etcd.io/raft/v3 for 3.6. RawNode and Config.AsyncStorageWrites are not supported.
//
// The adapter cannot see your disk or your network, so it relies on the library's contract:
//
//   - Advance means that the Ready's snapshot is durable, and also its entries and HardState if MustSync is set.
//   - The ConfState of Storage.InitialState is that of Storage.Snapshot, or of Config.Applied if that is later.
//
// It takes each Ready as soon as the library has it, so a Step may fall between a Ready and its Advance.

package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"reflect"
	"sort"
	"strconv"
	"sync"
	"syscall"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

const (
	ordealStateInterval   = 32     // entries between two hashes of the state machine
	ordealMaxStartEntries = 200000 // keeps the `start` line below 16 MiB
)

// OrdealStartNode replaces raft.StartNode.
func OrdealStartNode(config *raft.Config, peers []raft.Peer) raft.Node {
	return OrdealGroup("").StartNode(config, peers)
}

// OrdealRestartNode replaces raft.RestartNode.
func OrdealRestartNode(config *raft.Config) raft.Node {
	return OrdealGroup("").RestartNode(config)
}

// OrdealGroup is the name of a replication group, which is the same on all its members.
type OrdealGroup string

// StartNode replaces raft.StartNode.
func (group OrdealGroup) StartNode(config *raft.Config, peers []raft.Peer) raft.Node {
	return group.wrap(config, func() raft.Node { return raft.StartNode(config, peers) })
}

// RestartNode replaces raft.RestartNode.
func (group OrdealGroup) RestartNode(config *raft.Config) raft.Node {
	return group.wrap(config, func() raft.Node { return raft.RestartNode(config) })
}

// OrdealStateHasher is a state machine whose hash is equal on members that have applied the same entries.
type OrdealStateHasher interface {
	OrdealStateHash() uint64
}

// OrdealApplied lets ordeal compare state machines. It is optional: call it after applying each entry, before Advance.
func OrdealApplied(node raft.Node, index uint64, state OrdealStateHasher) {
	if n, isWrapped := node.(*ordealNode); isWrapped && index%ordealStateInterval == 0 {
		n.inbox.addState(index, state.OrdealStateHash())
	}
}

func (group OrdealGroup) wrap(config *raft.Config, start func() raft.Node) raft.Node {
	path := os.Getenv("ORDEAL_EVENTS")
	if path == "" {
		return start()
	}

	file := &ordealFile{path: path, member: config.ID, group: string(group)}
	if async := reflect.ValueOf(*config).FieldByName("AsyncStorageWrites"); async.IsValid() && async.Bool() {
		file.fail(fmt.Errorf("Config.AsyncStorageWrites is not supported; set it to false"))
		return start()
	}

	inbox := &ordealInbox{requests: map[ordealCandidacy]ordealPosition{}, states: map[uint64]uint64{}}
	reporter := &ordealReporter{id: config.ID, storage: config.Storage, file: file, inbox: inbox}
	if err := reporter.start(config.Applied); err != nil {
		file.fail(fmt.Errorf("cannot read Config.Storage: %w; load it before starting the node", err))
		return start()
	}

	reporter.library = start()
	reporter.compareVoters()

	n := &ordealNode{
		Node:     reporter.library,
		file:     file,
		inbox:    inbox,
		reporter: reporter,
		ready:    make(chan raft.Ready),
		handed:   make(chan ordealBatch, 1),
		stopped:  make(chan struct{}),
	}
	go n.forward()
	return n
}

// ordealNode is a raft.Node that reports what passes through it.
type ordealNode struct {
	raft.Node
	file     *ordealFile
	inbox    *ordealInbox
	reporter *ordealReporter

	ready    chan raft.Ready
	handed   chan ordealBatch // the Ready that awaits its Advance
	stopped  chan struct{}
	stopOnce sync.Once
}

func (n *ordealNode) Ready() <-chan raft.Ready { return n.ready }

func (n *ordealNode) forward() {
	for {
		var ready raft.Ready
		select {
		case ready = <-n.Node.Ready():
		case <-n.stopped:
			return
		}

		n.handed <- n.reporter.handOut(ready)

		select {
		case n.ready <- ready:
		case <-n.stopped:
			return
		}
	}
}

func (n *ordealNode) Advance() {
	select {
	case batch := <-n.handed:
		n.reporter.advance(batch)
	case <-n.stopped:
	}
	n.Node.Advance()
}

func (n *ordealNode) Step(ctx context.Context, m raftpb.Message) error {
	switch {
	case m.Type == raftpb.MsgVote:
		n.inbox.addRequest(ordealCandidacy{m.Term, m.From}, ordealPosition{m.Index, m.LogTerm})
	case m.Type == raftpb.MsgVoteResp && !m.Reject:
		n.file.write(n.file.line("got_vote").number("term", m.Term).number("peer", m.From))
	case ordealIsAck(m):
		n.file.write(n.file.line("got_ack").number("term", m.Term).number("peer", m.From).number("index", m.Index))
	}
	return n.Node.Step(ctx, m)
}

func (n *ordealNode) ApplyConfChange(change raftpb.ConfChangeI) *raftpb.ConfState {
	state := n.Node.ApplyConfChange(change)
	n.inbox.addCall(ordealCall{change: change.AsV2(), result: ordealVotersOf(*state)})
	return state
}

func (n *ordealNode) Stop() {
	n.Node.Stop()
	n.stopOnce.Do(func() { close(n.stopped) })
	n.file.close()
}

// ordealIsAck tests whether a message acknowledges entries. One with index 0 only tells an old leader the new term.
func ordealIsAck(m raftpb.Message) bool {
	return m.Type == raftpb.MsgAppResp && !m.Reject && m.Index > 0
}

// ordealInbox holds what other goroutines have seen, until the reporter needs it.
type ordealInbox struct {
	mu       sync.Mutex
	requests map[ordealCandidacy]ordealPosition // the last entry that each vote request named
	states   map[uint64]uint64                  // hashes by index
	calls    []ordealCall
}

type ordealCandidacy struct{ term, candidate uint64 }

type ordealPosition struct{ index, term uint64 }

// ordealCall is a finished call of ApplyConfChange.
type ordealCall struct {
	change raftpb.ConfChangeV2
	result ordealVoters
}

// addRequest keeps the most up-to-date position of a candidacy, since any of its requests may have won the vote.
func (in *ordealInbox) addRequest(candidacy ordealCandidacy, last ordealPosition) {
	in.mu.Lock()
	defer in.mu.Unlock()

	known := in.requests[candidacy]
	if last.term > known.term || last.term == known.term && last.index >= known.index {
		in.requests[candidacy] = last
	}
}

func (in *ordealInbox) request(candidacy ordealCandidacy) (ordealPosition, bool) {
	in.mu.Lock()
	defer in.mu.Unlock()

	last, isKnown := in.requests[candidacy]
	return last, isKnown
}

func (in *ordealInbox) addState(index, hash uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()

	in.states[index] = hash
}

func (in *ordealInbox) state(index uint64) (uint64, bool) {
	in.mu.Lock()
	defer in.mu.Unlock()

	hash, isKnown := in.states[index]
	return hash, isKnown
}

func (in *ordealInbox) addCall(call ordealCall) {
	in.mu.Lock()
	defer in.mu.Unlock()

	in.calls = append(in.calls, call)
}

func (in *ordealInbox) takeCalls() []ordealCall {
	in.mu.Lock()
	defer in.mu.Unlock()

	calls := in.calls
	in.calls = nil
	return calls
}

// prune drops the requests before `term`, and the hashes up to `applied`.
func (in *ordealInbox) prune(term, applied uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()

	for candidacy := range in.requests {
		if candidacy.term < term {
			delete(in.requests, candidacy)
		}
	}
	for index := range in.states {
		if index <= applied {
			delete(in.states, index)
		}
	}
}

// ordealReporter turns each Ready into events. It needs no lock, because handOut and advance alternate.
//
// The library keeps working while the application handles a Ready, and counts with the old voters until
// ApplyConfChange. Such a commit only shows in the next Ready. So `members`, and every `applied` and `snapshot` that
// implies the new voters, wait for the round after that call.
type ordealReporter struct {
	id      uint64
	library raft.Node
	storage raft.Storage
	file    *ordealFile
	inbox   *ordealInbox

	round    uint64 // the number of calls of Advance
	hard     raftpb.HardState
	isLeader bool
	log      ordealLog

	recovered  uint64 // the index of the recovered state
	replayed   uint64 // the application skips entries up to here, which the library hands out again
	unapplied  []ordealCommitted
	members    []ordealMembers
	compaction *ordealCompaction

	// The latest values that were reported.
	saved      raftpb.HardState
	synced     ordealPosition
	promised   ordealPromise
	leaderTerm uint64
	commit     uint64
	applied    uint64
	snapshot   uint64
	compacted  uint64
}

// ordealBatch is a copy of what `advance` needs from a Ready, which the application may modify.
type ordealBatch struct {
	mustSync bool
	snapshot *ordealSnapshot
	promises []ordealPromise
}

// ordealPromise is a vote or an acknowledgment.
type ordealPromise struct {
	isVote          bool
	term, to, index uint64
}

type ordealSnapshot struct {
	ordealPosition
	voters ordealVoters
}

// ordealCommitted is an entry that the application was told to apply.
type ordealCommitted struct {
	ordealEntry
	due uint64 // the first round that may report it
}

// ordealUndecided is the due round of a configuration change that the application may still apply or reject.
const ordealUndecided = math.MaxUint64

type ordealMembers struct {
	voters ordealVoters
	due    uint64
}

type ordealCompaction struct {
	index    uint64
	snapshot ordealSnapshot
}

// start reports what the node recovers. A state machine that is durable up to `applied` counts as a snapshot.
func (r *ordealReporter) start(applied uint64) error {
	hard, confState, err := r.storage.InitialState()
	if err != nil {
		return err
	}
	first, err := r.storage.FirstIndex()
	if err != nil {
		return err
	}

	r.compacted = first - 1
	r.recovered = ordealMax(r.compacted, applied)
	if snapshot, err := r.storage.Snapshot(); err == nil && snapshot.Metadata.Index > r.recovered {
		r.recovered = snapshot.Metadata.Index
		r.replayed = r.recovered
	}

	base := ordealSnapshot{ordealPosition{index: r.recovered}, ordealVotersOf(confState)}
	if base.term, err = r.storage.Term(base.index); err != nil {
		return err
	}
	stored, err := ordealEntriesAfter(r.storage, base.index)
	if err != nil {
		return err
	}

	r.log.reset(base)
	entries := r.log.replace(stored)
	r.hard, r.saved, r.synced, r.snapshot = hard, hard, r.log.last, base.index

	line := r.file.line("start").number("version", 1).text("reconfigures", "on_commit").termAndVote(hard).snapshot(base)
	if len(entries) > ordealMaxStartEntries {
		entries = entries[len(entries)-ordealMaxStartEntries:]
		line = line.number("from", entries[0].index)
	}
	r.file.write(line.entries(entries))

	if r.commit = ordealMax(hard.Commit, base.index); r.commit > 0 {
		r.file.write(r.file.line("commit").number("index", r.commit))
	}
	r.reportRestored(base)
	return nil
}

func ordealEntriesAfter(storage raft.Storage, index uint64) ([]raftpb.Entry, error) {
	last, err := storage.LastIndex()
	if err != nil || last <= index {
		return nil, err
	}
	return storage.Entries(index+1, last+1, math.MaxUint64)
}

// handOut reports the changes to the log, before the application stores them.
func (r *ordealReporter) handOut(ready raft.Ready) ordealBatch {
	if !raft.IsEmptyHardState(ready.HardState) {
		r.hard = ready.HardState
	}
	if ready.SoftState != nil {
		r.isLeader = ready.RaftState == raft.StateLeader
	}

	batch := ordealBatch{mustSync: ready.MustSync, promises: r.promisesIn(ready.Messages)}
	if !raft.IsEmptySnap(ready.Snapshot) {
		snapshot := ordealSnapshotOf(ready.Snapshot)
		batch.snapshot = &snapshot
		r.replaceLog(snapshot)
	}
	r.reportEntries(r.log.replace(ready.Entries))

	for _, entry := range ready.CommittedEntries {
		if entry.Index <= r.replayed {
			continue
		}
		committed := ordealCommitted{ordealEntry: ordealEntryOf(entry)}
		if committed.change != nil {
			committed.due = ordealUndecided
		}
		r.unapplied = append(r.unapplied, committed)
	}
	return batch
}

func (r *ordealReporter) promisesIn(messages []raftpb.Message) (promises []ordealPromise) {
	for _, m := range messages {
		switch {
		case m.Type == raftpb.MsgVote: // A candidate has voted for itself.
			promises = append(promises, ordealPromise{isVote: true, term: m.Term, to: r.id})
		case m.Type == raftpb.MsgVoteResp && !m.Reject:
			promises = append(promises, ordealPromise{isVote: true, term: m.Term, to: m.To})
		case ordealIsAck(m):
			promises = append(promises, ordealPromise{term: m.Term, to: m.To, index: m.Index})
		}
	}
	return promises
}

// replaceLog reports a received snapshot, after everything that still refers to the old log.
func (r *ordealReporter) replaceLog(snapshot ordealSnapshot) {
	// Voters that the old log lacks can stem from a call that ran after the library had restored the snapshot.
	r.matchCalls()
	var unexplained []ordealMembers
	for _, members := range r.members {
		if r.log.has(members.voters) {
			r.reportMembers(members.voters)
		} else {
			unexplained = append(unexplained, members)
		}
	}
	r.members = unexplained

	r.reportApplied(ordealUndecided)
	r.compaction = nil

	r.log.reset(snapshot)
	r.file.write(r.file.line("log").number("term", r.hard.Term).snapshot(snapshot).number("from", snapshot.index+1))
	r.compareVoters()
}

// compareVoters reports the voters that the library uses after loading a snapshot, if they are not the snapshot's.
// They wait for the next Ready, because they may stem from a later snapshot that the library has already restored.
func (r *ordealReporter) compareVoters() {
	sets := r.library.Status().Config.Voters
	actual := ordealVoters{ordealSorted(sets[0].Slice()), ordealSorted(sets[1].Slice())}

	if len(r.log.base.incoming) > 0 && !actual.equal(r.log.base) {
		r.members = append(r.members, ordealMembers{voters: actual, due: r.round + 2})
	}
}

func (r *ordealReporter) reportEntries(entries []ordealEntry) {
	if len(entries) > 0 {
		r.file.write(r.file.line("log").number("term", r.hard.Term).number("from", entries[0].index).entries(entries))
	}
}

// advance reports what the application has done with a Ready, before the library learns of it.
func (r *ordealReporter) advance(batch ordealBatch) {
	r.round++
	r.reportDurable(batch)
	for _, promise := range batch.promises {
		r.reportPromise(promise)
	}

	// In this order, the calls include all that preceded the application's snapshot.
	r.detectCompaction()
	r.matchCalls()
	if r.compaction != nil {
		r.rejectUndecided(r.compaction.snapshot.index)
	}

	r.reportCommit()
	if batch.snapshot != nil {
		r.reportRestored(*batch.snapshot)
	}

	for len(r.members) > 0 && r.members[0].due <= r.round {
		r.reportMembers(r.members[0].voters)
		r.members = r.members[1:]
	}
	r.reportApplied(r.round)
	r.reportCompaction()

	r.inbox.prune(r.hard.Term, r.applied)
}

func (r *ordealReporter) reportDurable(batch ordealBatch) {
	if batch.mustSync && (r.hard.Term != r.saved.Term || r.hard.Vote != r.saved.Vote) {
		r.saved = r.hard
		r.file.write(r.file.line("save").termAndVote(r.hard))
	}

	if batch.snapshot != nil {
		r.reportSnapshot(*batch.snapshot)
		r.compacted = batch.snapshot.index
	}

	durable := r.synced
	if batch.mustSync {
		durable = r.log.last
	} else if batch.snapshot != nil {
		durable = batch.snapshot.ordealPosition
	}
	if durable != r.synced {
		r.synced = durable
		r.file.write(r.file.line("synced").position(durable))
	}
}

func (r *ordealReporter) reportPromise(promise ordealPromise) {
	if promise == r.promised {
		return
	}
	r.promised = promise

	if !promise.isVote {
		r.file.write(r.file.line("ack").number("term", promise.term).number("to", promise.to).number("index", promise.index))
		return
	}

	line := r.file.line("vote").number("term", promise.term).number("to", promise.to)
	if last, isKnown := r.inbox.request(ordealCandidacy{promise.term, promise.to}); isKnown {
		line = line.position(last)
	}
	r.file.write(line)
}

// reportCommit reports a new leader and a new commit index.
//
// A leader's Ready never has an inherited commit index: an earlier Ready carried that, with its vote requests. A
// sole voter may skip that Ready, but then it also commits an entry of its own term.
func (r *ordealReporter) reportCommit() {
	if r.isLeader && r.leaderTerm != r.hard.Term {
		r.leaderTerm = r.hard.Term
		r.file.write(r.file.line("leader").number("term", r.hard.Term))
	}

	if r.hard.Commit == r.commit || r.hard.Commit <= r.recovered {
		return
	}
	r.commit = r.hard.Commit

	line := r.file.line("commit").number("index", r.commit)
	if r.isLeader {
		line = line.number("term", r.hard.Term)
	}
	r.file.write(line)
}

// matchCalls finds the entry of each call of ApplyConfChange, and corrects the log if the call cancelled it.
func (r *ordealReporter) matchCalls() {
	for _, call := range r.inbox.takeCalls() {
		r.members = append(r.members, ordealMembers{voters: call.result, due: r.round + 1})

		for i := range r.unapplied {
			entry := &r.unapplied[i]
			if entry.due == ordealUndecided && ordealIsSameChange(*entry.change, call.change) {
				r.rejectUndecided(entry.index - 1)
				entry.due = r.round + 1
				r.reportEntries(r.log.amend(entry.index, call.change))
				break
			}
		}
	}
}

// rejectUndecided corrects the changes up to `index` that the application has passed without ApplyConfChange.
func (r *ordealReporter) rejectUndecided(index uint64) {
	for i := range r.unapplied {
		if entry := &r.unapplied[i]; entry.index <= index && entry.due == ordealUndecided {
			entry.due = r.round
			r.reportEntries(r.log.amend(entry.index, raftpb.ConfChange{NodeID: raft.None}.AsV2()))
		}
	}
}

func (r *ordealReporter) reportMembers(voters ordealVoters) {
	if len(voters.incoming) > 0 {
		r.file.write(r.file.line("members").voters(voters))
	}
}

func (r *ordealReporter) reportRestored(snapshot ordealSnapshot) {
	if snapshot.index > 0 {
		r.applied = snapshot.index
		r.file.write(append(r.file.line("applied").position(snapshot.ordealPosition), `,"restored":true`...))
	}
	r.reportMembers(snapshot.voters)
}

// reportApplied reports the entries before the first that is not due in `round`.
func (r *ordealReporter) reportApplied(round uint64) {
	for len(r.unapplied) > 0 && r.unapplied[0].due <= round {
		entry := r.unapplied[0]
		r.unapplied = r.unapplied[1:]
		r.applied = entry.index

		line := r.file.line("applied").position(entry.ordealPosition).number("digest", entry.digest)
		if hash, isKnown := r.inbox.state(entry.index); isKnown {
			line = line.text("state", strconv.FormatUint(hash, 16))
		}
		r.file.write(line)
	}
	r.log.forget(r.applied)
}

// detectCompaction reads the snapshot only once the log relies on it: reading may be slow, and it is durable by then.
func (r *ordealReporter) detectCompaction() {
	first, err := r.storage.FirstIndex()
	if err != nil || first-1 <= r.compacted {
		return
	}
	r.compacted = first - 1

	if snapshot, err := r.storage.Snapshot(); err == nil {
		r.compaction = &ordealCompaction{index: r.compacted, snapshot: ordealSnapshotOf(snapshot)}
	}
}

func (r *ordealReporter) reportCompaction() {
	if r.compaction == nil || r.compaction.snapshot.index > r.applied {
		return
	}

	if r.compaction.snapshot.index > r.snapshot {
		r.reportSnapshot(r.compaction.snapshot)
	}
	r.file.write(r.file.line("compact").number("index", r.compaction.index))
	r.compaction = nil
}

func (r *ordealReporter) reportSnapshot(snapshot ordealSnapshot) {
	r.snapshot = snapshot.index
	r.file.write(r.file.line("snapshot").position(snapshot.ordealPosition).voters(snapshot.voters))
}

func ordealSnapshotOf(snapshot raftpb.Snapshot) ordealSnapshot {
	metadata := snapshot.Metadata
	return ordealSnapshot{ordealPosition{metadata.Index, metadata.Term}, ordealVotersOf(metadata.ConfState)}
}

func ordealMax(a, b uint64) uint64 {
	if a > b {
		return a
	}
	return b
}

// ordealLog is the part of the log that is not yet applied. It derives the voters from the changes in the entries.
type ordealLog struct {
	base    ordealVoters // before the first entry
	entries []ordealEntry
	last    ordealPosition
}

type ordealEntry struct {
	ordealPosition
	digest uint64
	change *raftpb.ConfChangeV2 // nil unless it is a configuration entry
	voters ordealVoters         // after this entry
}

var ordealCRCTable = crc32.MakeTable(crc32.Castagnoli)

func ordealEntryOf(entry raftpb.Entry) ordealEntry {
	result := ordealEntry{
		ordealPosition: ordealPosition{entry.Index, entry.Term},
		digest:         uint64(entry.Type)<<32 | uint64(crc32.Checksum(entry.Data, ordealCRCTable)),
	}

	switch entry.Type {
	case raftpb.EntryConfChange:
		var single raftpb.ConfChange
		if single.Unmarshal(entry.Data) == nil {
			change := single.AsV2()
			result.change = &change
		}
	case raftpb.EntryConfChangeV2:
		var change raftpb.ConfChangeV2
		if change.Unmarshal(entry.Data) == nil {
			result.change = &change
		}
	}
	return result
}

func (log *ordealLog) reset(snapshot ordealSnapshot) {
	*log = ordealLog{base: snapshot.voters, last: snapshot.ordealPosition}
}

// offset returns the number of entries before `index`.
func (log *ordealLog) offset(index uint64) int {
	return sort.Search(len(log.entries), func(i int) bool { return log.entries[i].index >= index })
}

// replace makes `entries` the end of the log, and returns them with their voters.
func (log *ordealLog) replace(entries []raftpb.Entry) []ordealEntry {
	if len(entries) == 0 {
		return nil
	}

	from := log.offset(entries[0].Index)
	log.entries = log.entries[:from]
	for _, entry := range entries {
		log.entries = append(log.entries, ordealEntryOf(entry))
	}
	log.last = log.entries[len(log.entries)-1].ordealPosition

	log.deriveVoters(from)
	return log.entries[from:]
}

// amend replaces the change at `index`. If that alters its voters, it returns the log from there on.
func (log *ordealLog) amend(index uint64, change raftpb.ConfChangeV2) []ordealEntry {
	from := log.offset(index)
	if from == len(log.entries) || log.entries[from].index != index {
		return nil
	}

	reported := log.entries[from].voters
	log.entries[from].change = &change
	log.deriveVoters(from)

	if log.entries[from].voters.equal(reported) {
		return nil
	}
	return log.entries[from:]
}

func (log *ordealLog) deriveVoters(from int) {
	voters := log.base
	if from > 0 {
		voters = log.entries[from-1].voters
	}

	for i := from; i < len(log.entries); i++ {
		if change := log.entries[i].change; change != nil {
			voters = voters.after(*change)
		}
		log.entries[i].voters = voters
	}
}

// forget drops the entries up to `index`.
func (log *ordealLog) forget(index uint64) {
	if count := log.offset(index + 1); count > 0 {
		log.base = log.entries[count-1].voters
		log.entries = log.entries[count:]
	}
}

func (log *ordealLog) has(voters ordealVoters) bool {
	for _, entry := range log.entries {
		if entry.change != nil && entry.voters.equal(voters) {
			return true
		}
	}
	return log.base.equal(voters)
}

// ordealVoters is a configuration without its learners. The lists are sorted and never modified.
type ordealVoters struct {
	incoming []uint64
	outgoing []uint64 // empty unless the configuration is joint
}

func ordealVotersOf(state raftpb.ConfState) ordealVoters {
	return ordealVoters{ordealSorted(state.Voters), ordealSorted(state.VotersOutgoing)}
}

func (voters ordealVoters) equal(other ordealVoters) bool {
	return reflect.DeepEqual(voters, other)
}

// after computes the result of a change without the library's tracker, so that a bug in the tracker shows.
func (voters ordealVoters) after(change raftpb.ConfChangeV2) ordealVoters {
	if change.Transition != raftpb.ConfChangeTransitionAuto || len(change.Changes) > 1 {
		voters.outgoing = voters.incoming
	} else if len(change.Changes) == 0 {
		voters.outgoing = nil
	}

	for _, step := range change.Changes {
		if step.NodeID == raft.None || step.Type == raftpb.ConfChangeUpdateNode {
			continue
		}

		var ids []uint64
		for _, id := range voters.incoming {
			if id != step.NodeID {
				ids = append(ids, id)
			}
		}
		if step.Type == raftpb.ConfChangeAddNode {
			ids = append(ids, step.NodeID)
		}
		voters.incoming = ordealSorted(ids)
	}
	return voters
}

// ordealIsSameChange tests whether `applied` is `logged`, except for steps that were cancelled by zeroing NodeID.
func ordealIsSameChange(logged, applied raftpb.ConfChangeV2) bool {
	if len(logged.Changes) != len(applied.Changes) {
		return false
	}

	for i, step := range applied.Changes {
		original := logged.Changes[i]
		if step.NodeID != raft.None && (step.NodeID != original.NodeID || step.Type != original.Type) {
			return false
		}
	}
	return true
}

// ordealSorted returns a sorted copy, which is nil if it is empty.
func ordealSorted(ids []uint64) []uint64 {
	sorted := append([]uint64(nil), ids...)
	sort.Slice(sorted, func(i, j int) bool { return sorted[i] < sorted[j] })
	return sorted
}

// ordealLine is a JSON object that lacks its closing brace.
type ordealLine []byte

func (line ordealLine) key(name string) ordealLine {
	if line[len(line)-1] != '{' {
		line = append(line, ',')
	}
	line = append(line, '"')
	line = append(line, name...)
	return append(line, '"', ':')
}

func (line ordealLine) number(name string, value uint64) ordealLine {
	return strconv.AppendUint(line.key(name), value, 10)
}

func (line ordealLine) text(name, value string) ordealLine {
	line = append(line.key(name), '"')
	for _, char := range value {
		if char < ' ' || char == '"' || char == '\\' {
			line = append(line, fmt.Sprintf(`\u%04x`, char)...)
		} else {
			line = append(line, string(char)...)
		}
	}
	return append(line, '"')
}

func (line ordealLine) position(position ordealPosition) ordealLine {
	return line.number("index", position.index).number("log_term", position.term)
}

func (line ordealLine) termAndVote(hard raftpb.HardState) ordealLine {
	line = line.number("term", hard.Term)
	if hard.Vote != raft.None {
		line = line.number("vote", hard.Vote)
	}
	return line
}

func (line ordealLine) snapshot(snapshot ordealSnapshot) ordealLine {
	line = append(line.key("snapshot"), '{')
	return append(line.position(snapshot.ordealPosition).voters(snapshot.voters), '}')
}

func (line ordealLine) entries(entries []ordealEntry) ordealLine {
	line = append(line.key("entries"), '[')
	for i, entry := range entries {
		if i > 0 {
			line = append(line, ',')
		}

		line = append(line, '{').number("log_term", entry.term).number("digest", entry.digest)
		if entry.change != nil {
			line = line.voters(entry.voters)
		}
		line = append(line, '}')
	}
	return append(line, ']')
}

func (line ordealLine) voters(voters ordealVoters) ordealLine {
	if len(voters.incoming) == 0 {
		return line
	}
	if len(voters.outgoing) == 0 {
		return line.key("voters").ids(voters.incoming)
	}

	line = append(line.key("voters"), '[').ids(voters.outgoing)
	line = append(line, ',').ids(voters.incoming)
	return append(line, ']')
}

func (line ordealLine) ids(ids []uint64) ordealLine {
	line = append(line, '[')
	for i, id := range ids {
		if i > 0 {
			line = append(line, ',')
		}
		line = strconv.AppendUint(line, id, 10)
	}
	return append(line, ']')
}

// ordealFile is the events file of one member. Each concurrent write has its own descriptor, since ordeal may hold it.
type ordealFile struct {
	path   string
	member uint64
	group  string

	mu       sync.Mutex
	idle     []int
	isClosed bool
}

func (file *ordealFile) line(event string) ordealLine {
	line := append(make(ordealLine, 0, 128), '{').text("event", event).number("member", file.member)
	if file.group != "" {
		line = line.text("group", file.group)
	}
	return line
}

func (file *ordealFile) write(line ordealLine) {
	descriptor, isOpen := file.acquire()
	if !isOpen {
		return
	}
	defer file.release(descriptor)

	line = append(line, '}', '\n')
	count, err := syscall.Write(descriptor, line)
	for err == syscall.EINTR {
		count, err = syscall.Write(descriptor, line)
	}

	if err == nil && count < len(line) {
		err = io.ErrShortWrite
	}
	if err != nil {
		file.fail(fmt.Errorf("cannot write to %s: %w; check ORDEAL_EVENTS", file.path, err))
	}
}

func (file *ordealFile) acquire() (descriptor int, isOpen bool) {
	file.mu.Lock()
	isClosed, hasIdle := file.isClosed, len(file.idle) > 0
	if hasIdle {
		descriptor, file.idle = file.idle[len(file.idle)-1], file.idle[:len(file.idle)-1]
	}
	file.mu.Unlock()

	if isClosed || hasIdle {
		return descriptor, hasIdle
	}

	const flags = syscall.O_WRONLY | syscall.O_APPEND | syscall.O_CREAT | syscall.O_CLOEXEC
	descriptor, err := syscall.Open(file.path, flags, 0o644)
	for err == syscall.EINTR {
		descriptor, err = syscall.Open(file.path, flags, 0o644)
	}

	if err != nil {
		file.fail(fmt.Errorf("cannot open %s: %w; check ORDEAL_EVENTS", file.path, err))
	}
	return descriptor, err == nil
}

func (file *ordealFile) release(descriptor int) {
	file.mu.Lock()
	isClosed := file.isClosed
	if !isClosed {
		file.idle = append(file.idle, descriptor)
	}
	file.mu.Unlock()

	if isClosed {
		syscall.Close(descriptor)
	}
}

// fail ends the reporting for good, because events after a gap would look like violations.
func (file *ordealFile) fail(err error) {
	if wasOpen := file.close(); wasOpen {
		fmt.Fprintf(os.Stderr, "ordeal: member %d reports no more events: %v\n", file.member, err)
	}
}

func (file *ordealFile) close() (wasOpen bool) {
	file.mu.Lock()
	idle, wasOpen := file.idle, !file.isClosed
	file.idle, file.isClosed = nil, true
	file.mu.Unlock()

	for _, descriptor := range idle {
		syscall.Close(descriptor)
	}
	return wasOpen
}
