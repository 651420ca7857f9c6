//go:build !noordeal

package ordeal

import (
	"fmt"
	"strconv"
	"sync"

	"github.com/hashicorp/raft"
)

// ordealMember is the state that the wrappers of one node share.
//
// An event counts as reported only once its write has returned. Until then, another thread that
// relies on the event writes it again, so it neither waits for the first thread nor overtakes it.
type ordealMember struct {
	// These come first, which aligns them on 32-bit machines.
	recovered     ordealNumber // 1 once NewRaft has read the stores
	savedTerm     ordealNumber // the highest term in a reported `save`
	campaignTerm  ordealNumber // the highest term in which it has asked for votes
	leadingTerm   ordealNumber // the term whose election it has won, or 0 after it steps down
	committed     ordealNumber // the highest reported commit index
	toldCommitted ordealNumber // the highest commit index in a request from another leader
	lastIndex     ordealNumber // the end of the log store
	loadedIndex   ordealNumber // the end of the newest snapshot that was recovered or received
	snapshotIndex ordealNumber // the end of the newest snapshot of any origin
	installs      ordealNumber // the number of unanswered InstallSnapshot requests
	staleFrom     ordealNumber // the first entry after a received snapshot that contradicts the log, or 0

	file      *ordealFile
	id        raft.ServerID
	node      *raft.Raft
	fsm       raft.FSM
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	transport raft.Transport

	started  chan struct{} // closed once `start` is reported
	stopped  chan struct{} // closed at shutdown
	stopOnce sync.Once

	// This belongs to the library's main thread, and before that to the caller of NewRaft.
	reportedVoters string

	// These belong to the FSM's thread, and before that to the caller of NewRaft.
	appliedIndex  uint64 // the last entry that the FSM was given
	firstHashable uint64 // Before this index, the FSM may be ahead of the entries that it is given.
	hashedIndex   uint64 // the index of the last `hashed`

	// The mutex guards the fields below. It is held only to read or assign them.
	mutex      sync.Mutex
	ballot     ordealBallot
	ledTerms   map[uint64]bool
	latestAcks map[ordealAckStream]ordealAck
	received   *raft.SnapshotMeta // the snapshot that the FSM restores next
}

func (m *ordealMember) event(kind string) ordealLine { return m.file.event(kind) }

func (m *ordealMember) report(line ordealLine) { m.file.report(line) }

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
