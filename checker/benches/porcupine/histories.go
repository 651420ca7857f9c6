// Histories as porcupine has them: made up, written as lines of JSON, and searched.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"io"
	"math/rand"
	"reflect"
	"sort"

	"github.com/anishathalye/porcupine"
)

// What is asked of a register (read, write, cas) or of a string (get, put, append).
type question struct {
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

// No value was written yet.
const nothing = -1

// An object that does one thing at a time.
type object struct {
	value int
	text  string
}

func (o *object) do(q question) result {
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

// Asks for something, the number-th of all.
func ask(kind string, number int, random *rand.Rand) question {
	which := random.Intn(3)
	if kind == "kv" {
		f := []string{"get", "put", "append"}[which]
		return question{f: f, key: random.Intn(10), text: fmt.Sprintf("x%d", number)}
	}
	q := question{f: []string{"read", "write", "cas"}[which], value: random.Intn(5), with: random.Intn(5)}
	if kind == "distinct" {
		// Somebody knows what was there not long ago.
		q.with = number
		if q.f == "write" {
			q.value = number
		} else {
			q.value = number - 1 - random.Intn(5)
			if q.value < 0 {
				q.value = 0
			}
		}
	}
	return q
}

// One of those who work at once, and what it is at.
type client struct {
	operation porcupine.Operation
	isAsked   bool
	isDone    bool
}

// generate lets so many clients work at once, each asking again as soon as it has its answer. With
// a violation they all stop once, near the end, and somebody reads what was just overwritten.
func generate(kind string, clients, count int, isViolated bool) []porcupine.Operation {
	random := rand.New(rand.NewSource(int64(clients*count + 1)))
	objects := make([]object, 10)
	for key := range objects {
		objects[key].value = nothing
	}
	all := make([]client, clients)
	done := make([]porcupine.Operation, 0, count)
	now, asked, planned := int64(0), 0, count
	if isViolated {
		planned -= len(staleRead(kind, count, 0))
	}
	stop := planned * 9 / 10
	for len(done) < count {
		now++
		if isViolated && len(done) == stop {
			stale := staleRead(kind, count, now)
			for _, operation := range stale {
				q := operation.Input.(question)
				objects[q.key].do(q)
			}
			done = append(done, stale...)
			now = stale[len(stale)-1].Return
			isViolated = false
			continue
		}
		who := random.Intn(clients)
		it := &all[who]
		if it.isAsked && !it.isDone {
			q := it.operation.Input.(question)
			it.operation.Output = objects[q.key].do(q)
			it.isDone = true
			continue
		}
		if it.isDone {
			it.operation.Return = now
			done = append(done, it.operation)
			now++
		}
		*it = client{}
		if asked < planned && !(isViolated && asked == stop) {
			asked++
			q := ask(kind, asked, random)
			it.operation = porcupine.Operation{ClientId: who, Input: q, Call: now}
			it.isAsked = true
		}
	}
	return done
}

// staleRead is one write after the other, and then a read of the first, with nobody else at work.
func staleRead(kind string, count int, now int64) []porcupine.Operation {
	first, second, read := question{f: "write", value: 1}, question{f: "write", value: 2}, question{f: "read"}
	seen := result{value: 1}
	switch kind {
	case "distinct":
		first.value, second.value, seen.value = count+1, count+2, count+1
	case "kv":
		first, second = question{f: "put", text: "a"}, question{f: "put", text: "b"}
		read, seen = question{f: "get"}, result{value: nothing, text: "a"}
	}
	at := func(rank int64, q question, r result) porcupine.Operation {
		return porcupine.Operation{Input: q, Output: r, Call: now + 2*rank, Return: now + 2*rank + 1}
	}
	return []porcupine.Operation{at(0, first, result{}), at(1, second, result{}), at(2, read, seen)}
}

// search is what porcupine is for: 0 is valid, 1 invalid.
func search(operations []porcupine.Operation) int {
	model := porcupine.Model{
		Partition: byKey,
		Init:      func() interface{} { return object{value: nothing} },
		Step: func(state, input, output interface{}) (bool, interface{}) {
			now, seen := state.(object), output.(result)
			return now.do(input.(question)) == seen, now
		},
	}
	// Later versions find a state faster by its hash.
	if field := reflect.ValueOf(&model).Elem().FieldByName("Hash"); field.IsValid() {
		seed := maphash.MakeSeed()
		field.Set(reflect.ValueOf(func(state interface{}) uint64 {
			var hash maphash.Hash
			hash.SetSeed(seed)
			hash.WriteString(state.(object).text)
			return hash.Sum64() + uint64(state.(object).value)*0x9e3779b97f4a7c15
		}))
	}
	if porcupine.CheckOperations(model, operations) {
		return 0
	}
	return 1
}

func byKey(operations []porcupine.Operation) [][]porcupine.Operation {
	keys := make([][]porcupine.Operation, 10)
	for _, operation := range operations {
		key := operation.Input.(question).key
		keys[key] = append(keys[key], operation)
	}
	return keys
}

// write has an event a line, in order of time, as `docs/reference/run-directory.md` says.
func write(out *bufio.Writer, operations []porcupine.Operation) {
	type event struct {
		at   int64
		line string
	}
	events := make([]event, 0, 2*len(operations))
	add := func(operation porcupine.Operation, at int64, kind, value string) {
		q := operation.Input.(question)
		line := fmt.Sprintf(`"process":%d,"type":"%s","f":"%s","time":%d,"value":%s`,
			operation.ClientId, kind, q.f, at, value)
		if q.f == "get" || q.f == "put" || q.f == "append" {
			line += fmt.Sprintf(`,"key":"k%d"`, q.key)
		}
		events = append(events, event{at, line})
	}
	for _, operation := range operations {
		q, r := operation.Input.(question), operation.Output.(result)
		asked, told := "null", "null"
		switch q.f {
		case "read":
			if r.value != nothing {
				told = fmt.Sprint(r.value)
			}
		case "get":
			told = fmt.Sprintf("%q", r.text)
		case "write":
			asked = fmt.Sprint(q.value)
		case "cas":
			asked, told = fmt.Sprintf("[%d,%d]", q.value, q.with), fmt.Sprint(r.swapped)
		default:
			asked = fmt.Sprintf("%q", q.text)
		}
		add(operation, operation.Call, "invoke", asked)
		add(operation, operation.Return, "ok", told)
	}
	sort.Slice(events, func(i, j int) bool { return events[i].at < events[j].at })
	for index, event := range events {
		fmt.Fprintf(out, "{\"index\":%d,%s}\n", index, event.line)
	}
}

// read is the other way round.
func read(in io.Reader) ([]porcupine.Operation, error) {
	type event struct {
		Process int
		Type, F string
		Key     string
		Time    int64
		Value   json.RawMessage
	}
	var operations []porcupine.Operation
	asked := map[int]porcupine.Operation{}
	for lines := json.NewDecoder(in); lines.More(); {
		var e event
		if err := lines.Decode(&e); err != nil {
			return nil, err
		}
		if e.Type == "invoke" {
			q := question{f: e.F}
			var err error
			switch e.F {
			case "write":
				err = json.Unmarshal(e.Value, &q.value)
			case "cas":
				err = json.Unmarshal(e.Value, &[]interface{}{&q.value, &q.with})
			case "put", "append":
				err = json.Unmarshal(e.Value, &q.text)
			}
			if err == nil && e.Key != "" {
				_, err = fmt.Sscanf(e.Key, "k%d", &q.key)
			}
			if err != nil {
				return nil, err
			}
			asked[e.Process] = porcupine.Operation{ClientId: e.Process, Input: q, Call: e.Time}
			continue
		}
		operation := asked[e.Process]
		r, err := result{}, error(nil)
		switch e.F {
		case "read":
			r.value = nothing
			err = json.Unmarshal(e.Value, &r.value)
		case "get":
			r.value = nothing
			err = json.Unmarshal(e.Value, &r.text)
		case "cas":
			err = json.Unmarshal(e.Value, &r.swapped)
		}
		if err != nil {
			return nil, err
		}
		operation.Output, operation.Return = r, e.Time
		operations = append(operations, operation)
	}
	return operations, nil
}
