// This file reports the protocol events of hashicorp/raft to ordeal, which checks Raft's invariants
// on them. Add it to the package that creates the node, adjust its package clause, and change one line:
//
//	node, err := raft.NewRaft(config, fsm, logs, stable, snapshots, transport)  // before
//	node, err := ordealNewRaft(config, fsm, logs, stable, snapshots, transport) // after
//
// Unless ORDEAL_EVENTS is set, the two lines do the same. A process that hosts several Raft groups
// calls ordealNewRaftInGroup. To have states compared, implement ordealStateHasher on the FSM.
//
// It needs Go 1.18, hashicorp/raft 1.1.2 or later, and protocol version 3. Raft.Restore and
// RecoverCluster bypass consensus: the first ends a node's events, and the second is not supported.

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

const (
	// ordealStateInterval is the distance between the indexes at which the state is hashed.
	ordealStateInterval = 64
	// ordealStartEntriesMax keeps a `start` event well below the limit on the length of a line.
	ordealStartEntriesMax = 100_000
)

// ordealStateHasher is an FSM whose state can be compared between members. The method is never called
// concurrently with Apply or Restore. Equal states must have equal hashes, also after a Restore.
type ordealStateHasher interface {
	OrdealStateHash() uint64
}

// ordealNewRaft calls raft.NewRaft, and reports the node's events if ORDEAL_EVENTS names a file.
func ordealNewRaft(
	config *raft.Config, fsm raft.FSM, logs raft.LogStore, stable raft.StableStore,
	snapshots raft.SnapshotStore, transport raft.Transport,
) (*raft.Raft, error) {
	return ordealNewRaftInGroup("", config, fsm, logs, stable, snapshots, transport)
}

// ordealNewRaftInGroup does the same for one of several groups, whose members all give the same name.
func ordealNewRaftInGroup(
	group string, config *raft.Config, fsm raft.FSM, logs raft.LogStore, stable raft.StableStore,
	snapshots raft.SnapshotStore, transport raft.Transport,
) (*raft.Raft, error) {
	path := os.Getenv("ORDEAL_EVENTS")
	if path == "" {
		return raft.NewRaft(config, fsm, logs, stable, snapshots, transport)
	}

	file := &ordealFile{warnings: os.Stderr, open: func() (io.Writer, error) {
		return os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	}}
	return ordealStart(file, group, config, fsm, logs, stable, snapshots, transport)
}

// ordealStart creates a node that reports to `file`.
func ordealStart(
	file *ordealFile, group string, config *raft.Config, fsm raft.FSM, logs raft.LogStore,
	stable raft.StableStore, snapshots raft.SnapshotStore, transport raft.Transport,
) (*raft.Raft, error) {
	if config.ProtocolVersion < 3 {
		file.stop(fmt.Errorf("ProtocolVersion is %d; set it to 3", config.ProtocolVersion))
		return raft.NewRaft(config, fsm, logs, stable, snapshots, transport)
	}

	m := &ordealMember{
		file:       file,
		id:         config.LocalID,
		group:      group,
		fsm:        fsm,
		logs:       logs,
		stable:     stable,
		snapshots:  snapshots,
		transport:  transport,
		started:    make(chan struct{}),
		stopped:    make(chan struct{}),
		ledTerms:   map[uint64]bool{},
		latestAcks: map[ordealAckStream]ordealAck{},
	}
	requests := make(chan raft.RPC)

	node, err := raft.NewRaft(config, m.wrapFSM(), m.wrapLogs(), &ordealStable{StableStore: stable, m: m},
		ordealSnapshots{snapshots, m}, m.wrapTransport(requests))
	if err != nil {
		return nil, err
	}

	m.node = node
	node.RegisterObserver(raft.NewObserver(nil, false, m.observe))
	if err := m.reportStart(); err != nil {
		file.stop(fmt.Errorf("cannot read the recovered state: %w; check the node's stores", err))
	}

	close(m.started)
	go m.relayRequests(requests)
	return node, nil
}

// The file

// ordealFile is the events file. Each concurrent write has its own descriptor, so that a write which
// ordeal holds stalls only its own thread.
type ordealFile struct {
	failed   ordealNumber
	open     func() (io.Writer, error)
	warnings io.Writer

	mutex sync.Mutex
	idle  []io.Writer
}

func (f *ordealFile) write(line []byte) {
	if f.failed.get() != 0 {
		return
	}

	descriptor, err := f.take()
	if err == nil {
		_, err = descriptor.Write(line)
	}
	if err != nil {
		f.stop(fmt.Errorf("%w; set ORDEAL_EVENTS to a writable file", err))
		return
	}

	f.mutex.Lock()
	f.idle = append(f.idle, descriptor)
	f.mutex.Unlock()
}

// take returns an idle descriptor, or opens another one.
func (f *ordealFile) take() (io.Writer, error) {
	f.mutex.Lock()
	if last := len(f.idle) - 1; last >= 0 {
		descriptor := f.idle[last]
		f.idle = f.idle[:last]
		f.mutex.Unlock()
		return descriptor, nil
	}
	f.mutex.Unlock()

	return f.open()
}

