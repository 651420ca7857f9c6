package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

// write executes a command through the log.
func (s *server) write(ctx context.Context, c command) (any, error) {
	return s.submit(ctx, func(id []byte) error {
		c.Request = decodeRequestID(id)
		data, err := json.Marshal(c)
		if err != nil {
			return rejected{err}
		}

		leader := s.currentView().leader
		if leader == s.id || leader == raft.None {
			return s.node.Propose(ctx, data)
		}

		// Propose would forward it too, but blocks on a node that was removed and added again under one leader.
		s.transport.send([]raftpb.Message{{Type: raftpb.MsgProp, From: s.id, To: leader, Entries: []raftpb.Entry{{Data: data}}}})
		return nil
	})
}

// read executes a linearizable query, once this node has applied the leader's read index.
func (s *server) read(ctx context.Context, c command) (any, error) {
	// A sole voter returns a read index even before it knows what is committed.
	if len(s.currentView().members.Voters) < 2 {
		return s.write(ctx, c)
	}

	index, err := s.submit(ctx, func(id []byte) error { return s.node.ReadIndex(ctx, id) })
	if err == nil {
		err = s.await(ctx, func(v view) bool { return v.applied >= index.(uint64) })
	}
	if err != nil {
		return nil, rejected{err}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store.execute(c), nil
}

// submit calls `send` with an ID that is unique among all nodes and restarts, and waits for the answer to it.
func (s *server) submit(ctx context.Context, send func(id []byte) error) (any, error) {
	if s.currentView().leader == raft.None {
		return nil, rejected{errors.New("no leader is known")}
	}
	id := make([]byte, 8)
	if _, err := rand.Read(id); err != nil {
		return nil, rejected{err}
	}

	answer := make(chan any, 1)
	s.mu.Lock()
	s.waiting[decodeRequestID(id)] = answer
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.waiting, decodeRequestID(id))
	}()

	if err := send(id); err == raft.ErrProposalDropped {
		return nil, rejected{err}
	} else if err != nil {
		return nil, err
	}

	select {
	case result := <-answer:
		return result, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// decodeRequestID returns 0 for the contexts of the library's own entries, which are empty.
func decodeRequestID(id []byte) uint64 {
	if len(id) != 8 {
		return 0
	}
	return binary.LittleEndian.Uint64(id)
}

// answer completes a request if it waits on this node. The caller holds the lock.
func (s *server) answer(request uint64, result any) {
	if answer, isWaiting := s.waiting[request]; isWaiting {
		delete(s.waiting, request)
		answer <- result
	}
}

// await blocks until the view satisfies `condition`.
func (s *server) await(ctx context.Context, condition func(view) bool) error {
	for {
		s.mu.Lock()
		current, advanced := s.view, s.advanced
		s.mu.Unlock()
		if condition(current) {
			return nil
		}

		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
