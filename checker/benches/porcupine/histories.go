// Generates histories and writes them as JSON Lines or EDN.
package main

import (
	"bufio"
	"fmt"
	"math/rand"
	"sort"
)

// A data type, its values and its number of keys.
type workload struct {
	name string
	// "few" and "distinct" are registers with 5 values and with distinct ones. "kv" is a string.
	kind string
	// The number of keys, or 0 if the events have no key.
	keys int
}

// An invocation on a register (read, write, cas) or on a string (get, put, append).
type request struct {
	f           string
	key         int
	value, with int
	text        string
}

type result struct {
	value   int
	text    string
	swapped bool
}

type operation struct {
	process            int
	request            request
	result             result
	invoked, completed int64
}

// The value of a register that has not been written.
const nothing = -1

// The length of a step of the generator in an EDN file, which gives its times a realistic size.
const tickNanoseconds = 104729

// The state of one key.
type object struct {
	value int
	text  string
}

func (o *object) apply(q request) result {
	switch q.f {
	case "read", "get":
		return result{value: o.value, text: o.text}
	case "write":
		o.value = q.value
	case "cas":
		if o.value != q.value {
			return result{}
		}
		o.value = q.with
		return result{swapped: true}
	case "put":
		o.text = q.text
	case "append":
		o.text += q.text
	}
	return result{}
}

// next returns a random request. number is its position in the history.
func (w workload) next(number int, random *rand.Rand) request {
	which, key := random.Intn(3), 0
	if w.keys > 0 {
		key = random.Intn(w.keys)
	}
	if w.kind == "kv" {
		f := []string{"get", "put", "append"}[which]
		return request{f: f, key: key, text: fmt.Sprintf("x%d", number)}
	}
	f := []string{"read", "write", "cas"}[which]
	q := request{f: f, key: key, value: random.Intn(5), with: random.Intn(5)}
	if w.kind == "distinct" {
		q.with = number
		if q.f == "write" {
			q.value = number
		} else if q.value = number - 1 - random.Intn(5); q.value < 0 {
			// A cas expects a recent value, and there is none yet.
			q.value = 0
		}
	}
	return q
}

// A client and its pending operation.
type client struct {
	operation operation
	isInvoked bool
	isApplied bool
}

// generate returns count operations of clients that are always busy. If isInvalid is true, they all
// pause once near the end for a stale read.
func (w workload) generate(clients, count int, isInvalid bool) []operation {
	random := rand.New(rand.NewSource(int64(clients*count + 1)))
	objects := make([]object, w.keys+1)
	for key := range objects {
		objects[key].value = nothing
	}
	all := make([]client, clients)
	done := make([]operation, 0, count)
	now, invoked, planned := int64(0), 0, count
	if isInvalid {
		planned -= len(w.staleRead(count, 0))
	}
	pause := planned * 9 / 10
	for len(done) < count {
		now++
		if isInvalid && len(done) == pause {
			stale := w.staleRead(count, now)
			for _, op := range stale {
				objects[op.request.key].apply(op.request)
			}
			done = append(done, stale...)
			now = stale[len(stale)-1].completed
			isInvalid = false
			continue
		}
		process := random.Intn(clients)
		c := &all[process]
		if c.isInvoked && !c.isApplied {
			c.operation.result = objects[c.operation.request.key].apply(c.operation.request)
			c.isApplied = true
			continue
		}
		if c.isApplied {
			c.operation.completed = now
			done = append(done, c.operation)
			now++
		}
		*c = client{}
		if invoked < planned && !(isInvalid && invoked == pause) {
			invoked++
			c.operation = operation{process: process, request: w.next(invoked, random), invoked: now}
			c.isInvoked = true
		}
	}
	return done
}

// staleRead returns two consecutive writes, followed by a read of the first.
func (w workload) staleRead(count int, now int64) []operation {
	first, second := request{f: "write", value: 1}, request{f: "write", value: 2}
	read, seen := request{f: "read"}, result{value: 1}
	switch w.kind {
	case "distinct":
		first.value, second.value, seen.value = count+1, count+2, count+1
	case "kv":
		first, second = request{f: "put", text: "a"}, request{f: "put", text: "b"}
		read, seen = request{f: "get"}, result{value: nothing, text: "a"}
	}
	at := func(rank int64, q request, r result) operation {
		return operation{request: q, result: r, invoked: now + 2*rank, completed: now + 2*rank + 1}
	}
	return []operation{at(0, first, result{}), at(1, second, result{}), at(2, read, seen)}
}

// texts returns the argument and the result of op. A pair has separator between its elements.
func (op operation) texts(null, separator string) (argument, returned string) {
	q, r := op.request, op.result
	argument, returned = null, null
	switch q.f {
	case "read":
		if r.value != nothing {
			returned = fmt.Sprint(r.value)
		}
	case "get":
		returned = fmt.Sprintf("%q", r.text)
	case "write":
		argument = fmt.Sprint(q.value)
	case "cas":
		argument, returned = fmt.Sprintf("[%d%s%d]", q.value, separator, q.with), fmt.Sprint(r.swapped)
	default:
		argument = fmt.Sprintf("%q", q.text)
	}
	return argument, returned
}

// jsonLines returns the two events of op, as docs/reference/run-directory.md describes them. Each
// has a placeholder for its index.
func (w workload) jsonLines(op operation) (invocation, completion string) {
	line := func(at int64, kind, value string) string {
		if w.keys > 0 {
			value += fmt.Sprintf(`,"key":"k%d"`, op.request.key)
		}
		return fmt.Sprintf(`{"index":%%d,"process":%d,"type":"%s","f":"%s","time":%d,"value":%s}`,
			op.process, kind, op.request.f, at, value)
	}
	argument, returned := op.texts("null", ",")
	return line(op.invoked, "invoke", argument), line(op.completed, "ok", returned)
}

// ednLines is like jsonLines, for the history.edn of a Jepsen test of independent registers.
func (w workload) ednLines(op operation) (invocation, completion string) {
	line := func(at int64, kind, value string) string {
		return fmt.Sprintf("{:index %%d, :time %d, :type :%s, :process %d, :f :%s, :value [%d %s]}",
			at*tickNanoseconds, kind, op.process, op.request.f, op.request.key, value)
	}
	argument, returned := op.texts("nil", " ")
	kind := "ok"
	if op.request.f != "read" {
		returned = argument
	}
	if op.request.f == "cas" && !op.result.swapped {
		kind = "fail"
	}
	return line(op.invoked, "invoke", argument), line(op.completed, kind, returned)
}

// write writes one event per line in order of time.
func write(out *bufio.Writer, operations []operation, lines func(operation) (string, string)) {
	type event struct {
		at   int64
		line string
	}
	events := make([]event, 0, 2*len(operations))
	for _, op := range operations {
		invocation, completion := lines(op)
		events = append(events, event{op.invoked, invocation}, event{op.completed, completion})
	}
	sort.Slice(events, func(i, j int) bool { return events[i].at < events[j].at })
	for index, event := range events {
		fmt.Fprintf(out, event.line+"\n", index)
	}
}
