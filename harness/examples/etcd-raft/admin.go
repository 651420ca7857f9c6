package main

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/raft/raftpb"
)

// member is the argument of an admin request that refers to another node.
type member struct {
	ID uint64 `json:"id"`
}

// status returns this node's own view, with the field names of ordeal's client protocol.
func (s *server) status() map[string]any {
	s.mu.Lock()
	current, digest := s.view, s.store.digest
	s.mu.Unlock()

	first, _ := s.wal.memory.FirstIndex()
	last, _ := s.wal.memory.LastIndex()
	return map[string]any{
		"is_leader":           current.leader == s.id,
		"term":                current.term,
		"applied":             current.applied,
		"digest":              digest,
		"first_index":         first,
		"last_index":          last,
		"snapshot_index":      current.snapshotIndex,
		"snapshots_installed": current.snapshotsInstalled,
		"members":             names(current.members.Voters),
		"learners":            names(current.members.Learners),
		"is_changing_members": isJoint(current.members),
		"wall_clock_ns":       time.Now().UnixNano(),
	}
}

func names(ids []uint64) []string {
	names := []string{}
	for _, id := range ids {
		names = append(names, fmt.Sprintf("n%d", id))
	}
	return names
}

func (s *server) requestSnapshot(ctx context.Context) error {
	done := make(chan struct{})
	select {
	case s.snapshotRequests <- done:
		<-done
		return nil
	case <-ctx.Done():
		return rejected{ctx.Err()}
	}
}

// administer performs an operation on the node `id`.
func (s *server) administer(ctx context.Context, operation string, id uint64) error {
	step := raftpb.ConfChangeSingle{NodeID: id}

	switch operation {
	case "transfer-leader":
		if s.currentView().leader != s.id || id == s.id || !s.isVoter(id) {
			return rejected{fmt.Errorf("cannot transfer from n%d to n%d; ask the leader, and name another voter", s.id, id)}
		}
		s.node.TransferLeadership(ctx, s.id, id)
		return nil
	case "add-member":
		step.Type = raftpb.ConfChangeAddLearnerNode
	case "promote-member":
		if s.node.Status().Progress[id].Match == 0 {
			return rejected{fmt.Errorf("n%d has not received this leader's log; add it, and try again", id)}
		}
		step.Type = raftpb.ConfChangeAddNode
	case "remove-member":
		step.Type = raftpb.ConfChangeRemoveNode
	}
	return s.changeMembers(ctx, step)
}