// stop ends the events for good, because those after a gap could look like violations.
func (f *ordealFile) stop(reason error) {
	if f.failed.replace(0, 1) {
		fmt.Fprintf(f.warnings, "ordeal: this node reports no more protocol events: %v\n", reason)
	}
}

// ordealNumber is an integer that several threads use.
type ordealNumber struct{ value uint64 }

func (n *ordealNumber) get() uint64      { return atomic.LoadUint64(&n.value) }
func (n *ordealNumber) set(value uint64) { atomic.StoreUint64(&n.value, value) }
func (n *ordealNumber) add(delta int64)  { atomic.AddUint64(&n.value, uint64(delta)) }

func (n *ordealNumber) replace(old, value uint64) bool {
	return atomic.CompareAndSwapUint64(&n.value, old, value)
}

func (n *ordealNumber) raise(value uint64) {
	for old := n.get(); old < value && !n.replace(old, value); {
		old = n.get()
	}
}

// Lines

// ordealLine is JSON text that ends inside an object.
type ordealLine []byte

func (l ordealLine) raw(text string) ordealLine { return append(l, text...) }

func (l ordealLine) key(name string) ordealLine {
	if l[len(l)-1] != '{' {
		l = l.raw(",")
	}
	return l.raw(`"`).raw(name).raw(`":`)
}

func (l ordealLine) number(name string, value uint64) ordealLine {
	return strconv.AppendUint(l.key(name), value, 10)
}

func (l ordealLine) text(name, value string) ordealLine {
	quoted, _ := json.Marshal(value) // Every string can be encoded.
	return append(l.key(name), quoted...)
}

func (l ordealLine) position(index, term uint64) ordealLine {
	return l.number("index", index).number("log_term", term)
}

func (l ordealLine) voters(configuration raft.Configuration) ordealLine {
	if voters := ordealVoters(configuration); voters != "" {
		return l.key("voters").raw(voters)
	}
	return l
}

func (l ordealLine) snapshot(meta *raft.SnapshotMeta) ordealLine {
	return l.position(meta.Index, meta.Term).voters(meta.Configuration)
}

func (l ordealLine) state(hash *uint64) ordealLine {
	if hash == nil {
		return l
	}
	return l.number("state", *hash)
}

func (l ordealLine) entries(from uint64, entries []*raft.Log) ordealLine {
	l = l.number("from", from).key("entries").raw("[")
	for i, entry := range entries {
		if i > 0 {
			l = l.raw(",")
		}

		l = l.raw("{").number("log_term", entry.Term).number("digest", ordealDigest(entry))
		if entry.Type == raft.LogConfiguration {
			l = l.voters(raft.DecodeConfiguration(entry.Data))
		}
		l = l.raw("}")
	}
	return l.raw("]")
}

// ordealVoters returns the voters' IDs as a sorted JSON list, or "" if there are none.
func ordealVoters(configuration raft.Configuration) string {
	var ids []string
	for _, server := range configuration.Servers {
		if server.Suffrage == raft.Voter {
			ids = append(ids, string(server.ID))
		}
	}
	if len(ids) == 0 {
		return ""
	}

	sort.Strings(ids)
	list, _ := json.Marshal(ids) // Every string can be encoded.
	return string(list)
}

// ordealDigest hashes an entry. It ignores the order of a configuration's servers, in which members
// that bootstrap separately may differ.
func ordealDigest(entry *raft.Log) uint64 {
	content := entry.Data
	if entry.Type == raft.LogConfiguration {
		var servers []string
		for _, server := range raft.DecodeConfiguration(entry.Data).Servers {
			servers = append(servers, fmt.Sprintf("%q %d", server.ID, server.Suffrage))
		}
		sort.Strings(servers)
		content = []byte(strings.Join(servers, ","))
	}

	sum := crc32.Update(uint32(entry.Type), crc32.IEEETable, content)
	return uint64(crc32.Update(sum, crc32.IEEETable, entry.Extensions))
}

// The member

// ordealMember is the state that the wrappers of one node share.
//
// An event counts as reported only once its write has returned. Until then, another thread that
// relies on the event writes it again, so it neither waits for the first thread nor overtakes it.
type ordealMember struct {
	// These come first, which aligns them on 32-bit machines.
	recovered     ordealNumber // 1 once NewRaft has read the stores
	savedTerm     ordealNumber // the highest term in a reported `save`
	answeredTerm  ordealNumber // the highest term in a response of this member
	campaignTerm  ordealNumber // the highest term in which it has asked for votes
	leadingTerm   ordealNumber // the term whose election it has won, or 0 after it steps down
	committed     ordealNumber // the highest reported commit index
	toldCommitted ordealNumber // the highest commit index in a request from another leader
	lastIndex     ordealNumber // the end of the log store
	loadedIndex   ordealNumber // the end of the newest snapshot that was recovered or received
	snapshotIndex ordealNumber // the end of the newest snapshot of any origin
	installs      ordealNumber // the number of unanswered InstallSnapshot requests

	file      *ordealFile
	id        raft.ServerID
	group     string
	node      *raft.Raft
	fsm       raft.FSM
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	transport raft.Transport

	started  chan struct{} // closed once `start` is reported
	stopped  chan struct{} // closed at shutdown
	stopOnce sync.Once

	// These belong to the library's main thread, and before that to the caller of NewRaft.
	restoredAtStart bool
	reportedVoters  string

	// The mutex guards the fields below. It is held only to read or assign them.
	mutex      sync.Mutex
	ballot     ordealBallot
	ledTerms   map[uint64]bool
	latestAcks map[ordealAckStream]ordealAck
	received   *raft.SnapshotMeta // the snapshot that the FSM restores next
}

