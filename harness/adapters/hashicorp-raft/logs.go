//go:build !noordeal

package ordeal

import (
	"fmt"

	"github.com/hashicorp/raft"
)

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

// rereadLog reports what the store has from an index on, and returns the last such entry.
func (m *ordealMember) rereadLog(from uint64) *raft.Log {
	var entries []*raft.Log
	last, err := m.logs.LastIndex()
	if err == nil {
		entries, err = m.readEntries(from, last)
	}
	if err != nil {
		m.file.stop(fmt.Errorf("cannot read the log again: %w; check the store", err))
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
