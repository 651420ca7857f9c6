package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
)

// command is the body of a /kv request, and the payload of a log entry.
type command struct {
	Op     string          `json:"op"`
	Key    string          `json:"key,omitempty"`
	Value  json.RawMessage `json:"value,omitempty"`
	Expect json.RawMessage `json:"expect,omitempty"` // for "cas"; null matches an absent key
	Steps  []command       `json:"steps,omitempty"`  // for "txn"
}

func (c command) readOnly() bool {
	for _, step := range c.Steps {
		if !step.readOnly() {
			return false
		}
	}
	return c.Op == "get" || c.Op == "members" || c.Op == "list" || c.Op == "txn"
}

// member is the body of an admin request that refers to another node.
type member struct {
	Name string `json:"name"`
	IP   string `json:"ip"`
}

// reply is the body of every response.
type reply struct {
	Result   json.RawMessage `json:"result,omitempty"`
	Error    string          `json:"error,omitempty"`
	Rejected bool            `json:"rejected,omitempty"`
}

// rejected wraps the error of a request that did not take effect and never will.
// After any other error, the outcome is unknown.
type rejected struct{ error }

func isRejected(err error) bool { return errors.As(err, &rejected{}) }

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}

// call sends one request. It uses POST because net/http never resends a POST once it is written.
func call(ctx context.Context, addr, path string, body any) (json.RawMessage, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return nil, rejected{err}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+path, bytes.NewReader(data))
	if err != nil {
		return nil, rejected{err}
	}
	resp, err := httpClient.Do(req)
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "dial" {
		return nil, rejected{err}
	} else if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var r reply
	switch err := json.NewDecoder(resp.Body).Decode(&r); {
	case err != nil:
		return nil, err
	case r.Rejected:
		return nil, rejected{errors.New(r.Error)}
	case r.Error != "":
		return nil, errors.New(r.Error)
	}
	return r.Result, nil
}

// handle registers an endpoint whose request body is a T.
func handle[T any](mux *http.ServeMux, path string, f func(context.Context, T) (any, error)) {
	mux.HandleFunc(path, func(w http.ResponseWriter, req *http.Request) {
		ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
		defer cancel()
		var body T
		var r reply
		if err := json.NewDecoder(req.Body).Decode(&body); err != nil {
			r = reply{Error: err.Error(), Rejected: true}
		} else if result, err := f(ctx, body); err != nil {
			r = reply{Error: err.Error(), Rejected: isRejected(err)}
		} else if r.Result, err = json.Marshal(result); err != nil {
			r = reply{Error: err.Error()}
		}
		json.NewEncoder(w).Encode(r)
	})
}
