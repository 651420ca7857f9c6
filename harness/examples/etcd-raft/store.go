package main

import (
	"encoding/json"
	"hash/crc32"
	"strings"
)

// command is the payload of a log entry. Its values are JSON texts.
type command struct {
	Request uint64 // identifies the waiting request
	Op      string
	Key     string
	Value   string
	Expect  string `json:",omitempty"`
}

// elementPrefix starts the keys that hold the elements of the set. The keys of registers are numbers.
const elementPrefix = "set/"

// store is the state machine.
type store struct {
	values map[string]string
	digest uint64 // the sum of the pairs' checksums, which does not depend on their order
}

// decodeStore loads the data of a snapshot, which is empty if there is none.
func decodeStore(data []byte) (*store, error) {
	s := &store{values: map[string]string{}}
	if len(data) == 0 {
		return s, nil
	}

	if err := json.Unmarshal(data, &s.values); err != nil {
		return nil, err
	}
	for key, value := range s.values {
		s.digest += checksum(key, value)
	}
	return s, nil
}

func (s *store) encode() ([]byte, error) { return json.Marshal(s.values) }

func (s *store) OrdealStateHash() uint64 { return s.digest }

func (s *store) execute(c command) any {
	switch c.Op {
	case "read":
		return json.RawMessage(s.get(c.Key))
	case "write":
		s.put(c.Key, c.Value)
	case "delete":
		s.remove(c.Key)
	case "cas":
		matches := s.get(c.Key) == c.Expect
		if matches {
			s.put(c.Key, c.Value)
		}
		return matches

	case "add":
		s.put(elementPrefix+c.Value, c.Value)
	case "remove":
		s.remove(elementPrefix + c.Value)
	case "read-set":
		elements := []json.RawMessage{}
		for key, value := range s.values {
			if strings.HasPrefix(key, elementPrefix) {
				elements = append(elements, json.RawMessage(value))
			}
		}
		return elements
	}
	return nil
}

func (s *store) get(key string) string {
	if value, exists := s.values[key]; exists {
		return value
	}
	return "null"
}

func (s *store) put(key, value string) {
	s.remove(key)
	s.values[key] = value
	s.digest += checksum(key, value)
}

func (s *store) remove(key string) {
	if value, exists := s.values[key]; exists {
		delete(s.values, key)
		s.digest -= checksum(key, value)
	}
}

func checksum(key, value string) uint64 {
	return uint64(crc32.ChecksumIEEE([]byte(key + "=" + value)))
}
