package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
	"time"
)

// request is a request of ordeal's client protocol.
type request struct {
	ID        uint64
	F         string
	Key       json.RawMessage
	Value     json.RawMessage
	TimeoutMs int64 `json:"timeout_ms"`
}

// runClient sends each request on stdin to the node at `addr`, concurrently and without retries.
func runClient(addr string) error {
	fmt.Println("ready")
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var outMu sync.Mutex
	var pending sync.WaitGroup
	defer pending.Wait()
	for {
		var r request
		if err := in.Decode(&r); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		pending.Add(1)
		go func() {
			defer pending.Done()
			ctx, cancel := context.WithTimeout(context.Background(), time.Duration(r.TimeoutMs)*time.Millisecond*9/10)
			defer cancel()
			response := map[string]any{"id": r.ID}
			if result, err := perform(ctx, addr, r); err == nil {
				response["ok"] = result
			} else if isRejected(err) {
				response["fail"] = err.Error()
			} else {
				response["info"] = err.Error()
			}
			outMu.Lock()
			defer outMu.Unlock()
			out.Encode(response)
		}()
	}
}

// perform translates a request into one call to the node.
func perform(ctx context.Context, addr string, r request) (any, error) {
	ops := map[string]string{
		"read": "get", "write": "put", "cas": "cas", "delete": "delete",
		"add": "add", "remove": "remove", "read-set": "members",
	}
	c := command{Op: ops[r.F], Key: string(r.Key), Value: r.Value}
	switch {
	case r.F == "status":
		return call(ctx, addr, "/status", nil)
	case r.F == "txn":
		return transact(ctx, addr, r.Value)
	case c.Op == "":
		return call(ctx, addr, "/admin/"+r.F, r.Value)
	case r.F == "add" && c.Key != "null": // Counters have a key, and the set has none.
		c.Op = "increment"
	case r.F == "cas":
		var pair [2]json.RawMessage
		if err := json.Unmarshal(r.Value, &pair); err != nil {
			return nil, rejected{err}
		}
		c.Expect, c.Value = pair[0], pair[1]
	}
	return call(ctx, addr, "/kv", c)
}

// transact runs a list-append transaction, and returns its steps with the reads filled in.
func transact(ctx context.Context, addr string, value json.RawMessage) (any, error) {
	var steps [][3]json.RawMessage
	if err := json.Unmarshal(value, &steps); err != nil {
		return nil, rejected{err}
	}
	c := command{Op: "txn"}
	for _, step := range steps {
		op := "append"
		if string(step[0]) == `"r"` {
			op = "list"
		}
		c.Steps = append(c.Steps, command{Op: op, Key: string(step[1]), Value: step[2]})
	}
	result, err := call(ctx, addr, "/kv", c)
	if err != nil {
		return nil, err
	}
	var results []json.RawMessage
	if err := json.Unmarshal(result, &results); err != nil || len(results) != len(steps) {
		return nil, fmt.Errorf("malformed transaction result: %s", result)
	}
	for i, step := range c.Steps {
		if step.Op == "list" {
			steps[i][2] = results[i]
		}
	}
	return steps, nil
}
