//go:build !noordeal

package ordeal

import (
	"errors"

	"github.com/hashicorp/raft"
)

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

	var own raft.Log
	isCurrent := meta.Index >= m.loadedIndex.get()
	if isCurrent && m.logs.GetLog(meta.Index, &own) == nil && own.Term != meta.Term {
		m.staleFrom.set(meta.Index + 1)
	}

	m.adopt(meta)
	m.reportRestored(meta)
}

// reportStaleEntries reports the entries that the store still has after a snapshot that contradicts
// them. The event of the snapshot implies that they are gone, but the library may keep them.
func (m *ordealMember) reportStaleEntries() {
	from := m.staleFrom.get()
	if from == 0 {
		return
	}

	m.staleFrom.set(0)
	if last := m.rereadLog(from); last != nil && last.Index <= m.lastIndex.get() {
		m.reportSynced(last.Index, last.Term) // These entries were durable before.
	}
}

// adopt notes that a recovered or received snapshot replaces the log up to its index.
func (m *ordealMember) adopt(meta *raft.SnapshotMeta) {
	m.loadedIndex.raise(meta.Index)
	m.snapshotIndex.raise(meta.Index)
	m.toldCommitted.raise(meta.Index)
}

func (m *ordealMember) reportRestored(meta *raft.SnapshotMeta) {
	m.reportCommit(meta.Index)
	m.appliedIndex = meta.Index

	line := m.event("applied").position(meta.Index, meta.Term)
	m.report(line.state(m.stateHash()).key("restored").raw("true"))
	m.reportLatestHash()
}
