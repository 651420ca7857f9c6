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
	"bufio"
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
	ID     uint64          `json:"id"`
	F      string          `json:"f"`
	Key    uint64          `json:"key"`
	Value  json.RawMessage `json:"value"`
	Within int64           `json:"timeout_ms"`
}

// Keep-alives are disabled, because net/http silently retries a request on a reused connection.
var transport = &http.Transport{DisableKeepAlives: true}

func answer(node string, asked request) map[string]any {
	method, body, match := "GET", "", []string(nil)
	switch asked.F {
	case "write":
		method, body = "PUT", string(asked.Value)
	case "cas":
		var values [2]*int64
		if err := json.Unmarshal(asked.Value, &values); err != nil {
			return map[string]any{"fail": err.Error()}
		}
		match = []string{""}
		if values[0] != nil {
			match[0] = strconv.FormatInt(*values[0], 10)
		}
		method, body = "PUT", strconv.FormatInt(*values[1], 10)
	}
	within := time.Duration(asked.Within) * time.Millisecond
	url := fmt.Sprintf("http://%s/%d", node, asked.Key)
	message, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return map[string]any{"fail": err.Error()}
	}
	if match != nil {
		message.Header["If-Match"] = match
	}
	client := http.Client{Transport: transport, Timeout: within}
	response, err := client.Do(message)
	if err != nil {
		if cause, ok := unwrap(err).(*net.OpError); ok && cause.Op == "dial" {
			return map[string]any{"fail": err.Error()}
		}
		return map[string]any{"info": err.Error()}
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	status := response.StatusCode
	switch {
	case err != nil:
		return map[string]any{"info": err.Error()}
	case status == 503:
		return map[string]any{"fail": "the node could not reach n1"}
	case asked.F == "read" && status == 200:
		if number, err := strconv.ParseInt(string(said), 10, 64); err == nil {
			return map[string]any{"ok": number}
		}
		return map[string]any{"ok": string(said)} // report a non-numeric value as is, so that ordeal flags it
	case asked.F == "read" && status == 404:
		return map[string]any{"ok": nil}
	case asked.F == "cas" && (status == 200 || status == 412):
		return map[string]any{"ok": status == 200}
	case asked.F == "write" && status == 200:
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
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var asked request
		if err := json.Unmarshal(lines.Bytes(), &asked); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		told := answer(os.Args[1], asked)
		told["id"] = asked.ID
		line, _ := json.Marshal(told)
		fmt.Println(string(line))
	}
}
