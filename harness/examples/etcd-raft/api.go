package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// request is the body of an HTTP request, which is a request of ordeal's client protocol.
type request struct {
	ID        uint64          `json:"id"`
	F         string          `json:"f"`
	Key       json.RawMessage `json:"key"`
	Value     json.RawMessage `json:"value"`
	TimeoutMs int64           `json:"timeout_ms"`
}

// timeout leaves the client some time to respond.
func (r request) timeout() time.Duration {
	return time.Duration(r.TimeoutMs) * time.Millisecond * 9 / 10
}

type response struct {
	ID   uint64          `json:"id"`
	OK   json.RawMessage `json:"ok,omitempty"`
	Fail string          `json:"fail,omitempty"`
	Info string          `json:"info,omitempty"`
}

// rejected wraps the error of a request that did not take effect and never will.
// After any other error, the outcome is unknown.
type rejected struct{ error }

func responseTo(r request, result any, err error) response {
	answer := response{ID: r.ID}
	if err == nil {
		answer.OK, err = json.Marshal(result)
	}

	if errors.As(err, &rejected{}) {
		answer.Fail = err.Error()
	} else if err != nil {
		answer.Info = err.Error()
	}
	return answer
}

func (s *server) ServeHTTP(w http.ResponseWriter, post *http.Request) {
	var r request
	if err := json.NewDecoder(post.Body).Decode(&r); err != nil {
		json.NewEncoder(w).Encode(responseTo(r, nil, rejected{err}))
		return
	}

	ctx, cancel := context.WithTimeout(post.Context(), r.timeout())
	defer cancel()

	result, err := s.perform(ctx, r)
	json.NewEncoder(w).Encode(responseTo(r, result, err))
}

func (s *server) perform(ctx context.Context, r request) (any, error) {
	c := command{Op: r.F, Key: string(r.Key), Value: string(r.Value)}

	switch r.F {
	case "read", "read-set":
		return s.read(ctx, c)
	case "write", "delete", "add", "remove":
		return s.write(ctx, c)
	case "cas":
		var pair [2]json.RawMessage
		if err := json.Unmarshal(r.Value, &pair); err != nil {
			return nil, rejected{err}
		}
		c.Expect, c.Value = string(pair[0]), string(pair[1])
		return s.write(ctx, c)

	case "status":
		return s.status(), nil
	case "snapshot":
		return nil, s.requestSnapshot(ctx)
	case "campaign":
		return nil, s.node.Campaign(ctx)
	case "change-members":
		var voters []member
		if err := json.Unmarshal(r.Value, &voters); err != nil {
			return nil, rejected{err}
		}
		return nil, s.replaceVoters(ctx, voters)
	case "transfer-leader", "add-member", "promote-member", "remove-member":
		var other member
		if err := json.Unmarshal(r.Value, &other); err != nil {
			return nil, rejected{err}
		}
		return nil, s.administer(ctx, r.F, other.ID)
	}
	return nil, rejected{fmt.Errorf("unknown operation %q; see target.toml for the supported ones", r.F)}
}
