package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

// wal is a write-ahead log in one file, and its copy in memory, which the library reads.
// After any error, the process must exit: a failed write or fsync leaves the file in an unknown state.
type wal struct {
	memory *raft.MemoryStorage
	hard   raftpb.HardState
	path   string
	file   *os.File
}

// record is the payload of one frame, so a power loss keeps all or nothing of a Ready.
type record struct {
	Hard     raftpb.HardState
	Snapshot *raftpb.Snapshot `json:",omitempty"`
	Entries  []raftpb.Entry   `json:",omitempty"`
}

func openWAL(dir string) (*wal, error) {
	w := &wal{memory: raft.NewMemoryStorage(), path: filepath.Join(dir, "wal")}
	data, err := os.ReadFile(w.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	for in := bytes.NewReader(data); in.Len() > 0; {
		offset := len(data) - in.Len()
		payload, err := readFrame(in)
		// The first frame was synced before the file got its name, so it cannot be torn.
		if err != nil && offset > 0 && isTornTail(data[offset:]) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%s is damaged at byte %d: %w", w.path, offset, err)
		}

		var r record
		if err := json.Unmarshal(payload, &r); err != nil {
			return nil, fmt.Errorf("cannot decode a record of %s: %w", w.path, err)
		}
		if err := w.remember(r); err != nil {
			return nil, err
		}
	}

	// After a kill or a failed fsync, what was just read may not be on the disk.
	return w, w.rewrite()
}

// isTornTail returns true if a power loss explains the bad frame at the start of `tail`: sectors
// are missing, or no intact record follows.
func isTornTail(tail []byte) bool {
	if tail[0] == 0 || bytes.Contains(tail, make([]byte, lengthSize)) {
		return true
	}

	for start := 1; start+lengthSize < len(tail); start++ {
		if bytes.HasPrefix(tail[start+lengthSize:], []byte(`{"Hard"`)) {
			if _, err := readFrame(bytes.NewReader(tail[start:])); err == nil {
				return false
			}
		}
	}
	return true
}

// save stores a Ready, and syncs only if the library requires it.
func (w *wal) save(ready raft.Ready) error {
	r := record{Hard: w.hard, Entries: ready.Entries}
	if !raft.IsEmptyHardState(ready.HardState) {
		r.Hard = ready.HardState
	}

	if !raft.IsEmptySnap(ready.Snapshot) {
		r.Snapshot = &ready.Snapshot
		if err := w.remember(r); err != nil {
			return err
		}
		return w.rewrite()
	}

	if !raft.IsEmptyHardState(ready.HardState) || len(r.Entries) > 0 {
		if err := w.write(r); err != nil {
			return err
		}
	}
	if ready.MustSync {
		if err := w.file.Sync(); err != nil {
			return err
		}
	}
	return w.remember(r)
}

// compact stores a snapshot at `index`, and keeps `trailing` entries before it in memory, for slow followers.
func (w *wal) compact(index uint64, members raftpb.ConfState, data []byte, trailing uint64) error {
	if _, err := w.memory.CreateSnapshot(index, &members, data); err != nil {
		return err
	}
	if err := w.rewrite(); err != nil {
		return err
	}

	if first, _ := w.memory.FirstIndex(); index >= first+trailing {
		return w.memory.Compact(index - trailing)
	}
	return nil
}

func (w *wal) remember(r record) error {
	if r.Snapshot != nil && !raft.IsEmptySnap(*r.Snapshot) {
		if err := w.memory.ApplySnapshot(*r.Snapshot); err != nil {
			return err
		}
	}
	if err := w.memory.Append(r.Entries); err != nil {
		return err
	}

	w.hard = r.Hard
	return w.memory.SetHardState(r.Hard)
}

func (w *wal) write(r record) error {
	payload, err := json.Marshal(r)
	if err == nil {
		_, err = w.file.Write(appendFrame(nil, payload))
	}
	return err
}

// rewrite atomically replaces the file by one with the snapshot and the entries after it.
func (w *wal) rewrite() (err error) {
	snapshot, _ := w.memory.Snapshot()
	r := record{Hard: w.hard, Snapshot: &snapshot}
	if last, _ := w.memory.LastIndex(); last > snapshot.Metadata.Index {
		if r.Entries, err = w.memory.Entries(snapshot.Metadata.Index+1, last+1, math.MaxUint64); err != nil {
			return err
		}
	}

	if w.file != nil {
		w.file.Close()
	}
	if w.file, err = os.Create(w.path + ".new"); err != nil {
		return err
	}
	if err := w.write(r); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return err
	}

	if err := os.Rename(w.file.Name(), w.path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(w.path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}
