package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
)

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}

// runClient sends each request on stdin to the node at `addr`, concurrently and without retries.
func runClient(addr string) error {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var outMu sync.Mutex
	var pending sync.WaitGroup
	defer pending.Wait()

	fmt.Println("ready")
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
			answer, err := call(addr, r)
			if err != nil {
				answer = responseTo(r, nil, err)
			}

			outMu.Lock()
			defer outMu.Unlock()
			out.Encode(answer)
		}()
	}
}

// call sends one request. It uses POST because net/http never resends a POST once it is written.
func call(addr string, r request) (answer response, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), r.timeout())
	defer cancel()

	body, err := json.Marshal(r)
	if err != nil {
		return answer, rejected{err}
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr, bytes.NewReader(body))
	if err != nil {
		return answer, rejected{err}
	}

	reply, err := httpClient.Do(post)
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "dial" {
		return answer, rejected{err}
	} else if err != nil {
		return answer, err
	}
	defer reply.Body.Close()

	err = json.NewDecoder(reply.Body).Decode(&answer)
	return answer, err
}