func (m *ordealMember) event(kind string) ordealLine {
	line := make(ordealLine, 0, 160).raw(`{"event":"`).raw(kind).raw(`"`).text("member", string(m.id))
	if m.group != "" {
		line = line.text("group", m.group)
	}
	return line
}

func (m *ordealMember) report(line ordealLine) { m.file.write(line.raw("}\n")) }

// running returns false in the calls by which NewRaft recovers the node. In the library's threads,
// which begin before NewRaft returns, it waits until `start` is reported.
func (m *ordealMember) running() bool {
	if m.recovered.get() == 0 {
		return false
	}
	<-m.started
	return true
}

// statistic returns a number from Raft.Stats, which is too slow to call for every entry or request.
func (m *ordealMember) statistic(name string) uint64 {
	value, err := strconv.ParseUint(m.node.Stats()[name], 10, 64)
	if err != nil {
		m.file.stop(fmt.Errorf("cannot read %q from Raft.Stats: %w; update this adapter", name, err))
	}
	return value
}

// reportStart reports what the node has recovered, which includes the writes of BootstrapCluster.
func (m *ordealMember) reportStart() error {
	term, err := m.stable.GetUint64([]byte(ordealTermKey))
	if ordealIsFailure(err) {
		return err
	}
	m.ballot.term = term
	if m.ballot.voteTerm, m.ballot.candidate, err = m.readVote(); err != nil {
		return err
	}

	snapshot, err := m.recoveredSnapshot()
	if err != nil {
		return err
	}
	last, err := m.logs.LastIndex()
	if err != nil {
		return err
	}
	from := snapshot.Index + 1
	if last >= from+ordealStartEntriesMax {
		from = last - ordealStartEntriesMax + 1
	}
	entries, err := m.readEntries(from, last)
	if err != nil {
		return err
	}

	line := m.ballot.describe(m.event("start").number("version", 1).text("reconfigures", "on_append"))
	m.report(line.key("snapshot").raw("{").snapshot(snapshot).raw("}").entries(from, entries))
	m.savedTerm.set(term)
	m.lastIndex.set(last)
	m.adopt(snapshot)

	if m.restoredAtStart {
		m.reportRestored(snapshot)
	}
	m.reportMembersIfChanged()
	return nil
}

// recoveredSnapshot returns the snapshot that NewRaft chose, which need not be the newest one.
func (m *ordealMember) recoveredSnapshot() (*raft.SnapshotMeta, error) {
	index := m.statistic("last_snapshot_index")
	if index == 0 {
		return &raft.SnapshotMeta{}, nil
	}

	stored, err := m.snapshots.List()
	if err != nil {
		return nil, err
	}
	for _, meta := range stored {
		if meta.Index == index {
			return meta, nil
		}
	}
	return nil, fmt.Errorf("the snapshot at index %d is no longer listed", index)
}

// Leadership, commits and members

// observe reports changes of role. As an observer's filter, it runs in the thread that makes them.
func (m *ordealMember) observe(observation *raft.Observation) bool {
	<-m.started

	switch data := observation.Data.(type) {
	case raft.RaftState:
		m.enter(data)
	case raft.PeerObservation: // The leader starts or stops replicating to a member.
		m.reportMembers()
	}
	return false
}

func (m *ordealMember) enter(state raft.RaftState) {
	if term := m.leadingTerm.get(); term != 0 {
		m.sampleCommit()
		m.leadingTerm.replace(term, 0)
	}

	switch state {
	case raft.Candidate:
		m.reportMembersIfChanged()
	case raft.Leader:
		term := m.campaignTerm.get()
		m.sampleCommit()
		m.reportLeader(term)
		m.leadingTerm.set(term)
	case raft.Shutdown:
		m.stopOnce.Do(func() { close(m.stopped) })
	}
}

func (m *ordealMember) reportLeader(term uint64) {
	m.mutex.Lock()
	reported := m.ledTerms[term]
	m.mutex.Unlock()
	if reported {
		return
	}

	m.report(m.event("leader").number("term", term))

	m.mutex.Lock()
	m.ledTerms[term] = true
	m.mutex.Unlock()
}

// sampleCommit reports the library's commit index, whose changes call nothing that can be wrapped.
func (m *ordealMember) sampleCommit() {
	if node, ok := any(m.node).(interface{ CommitIndex() uint64 }); ok {
		m.reportCommit(node.CommitIndex())
	} else {
		m.reportCommit(m.statistic("commit_index"))
	}
}

// reportCommit reports a commit index. It is this leader's own decision unless another one told it.
func (m *ordealMember) reportCommit(index uint64) {
	if index <= m.committed.get() {
		return
	}

	line := m.event("commit").number("index", index)
	if term := m.leadingTerm.get(); term != 0 && index > m.toldCommitted.get() {
		line = line.number("term", term)
	}
	m.report(line)
	m.committed.raise(index)
}

