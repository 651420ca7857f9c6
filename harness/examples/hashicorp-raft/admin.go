package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/raft"
)

func (s *server) routeAdmin(mux *http.ServeMux) {
	handle(mux, "/status", s.status)
	handle(mux, "/internal/term", func(context.Context, any) (any, error) { return s.term(), nil })
	handle(mux, "/admin/transfer-leader", s.transferLeader)
	handle(mux, "/admin/snapshot", func(context.Context, any) (any, error) {
		return nil, wait(s.raft.Snapshot())
	})
	handle(mux, "/admin/add-member", func(_ context.Context, m member) (any, error) {
		return nil, wait(s.raft.AddNonvoter(raft.ServerID(m.Name), s.raftAddr(m.IP), 0, requestTimeout))
	})
	handle(mux, "/admin/promote-member", func(_ context.Context, m member) (any, error) {
		return nil, wait(s.raft.AddVoter(raft.ServerID(m.Name), s.raftAddr(m.IP), 0, requestTimeout))
	})
	handle(mux, "/admin/remove-member", func(_ context.Context, m member) (any, error) {
		return nil, wait(s.raft.RemoveServer(raft.ServerID(m.Name), 0, requestTimeout))
	})
}

// servers returns the voters or the non-voters of the latest configuration, which may be uncommitted.
func (s *server) servers(suffrage raft.ServerSuffrage) (servers []raft.Server) {
	if future := s.raft.GetConfiguration(); future.Error() == nil {
		for _, server := range future.Configuration().Servers {
			if server.Suffrage == suffrage {
				servers = append(servers, server)
			}
		}
	}
	return servers
}

func (s *server) transferLeader(_ context.Context, m member) (any, error) {
	for _, voter := range s.servers(raft.Voter) {
		if voter.ID == raft.ServerID(m.Name) && voter.ID != s.id {
			return nil, wait(s.raft.LeadershipTransferToServer(voter.ID, voter.Address))
		}
	}
	return nil, rejected{fmt.Errorf("%q is not another voter", m.Name)}
}

// status returns this node's own view, with the field names of ordeal's client protocol.
func (s *server) status(context.Context, any) (any, error) {
	names := func(suffrage raft.ServerSuffrage) []raft.ServerID {
		ids := []raft.ServerID{}
		for _, server := range s.servers(suffrage) {
			ids = append(ids, server.ID)
		}
		return ids
	}
	stats := s.raft.Stats()
	dispatched := s.raft.AppliedIndex()
	lastCommand, digest, restores := s.fsm.summary()
	firstIndex, err := s.store.FirstIndex()
	return map[string]any{
		"is_leader":           stats["state"] == raft.Leader.String(),
		"term":                json.Number(stats["term"]),
		"applied":             s.skipInternalEntries(lastCommand, dispatched),
		"digest":              digest,
		"first_index":         firstIndex,
		"last_index":          s.raft.LastIndex(),
		"snapshot_index":      json.Number(stats["last_snapshot_index"]),
		"snapshots_installed": restores - s.startupRestores,
		"members":             names(raft.Voter),
		"learners":            names(raft.Nonvoter),
		"wall_clock_ns":       time.Now().UnixNano(),
	}, err
}

// skipInternalEntries returns the last index up to `limit` at which the state is still that of `index`.
// The state machine never sees the library's own entries, so an idle node would seem to lag forever.
func (s *server) skipInternalEntries(index, limit uint64) uint64 {
	for ; index < limit; index++ {
		var next raft.Log
		if s.store.GetLog(index+1, &next) != nil || next.Type == raft.LogCommand {
			break
		}
	}
	return index
}
