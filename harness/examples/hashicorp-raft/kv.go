package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/hashicorp/raft"
)

func (s *server) routeKV(mux *http.ServeMux) {
	handle(mux, "/kv", s.forward)
	handle(mux, "/internal/kv", s.serve)
}

// forward passes a command to the leader. The receiver does not forward it again.
func (s *server) forward(ctx context.Context, c command) (any, error) {
	if leader := s.raft.Leader(); leader != "" && s.raft.State() != raft.Leader {
		return call(ctx, s.apiAddr(leader), "/internal/kv", c)
	}
	return s.serve(ctx, c)
}

// serve executes a command if this node is the leader.
func (s *server) serve(ctx context.Context, c command) (any, error) {
	if err := validate(c); err != nil {
		return nil, rejected{err}
	}
	if c.readOnly() {
		return s.read(ctx, c)
	}
	data, err := json.Marshal(c)
	if err != nil {
		return nil, rejected{err}
	}
	future := s.raft.Apply(data, requestTimeout)
	if err := wait(future); err != nil {
		return nil, err
	}
	return future.Response(), nil
}

func validate(c command) error {
	switch c.Op {
	case "get", "delete", "list", "members":
	case "put", "cas", "increment", "append", "add", "remove":
		if c.Value == nil {
			return fmt.Errorf("operation %q needs a value", c.Op)
		}
	case "txn":
		for _, step := range c.Steps {
			if err := validate(step); err != nil {
				return err
			}
		}
	default:
		return fmt.Errorf("unknown operation %q", c.Op)
	}
	return nil
}

// wait returns the error of a future, as rejected if the library returns it before appending to the log.
// ErrLeadershipLost is not such an error: the next leader may still commit the entry.
func wait(future raft.Future) error {
	switch err := future.Error(); err {
	case raft.ErrNotLeader, raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress:
		return rejected{err}
	default:
		return err
	}
}