// reportMembers reports the configuration in use. Only the main thread, which changes it, may call this.
func (m *ordealMember) reportMembers() {
	if voters := m.currentVoters(); voters != "" {
		m.report(m.event("members").key("voters").raw(voters))
		m.reportedVoters = voters
	}
}

func (m *ordealMember) reportMembersIfChanged() {
	if m.currentVoters() != m.reportedVoters {
		m.reportMembers()
	}
}

func (m *ordealMember) currentVoters() string {
	return ordealVoters(m.node.GetConfiguration().Configuration())
}

// The term and the vote

// The library writes these keys separately. A vote is a write of its term, and then of its candidate.
const (
	ordealTermKey      = "CurrentTerm"
	ordealVoteTermKey  = "LastVoteTerm"
	ordealCandidateKey = "LastVoteCand"
)

// ordealBallot is the content of the stable store.
type ordealBallot struct {
	term      uint64
	voteTerm  uint64
	candidate string
	sequence  uint64 // the number of the last save
	inDoubt   bool   // The vote was read after a failed write, and is not reported yet.
}

func (b ordealBallot) describe(line ordealLine) ordealLine {
	line = line.number("term", b.term)
	if b.voteTerm == b.term && b.candidate != "" {
		line = line.text("vote", b.candidate)
	}
	return line
}

type ordealStable struct {
	raft.StableStore
	m         *ordealMember
	voteTerm  uint64     // of the vote that the main thread is writing
	termOrder sync.Mutex // held from the write of a term until its save has a number
}

func (s *ordealStable) SetUint64(key []byte, value uint64) error {
	if !s.m.running() {
		return s.StableStore.SetUint64(key, value)
	}

	if string(key) == ordealTermKey {
		return s.setTerm(value)
	}

	err := s.StableStore.SetUint64(key, value)
	switch name := string(key); {
	case name == ordealVoteTermKey && err == nil:
		s.voteTerm = value
	case name == ordealVoteTermKey:
		s.m.rereadVote()
	}
	return err
}

// setTerm stores and reports a term. The main thread and the threads that handle heartbeats all do
// that, and numbers in another order than their writes would look like a term that fell.
func (s *ordealStable) setTerm(term uint64) error {
	s.termOrder.Lock()
	if err := s.StableStore.SetUint64([]byte(ordealTermKey), term); err != nil {
		s.termOrder.Unlock()
		return err // The library panics.
	}
	saved := s.m.numberSave(func(ballot *ordealBallot) { ballot.term = term })
	s.termOrder.Unlock()

	s.m.reportSave(saved)
	return nil
}

func (s *ordealStable) Set(key, value []byte) error {
	if !s.m.running() || string(key) != ordealCandidateKey {
		return s.StableStore.Set(key, value)
	}

	if err := s.StableStore.Set(key, value); err != nil {
		s.m.rereadVote()
		return err
	}

	candidate := s.m.candidateName(value)
	saved := s.m.numberSave(func(ballot *ordealBallot) {
		ballot.voteTerm, ballot.candidate, ballot.inDoubt = s.voteTerm, candidate, false
	})
	s.m.reportSave(saved)
	if candidate == string(s.m.id) {
		s.m.campaignTerm.raise(s.voteTerm)
	}
	return nil
}

// numberSave applies a completed write to the ballot, and returns the result. Several threads write,
// and their reports can overtake each other, so the saves are numbered.
func (m *ordealMember) numberSave(change func(*ordealBallot)) ordealBallot {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	change(&m.ballot)
	m.ballot.sequence++
	return m.ballot
}

func (m *ordealMember) reportSave(ballot ordealBallot) {
	m.report(ballot.describe(m.event("save")).number("seq", ballot.sequence))
	m.savedTerm.raise(ballot.term)
}

// rereadVote finds out what a failed write has left. That may be a new term with the old candidate.
// It need not be durable, so it is reported only with the next save, or if the library grants it.
func (m *ordealMember) rereadVote() {
	term, candidate, err := m.readVote()
	if err != nil {
		m.file.stop(fmt.Errorf("cannot read the vote after a failed write: %w; check the store", err))
		return
	}

	m.mutex.Lock()
	m.ballot.voteTerm, m.ballot.candidate, m.ballot.inDoubt = term, candidate, true
	m.mutex.Unlock()
}

func (m *ordealMember) readVote() (term uint64, candidate string, err error) {
	if term, err = m.stable.GetUint64([]byte(ordealVoteTermKey)); ordealIsFailure(err) {
		return 0, "", err
	}

	encoded, err := m.stable.Get([]byte(ordealCandidateKey))
	if ordealIsFailure(err) {
		return 0, "", err
	}
	return term, m.candidateName(encoded), nil
}

// ordealIsFailure returns false for a missing key, which the library also recognizes by its message.
func ordealIsFailure(err error) bool { return err != nil && err.Error() != "not found" }

