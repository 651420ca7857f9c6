package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"sync"

	"github.com/hashicorp/raft"
)

// state is the replicated data. Registers, lists and sets have separate key spaces.
type state struct {
	Index  uint64 // of the last applied command
	Values map[string]json.RawMessage
	Lists  map[string][]json.RawMessage
	Sets   map[string]map[string]bool
}

func newState() state {
	return state{0, map[string]json.RawMessage{}, map[string][]json.RawMessage{}, map[string]map[string]bool{}}
}

// execute runs a valid command and returns its result. Later commands do not modify that result.
func (s *state) execute(c command) any {
	switch c.Op {
	case "get":
		return s.Values[c.Key]
	case "put":
		s.Values[c.Key] = c.Value
	case "delete":
		delete(s.Values, c.Key)
	case "cas":
		current, exists := s.Values[c.Key]
		if !exists {
			current = json.RawMessage("null")
		}
		if !bytes.Equal(current, c.Expect) {
			return false
		}
		s.Values[c.Key] = c.Value
		return true
	case "increment": // A value that is absent or not an integer counts as 0.
		sum, _ := strconv.ParseInt(string(s.Values[c.Key]), 10, 64)
		delta, _ := strconv.ParseInt(string(c.Value), 10, 64)
		s.Values[c.Key] = strconv.AppendInt(nil, sum+delta, 10)
	case "list":
		return s.Lists[c.Key]
	case "append":
		s.Lists[c.Key] = append(s.Lists[c.Key], c.Value)
	case "members":
		elements := []json.RawMessage{}
		for element := range s.Sets[c.Key] {
			elements = append(elements, json.RawMessage(element))
		}
		return elements
	case "add":
		if s.Sets[c.Key] == nil {
			s.Sets[c.Key] = map[string]bool{}
		}
		s.Sets[c.Key][string(c.Value)] = true
	case "remove":
		delete(s.Sets[c.Key], string(c.Value))
	case "txn":
		results := make([]any, len(c.Steps))
		for i, step := range c.Steps {
			results[i] = s.execute(step)
		}
		return results
	}
	return nil
}

// fsm implements raft.FSM.
type fsm struct {
	mu       sync.RWMutex
	state    state
	restores int
}

func (f *fsm) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		panic(fmt.Sprintf("cannot decode log entry %d: %v", entry.Index, err))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Index = entry.Index
	return f.state.execute(c)
}

// query runs a read-only command on the local state.
func (f *fsm) query(c command) any {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.state.execute(c)
}

// Snapshot encodes the state immediately, because Persist runs concurrently with Apply.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	data, err := json.Marshal(f.state)
	return snapshot(data), err
}

// Restore replaces the entire state, or leaves it unchanged if the snapshot is unreadable.
func (f *fsm) Restore(r io.ReadCloser) error {
	restored := newState()
	if err := json.NewDecoder(r).Decode(&restored); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = restored
	f.restores++
	return nil
}

// summary returns the applied index, a checksum of the state at that index, and the number of restores.
func (f *fsm) summary() (index uint64, digest uint32, restores int) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	add := func(key string, values ...json.RawMessage) {
		sum := crc32.ChecksumIEEE([]byte(key))
		for _, value := range values {
			sum = crc32.Update(sum, crc32.IEEETable, value)
		}
		digest += sum // Addition makes the result independent of the iteration order.
	}
	for key, value := range f.state.Values {
		add(key, value)
	}
	for key, list := range f.state.Lists {
		add(key, list...)
	}
	for key, set := range f.state.Sets {
		for element := range set {
			add(key + element)
		}
	}
	return f.state.Index, digest, f.restores
}

// OrdealStateHash lets ordeal compare the members' states at equal indexes.
func (f *fsm) OrdealStateHash() uint64 {
	_, digest, _ := f.summary()
	return uint64(digest)
}

// snapshot is an encoded state. It implements raft.FSMSnapshot.
type snapshot []byte

// Persist writes the snapshot. The library then closes the sink, or cancels it after an error.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(s)
	return err
}

func (snapshot) Release() {}
