// ordeal client for one node: reads JSON requests on stdin and writes JSON responses on stdout.
//
// ok: the operation took effect, with this result.
// fail: it definitely did not take effect, for example because no connection was established.
// info: the outcome is unknown, for example because the connection broke after the request was sent.
// Never retry a request.
//
// Build it first: go build -o client client.go
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

type request struct {
	ID        uint64          `json:"id"`
	F         string          `json:"f"`
	Key       uint64          `json:"key"`
	Value     json.RawMessage `json:"value"`
	TimeoutMs int64           `json:"timeout_ms"`
}

// Keep-alives are disabled, because net/http silently retries a request on a reused connection.
var transport = &http.Transport{DisableKeepAlives: true}

// text returns a value as the server stores it: an integer's digits, a string without its quotes,
// or "" for null.
func text(value json.RawMessage) string {
	var decoded string
	if json.Unmarshal(value, &decoded) == nil {
		return decoded
	}
	return string(value)
}

func answer(node string, req request) map[string]any {
	method, body, match := "GET", "", []string(nil)
	switch req.F {
	case "write":
		method, body = "PUT", text(req.Value)
	case "cas":
		var values [2]json.RawMessage
		if err := json.Unmarshal(req.Value, &values); err != nil {
			return map[string]any{"fail": err.Error()}
		}
		method, body, match = "PUT", text(values[1]), []string{text(values[0])}
	}
	timeout := time.Duration(req.TimeoutMs) * time.Millisecond
	url := fmt.Sprintf("http://%s/%d", node, req.Key)
	message, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return map[string]any{"fail": err.Error()}
	}
	if match != nil {
		message.Header["If-Match"] = match
	}
	client := http.Client{Transport: transport, Timeout: timeout}
	response, err := client.Do(message)
	if err != nil {
		if cause, ok := unwrap(err).(*net.OpError); ok && cause.Op == "dial" {
			return map[string]any{"fail": err.Error()}
		}
		return map[string]any{"info": err.Error()}
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	status := response.StatusCode
	switch {
	case err != nil:
		return map[string]any{"info": err.Error()}
	case status == 503:
		return map[string]any{"fail": "the node could not reach n1"}
	case req.F == "read" && status == 200:
		if number, err := strconv.ParseInt(string(content), 10, 64); err == nil {
			return map[string]any{"ok": number}
		}
		return map[string]any{"ok": string(content)} // report a non-numeric value as is, so that ordeal flags it
	case req.F == "read" && status == 404:
		return map[string]any{"ok": nil}
	case req.F == "cas" && (status == 200 || status == 412):
		return map[string]any{"ok": status == 200}
	case req.F == "write" && status == 200:
		return map[string]any{"ok": nil}
	}
	return map[string]any{"info": response.Status}
}

func unwrap(err error) error {
	if wrapper, ok := err.(interface{ Unwrap() error }); ok {
		if _, isCause := err.(*net.OpError); !isCause {
			return unwrap(wrapper.Unwrap())
		}
	}
	return err
}

func main() {
	fmt.Println("ready")
	// Unlike a bufio.Scanner, a decoder does not limit the length of a request.
	requests := json.NewDecoder(os.Stdin)
	for requests.More() {
		var req request
		if err := requests.Decode(&req); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		resp := answer(os.Args[1], req)
		resp["id"] = req.ID
		line, _ := json.Marshal(resp)
		fmt.Println(string(line))
	}
}