// candidateName returns this member's ID, or another member's address. The library stores only the
// address, and a member may vote before it has a configuration that maps it to an ID.
func (m *ordealMember) candidateName(encoded []byte) string {
	switch {
	case len(encoded) == 0:
		return ""
	case bytes.Equal(encoded, m.transport.EncodePeer(m.id, m.transport.LocalAddr())):
		return string(m.id)
	default:
		return string(m.transport.DecodePeer(encoded))
	}
}

// The log

type ordealLogs struct {
	raft.LogStore
	m *ordealMember
}

// ordealCommitTracker is the part of raft.CommitTrackingLogStore that is not in raft.LogStore.
type ordealCommitTracker interface {
	StageCommitIndex(index uint64) error
	GetCommitIndex() (uint64, error)
}

func (m *ordealMember) wrapLogs() raft.LogStore {
	logs := ordealLogs{m.logs, m}
	if tracker, ok := m.logs.(ordealCommitTracker); ok {
		return struct {
			ordealLogs
			ordealCommitTracker
		}{logs, tracker}
	}
	return logs
}

func (s ordealLogs) IsMonotonic() bool {
	store, ok := s.LogStore.(interface{ IsMonotonic() bool })
	return ok && store.IsMonotonic()
}

func (s ordealLogs) StoreLog(entry *raft.Log) error {
	return s.m.store([]*raft.Log{entry}, func() error { return s.LogStore.StoreLog(entry) })
}

func (s ordealLogs) StoreLogs(entries []*raft.Log) error {
	return s.m.store(entries, func() error { return s.LogStore.StoreLogs(entries) })
}

// store reports the steps before and after `write`, which stores `entries`.
func (m *ordealMember) store(entries []*raft.Log, write func() error) error {
	if !m.running() || len(entries) == 0 {
		return write()
	}
	last := entries[len(entries)-1]

	m.reportMembersIfChanged()
	if last.Type == raft.LogConfiguration && m.leadingTerm.get() != 0 {
		m.sampleCommit() // The previous change must be committed.
	}

	// The store keeps and accepts entries that a loaded snapshot has replaced. They are not in the log.
	for len(entries) > 0 && entries[0].Index <= m.loadedIndex.get() {
		entries = entries[1:]
	}
	if len(entries) > 0 {
		m.reportLog(entries[0].Index, entries)
	}

	err := write()
	if err == nil {
		m.lastIndex.set(last.Index)
	}

	switch {
	case len(entries) == 0:
	case err == nil:
		m.reportSynced(last.Index, last.Term)
	default:
		m.rereadLog(entries[0].Index)
	}
	return err
}

// DeleteRange truncates the log if the range includes its end and no snapshot covers that end.
// Otherwise it compacts the log.
func (s ordealLogs) DeleteRange(from, to uint64) error {
	m := s.m
	if !m.running() {
		return s.LogStore.DeleteRange(from, to)
	}

	if to < m.lastIndex.get() || to <= m.snapshotIndex.get() {
		m.report(m.event("compact").number("index", to))
		return s.LogStore.DeleteRange(from, to)
	}

	first := from
	if loaded := m.loadedIndex.get(); first <= loaded {
		first = loaded + 1
	}
	m.reportLog(first, nil)

	err := s.LogStore.DeleteRange(from, to)
	if err == nil {
		m.lastIndex.set(first - 1)
	} else if last := m.rereadLog(first); last != nil && last.Index <= m.lastIndex.get() {
		m.reportSynced(last.Index, last.Term) // These entries were durable before.
	}
	return err
}

func (m *ordealMember) reportLog(from uint64, entries []*raft.Log) {
	m.report(m.event("log").number("term", m.savedTerm.get()).entries(from, entries))
}

func (m *ordealMember) reportSynced(index, term uint64) {
	m.report(m.event("synced").position(index, term))
}

// rereadLog reports what a failed write has left from an index on, and returns the last such entry.
func (m *ordealMember) rereadLog(from uint64) *raft.Log {
	var entries []*raft.Log
	last, err := m.logs.LastIndex()
	if err == nil {
		entries, err = m.readEntries(from, last)
	}
	if err != nil {
		m.file.stop(fmt.Errorf("cannot read the log after a failed write: %w; check the store", err))
		return nil
	}

	m.reportLog(from, entries)
	if len(entries) == 0 {
		return nil
	}
	return entries[len(entries)-1]
}

