package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// Reads follow section 6.4 of the Raft thesis. They do not use raft.VerifyLeader, because in version
// 1.1.2 it counts non-voters, and responses to requests that were sent before the read began.

const confirmTimeout = 500 * time.Millisecond

// confirmation is the result of a leadership check for a batch of reads.
type confirmation struct {
	term uint64
	err  error
}

func (s *server) term() uint64 {
	term, _ := strconv.ParseUint(s.raft.Stats()["term"], 10, 64)
	return term
}

// read runs a linearizable query. It need not wait for a read index, because only the leader
// returns results, and only from entries that it has applied.
func (s *server) read(ctx context.Context, c command) (any, error) {
	done := make(chan confirmation, 1)
	select {
	case s.reads <- done:
	case <-ctx.Done():
		return nil, rejected{ctx.Err()}
	}
	confirmed := <-done
	if confirmed.err != nil {
		return nil, rejected{confirmed.err}
	}
	result := s.fsm.query(c)
	if s.term() != confirmed.term { // As a follower, this node may be ahead of the new leader's state.
		return nil, rejected{raft.ErrNotLeader}
	}
	return result, nil
}

// confirmReads runs one leadership check for all reads that were queued before the check began.
func (s *server) confirmReads() {
	var readyTerm uint64 // the last term in which this node applied a barrier as the leader
	for first := range s.reads {
		batch := []chan confirmation{first}
		for len(s.reads) > 0 {
			batch = append(batch, <-s.reads)
		}
		c := confirmation{term: s.term()}
		if s.raft.State() != raft.Leader {
			c.err = raft.ErrNotLeader
		} else if c.term == readyTerm {
			c.err = s.pollVoters(c.term)
		} else if c.err = s.raft.Barrier(confirmTimeout).Error(); c.err == nil && s.term() == c.term {
			readyTerm = c.term // The entries of all earlier terms are now applied.
		}
		for _, done := range batch {
			done <- c
		}
	}
}

// pollVoters returns nil if a majority of the voters is still in `term`, which excludes a newer leader.
func (s *server) pollVoters(term uint64) error {
	voters := s.servers(raft.Voter)
	acks := make(chan bool, len(voters))
	for _, voter := range voters {
		go func(voter raft.Server) {
			if voter.ID == s.id {
				acks <- s.term() == term
				return
			}
			ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
			defer cancel()
			result, err := call(ctx, s.apiAddr(voter.Address), "/internal/term", nil)
			acks <- err == nil && string(result) == strconv.FormatUint(term, 10)
		}(voter)
	}
	count := 0
	for range voters {
		if <-acks {
			count++
		}
		if count > len(voters)/2 {
			return nil
		}
	}
	return errors.New("no majority confirmed the leader's term")
}