func (m *ordealMember) readEntries(from, to uint64) ([]*raft.Log, error) {
	var entries []*raft.Log
	for index := from; index <= to; index++ {
		entry := new(raft.Log)
		if err := m.logs.GetLog(index, entry); err != nil {
			return nil, fmt.Errorf("entry %d: %w", index, err)
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// Snapshots

type ordealSnapshots struct {
	raft.SnapshotStore
	m *ordealMember
}

func (s ordealSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, s.m.transport)
	if err != nil {
		return nil, err
	}
	meta := &raft.SnapshotMeta{Index: index, Term: term, Configuration: configuration}
	return &ordealSink{SnapshotSink: sink, m: s.m, meta: meta}, nil
}

type ordealSink struct {
	raft.SnapshotSink
	m     *ordealMember
	meta  *raft.SnapshotMeta
	image *ordealImage // nil unless this member has taken the snapshot
}

// Close reports a snapshot that was taken. One that was received is reported once it is restored,
// because the library continues with its old log if that fails.
func (s *ordealSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}

	m := s.m
	switch {
	case s.image != nil:
		m.sampleCommit()
		m.report(m.event("snapshot").snapshot(s.meta).state(s.image.state))
		m.snapshotIndex.raise(s.meta.Index)
	case m.installs.get() > 0:
		m.mutex.Lock()
		m.received = s.meta
		m.mutex.Unlock()
	default:
		m.file.stop(errors.New("Raft.Restore bypasses consensus; do not call it in a test of the invariants"))
	}
	return nil
}

// ordealImage is a state that the FSM has captured for a snapshot.
type ordealImage struct {
	raft.FSMSnapshot
	state *uint64
}

// Persist passes on the store's own sink. The library closes the wrapper afterward in any case.
func (i *ordealImage) Persist(sink raft.SnapshotSink) error {
	if wrapper, ok := sink.(*ordealSink); ok {
		wrapper.image = i
		sink = wrapper.SnapshotSink
	}
	return i.FSMSnapshot.Persist(sink)
}

func (m *ordealMember) reportReceived(meta *raft.SnapshotMeta) {
	line := m.event("log").number("term", m.savedTerm.get())
	m.report(line.key("snapshot").raw("{").snapshot(meta).raw("}"))
	m.reportSynced(meta.Index, meta.Term)
	m.report(m.event("snapshot").snapshot(meta))

	m.adopt(meta)
	m.reportRestored(meta)
}

// adopt notes that a recovered or received snapshot replaces the log up to its index.
func (m *ordealMember) adopt(meta *raft.SnapshotMeta) {
	m.loadedIndex.raise(meta.Index)
	m.snapshotIndex.raise(meta.Index)
	m.toldCommitted.raise(meta.Index)
}

func (m *ordealMember) reportRestored(meta *raft.SnapshotMeta) {
	m.reportCommit(meta.Index)

	line := m.event("applied").position(meta.Index, meta.Term)
	m.report(line.state(m.stateHash()).key("restored").raw("true"))
}

// The state machine

type ordealFSM struct{ m *ordealMember }

type ordealBatcher struct{ m *ordealMember }

// ordealConfigurationStore is the part of raft.ConfigurationStore that is not in raft.FSM.
type ordealConfigurationStore interface {
	StoreConfiguration(index uint64, configuration raft.Configuration)
}

// wrapFSM returns an FSM with the same optional interfaces, since each changes what the library does.
func (m *ordealMember) wrapFSM() raft.FSM {
	_, batches := m.fsm.(raft.BatchingFSM)
	store, storesConfigurations := m.fsm.(ordealConfigurationStore)

	switch {
	case batches && storesConfigurations:
		return struct {
			ordealFSM
			ordealBatcher
			ordealConfigurationStore
		}{ordealFSM{m}, ordealBatcher{m}, store}
	case batches:
		return struct {
			ordealFSM
			ordealBatcher
		}{ordealFSM{m}, ordealBatcher{m}}
	case storesConfigurations:
		return struct {
			ordealFSM
			ordealConfigurationStore
		}{ordealFSM{m}, store}
	default:
		return ordealFSM{m}
	}
}

func (f ordealFSM) Apply(entry *raft.Log) (result any) {
	f.m.apply([]*raft.Log{entry}, func() { result = f.m.fsm.Apply(entry) })
	return result
}

func (b ordealBatcher) ApplyBatch(entries []*raft.Log) (results []any) {
	b.m.apply(entries, func() { results = b.m.fsm.(raft.BatchingFSM).ApplyBatch(entries) })
	return results
}

// apply reports the steps before and after `execute`, which applies `entries`. It omits all but
// commands, because only some FSMs receive configurations.
func (m *ordealMember) apply(entries []*raft.Log, execute func()) {
	if !m.running() || len(entries) == 0 {
		execute()
		return
	}

	last := entries[len(entries)-1]
	if last.Index > m.committed.get() {
		m.sampleCommit()
	}

	digests := make([]uint64, len(entries))
	for i, entry := range entries {
		digests[i] = ordealDigest(entry)
	}

	execute()

	for i, entry := range entries {
		if entry.Type != raft.LogCommand {
			continue
		}

		line := m.event("applied").position(entry.Index, entry.Term).number("digest", digests[i])
		if entry == last && entry.Index%ordealStateInterval == 0 {
			line = line.state(m.stateHash())
		}
		m.report(line)
	}
}

func (f ordealFSM) Snapshot() (raft.FSMSnapshot, error) {
	image, err := f.m.fsm.Snapshot()
	if err != nil {
		return nil, err
	}
	return &ordealImage{image, f.m.stateHash()}, nil
}

func (f ordealFSM) Restore(source io.ReadCloser) error {
	m := f.m
	running := m.running()
	if err := m.fsm.Restore(source); err != nil {
		return err
	}
	if !running {
		m.restoredAtStart = true
		return nil
	}

	m.mutex.Lock()
	meta := m.received
	m.mutex.Unlock()
	if meta != nil {
		m.reportReceived(meta)
	}
	return nil
}

// stateHash returns nil if the FSM provides no hash.
func (m *ordealMember) stateHash() *uint64 {
	hasher, ok := m.fsm.(ordealStateHasher)
	if !ok {
		return nil
	}
	hash := hasher.OrdealStateHash()
	return &hash
}

// The transport

type ordealTransport struct {
	raft.Transport
	m        *ordealMember
	requests <-chan raft.RPC
}

func (m *ordealMember) wrapTransport(requests <-chan raft.RPC) raft.Transport {
	return ordealKeepPreVote(ordealTransport{m.transport, m, requests}, ordealPreVoteProbe{}.RequestPreVote)
}

// ordealPreVoteProbe is a type whose RequestPreVote has the library's signature, from version 1.7
// on. Earlier versions lack the types in that signature, and get the method that is embedded deeper.
type ordealPreVoteProbe struct {
	*raft.NetworkTransport
	ordealPreVoteFallback
}

type ordealPreVoteFallback struct{ ordealNoPreVote }

type ordealNoPreVote struct{}

func (ordealNoPreVote) RequestPreVote(raft.ServerID, raft.ServerAddress, struct{}, struct{}) error {
	return errors.New("this version of hashicorp/raft has no pre-votes")
}

// ordealPreVoter is raft.WithPreVote.
type ordealPreVoter[Request, Response any] interface {
	RequestPreVote(raft.ServerID, raft.ServerAddress, Request, Response) error
}

type ordealPreVoteTransport[Request, Response any] struct {
	ordealTransport
	ordealPreVoter[Request, Response]
}

// ordealKeepPreVote adds the wrapped transport's RequestPreVote, if it has one with this signature.
func ordealKeepPreVote[Request, Response any](
	wrapper ordealTransport, _ func(raft.ServerID, raft.ServerAddress, Request, Response) error,
) raft.Transport {
	if preVoter, ok := wrapper.Transport.(ordealPreVoter[Request, Response]); ok {
		return ordealPreVoteTransport[Request, Response]{wrapper, preVoter}
	}
	return wrapper
}

func (t ordealTransport) Close() error {
	if closer, ok := t.Transport.(raft.WithClose); ok {
		return closer.Close()
	}
	return nil
}

// Incoming requests

func (t ordealTransport) Consumer() <-chan raft.RPC { return t.requests }

// SetHeartbeatHandler also marks the end of recovery: it is NewRaft's last call before its threads begin.
func (t ordealTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	m := t.m
	m.recovered.set(1)

	t.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		<-m.started
		exchange := m.intercept(&rpc)
		handle(rpc)
		if len(exchange.response) > 0 { // A node that has shut down does not respond.
			m.respond(exchange)
		}
	})
}

// relayRequests passes requests to the library. It does not wait for their responses.
func (m *ordealMember) relayRequests(library chan<- raft.RPC) {
	incoming := m.transport.Consumer()
	for {
		var rpc raft.RPC
		select {
		case rpc = <-incoming:
		case <-m.stopped:
			return
		}

		exchange := m.intercept(&rpc)
		select {
		case library <- rpc:
			go m.respond(exchange)
		case <-m.stopped:
			return
		}
	}
}

// ordealExchange is a request whose response must be reported before it leaves.
type ordealExchange struct {
	request  any
	ownTerm  uint64 // a term that the library had certainly reached when the request arrived
	response chan raft.RPCResponse
	sender   chan<- raft.RPCResponse
}

// term returns the term of a promise that answers a request of `requestTerm`.
func (e ordealExchange) term(requestTerm uint64) uint64 {
	if e.ownTerm > requestTerm {
		return e.ownTerm
	}
	return requestTerm
}

// intercept redirects the response to `rpc`.
func (m *ordealMember) intercept(rpc *raft.RPC) ordealExchange {
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		m.toldCommitted.raise(request.LeaderCommitIndex)
	case *raft.InstallSnapshotRequest:
		m.installs.add(1)
	}

	exchange := ordealExchange{rpc.Command, m.answeredTerm.get(), make(chan raft.RPCResponse, 1), rpc.RespChan}
	rpc.RespChan = exchange.response
	return exchange
}

// respond waits for the library's response, reports the promise in it, and passes it to the sender.
func (m *ordealMember) respond(exchange ordealExchange) {
	result := <-exchange.response

	switch request := exchange.request.(type) {
	case *raft.AppendEntriesRequest:
		if response, ok := result.Response.(*raft.AppendEntriesResponse); ok {
			m.answeredTerm.raise(response.Term)
			if response.Success {
				m.reportAck(ordealAck{exchange.term(request.Term), ordealLastIndex(request)})
			}
		}
	case *raft.InstallSnapshotRequest:
		m.installs.add(-1)
		if response, ok := result.Response.(*raft.InstallSnapshotResponse); ok {
			m.answeredTerm.raise(response.Term)
			if response.Success {
				m.reportAck(ordealAck{exchange.term(request.Term), request.LastLogIndex})
			}
		}
	case *raft.RequestVoteRequest:
		if response, ok := result.Response.(*raft.RequestVoteResponse); ok {
			m.answeredTerm.raise(response.Term)
			if response.Granted {
				m.reportVote(exchange.term(request.Term), request)
			}
		}
	}

	exchange.sender <- result
}

func (m *ordealMember) reportVote(term uint64, request *raft.RequestVoteRequest) {
	m.mutex.Lock()
	inDoubt := m.ballot.inDoubt
	m.mutex.Unlock()
	if inDoubt {
		m.reportSave(m.numberSave(func(*ordealBallot) {}))
	}

	line := m.event("vote").number("term", term).text("to", m.candidateName(request.Candidate))
	m.report(line.position(request.LastLogIndex, request.LastLogTerm))
}

// Acknowledgments

type ordealAck struct{ term, index uint64 }

// ordealAckStream is a series of acknowledgments in which repetitions are omitted. Those of
// heartbeats have index 0, and alternate with the others.
type ordealAckStream struct {
	from       raft.ServerID
	heartbeats bool
}

// ordealLastIndex returns the index up to which a successful request has matched the leader's log.
func ordealLastIndex(request *raft.AppendEntriesRequest) uint64 {
	if count := len(request.Entries); count > 0 {
		return request.Entries[count-1].Index
	}
	return request.PrevLogEntry
}

func (m *ordealMember) reportAck(ack ordealAck) {
	m.unlessRepeated(m.id, ack, func() {
		m.report(m.event("ack").number("term", ack.term).number("index", ack.index))
	})
}

func (m *ordealMember) reportGotAck(peer raft.ServerID, ack ordealAck) {
	m.unlessRepeated(peer, ack, func() {
		line := m.event("got_ack").number("term", ack.term)
		m.report(line.text("peer", string(peer)).number("index", ack.index))
	})
}

func (m *ordealMember) unlessRepeated(from raft.ServerID, ack ordealAck, report func()) {
	stream := ordealAckStream{from, ack.index == 0}

	m.mutex.Lock()
	repeated := m.latestAcks[stream] == ack
	m.mutex.Unlock()
	if repeated {
		return
	}

	report()

	m.mutex.Lock()
	m.latestAcks[stream] = ack
	m.mutex.Unlock()
}

// Outgoing requests

func (t ordealTransport) RequestVote(
	peer raft.ServerID, address raft.ServerAddress,
	request *raft.RequestVoteRequest, response *raft.RequestVoteResponse,
) error {
	t.m.campaignTerm.raise(request.Term)

	err := t.Transport.RequestVote(peer, address, request, response)
	if err == nil && response.Granted {
		t.m.report(t.m.event("got_vote").number("term", request.Term).text("peer", string(peer)))
	}
	return err
}

// reportSending reports what a request claims. Its sender acts as the leader of the request's term,
// whether or not it has won that election.
func (m *ordealMember) reportSending(term, commitIndex uint64) {
	<-m.started
	m.reportLeader(term)
	m.reportCommit(commitIndex)
}

func (t ordealTransport) AppendEntries(
	peer raft.ServerID, address raft.ServerAddress,
	request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	t.m.reportSending(request.Term, request.LeaderCommitIndex)

	err := t.Transport.AppendEntries(peer, address, request, response)
	if err == nil && response.Success {
		t.m.reportGotAck(peer, ordealAck{request.Term, ordealLastIndex(request)})
	}
	return err
}

func (t ordealTransport) InstallSnapshot(
	peer raft.ServerID, address raft.ServerAddress,
	request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader,
) error {
	t.m.reportSending(request.Term, 0)

	err := t.Transport.InstallSnapshot(peer, address, request, response, data)
	if err == nil && response.Success {
		t.m.reportGotAck(peer, ordealAck{request.Term, request.LastLogIndex})
	}
	return err
}

func (t ordealTransport) AppendEntriesPipeline(
	peer raft.ServerID, address raft.ServerAddress,
) (raft.AppendPipeline, error) {
	inner, err := t.Transport.AppendEntriesPipeline(peer, address)
	if err != nil {
		return nil, err
	}

	pipeline := &ordealPipeline{
		AppendPipeline: inner,
		m:              t.m,
		responses:      make(chan raft.AppendFuture),
		closed:         make(chan struct{}),
	}
	go pipeline.relayResponses(peer)
	return pipeline, nil
}

type ordealPipeline struct {
	raft.AppendPipeline
	m         *ordealMember
	responses chan raft.AppendFuture
	closed    chan struct{}
	closeOnce sync.Once
}

func (p *ordealPipeline) AppendEntries(
	request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	p.m.reportSending(request.Term, request.LeaderCommitIndex)
	return p.AppendPipeline.AppendEntries(request, response)
}

func (p *ordealPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

func (p *ordealPipeline) Close() error {
	p.closeOnce.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

// relayResponses reports each acknowledgment, and then passes it to the library.
func (p *ordealPipeline) relayResponses(peer raft.ServerID) {
	incoming := p.AppendPipeline.Consumer()
	for {
		var future raft.AppendFuture
		select {
		case future = <-incoming:
		case <-p.closed:
			return
		}

		if request := future.Request(); future.Response().Success {
			p.m.reportGotAck(peer, ordealAck{request.Term, ordealLastIndex(request)})
		}

		select {
		case p.responses <- future:
		case <-p.closed:
			return
		}
	}
}
