// Package signalset records the types of a program's signals, so that its workers can tell the
// leader. A durable function's signals appear in no graph, so nothing else reveals them.
package signalset

import (
	"encoding/json"
	"reflect"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// maxBytes limits names and examples together, because a program may build names at run time. With
// their punctuation, they stay below the limit of Hello.signals.
const maxBytes = 24 << 10

// Set is safe for concurrent use. The zero value is empty.
type Set struct {
	mu       sync.Mutex
	types    map[string]reflect.Type
	examples map[string]json.RawMessage
	bytes    int
	encoded  string // "": out of date
}

// Add records a signal. A name that is declared with two types gets the example null.
func (s *Set) Add(name string, t reflect.Type) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first, ok := s.types[name]; ok {
		if first != t {
			s.examples[name] = nil
			s.encoded = ""
		}
		return
	}
	if s.bytes > maxBytes {
		return
	}
	example := jsontype.Example(t, severalKinds)
	s.bytes += len(name) + len(example)
	if s.bytes > maxBytes {
		return
	}
	if s.types == nil {
		s.types = map[string]reflect.Type{}
		s.examples = map[string]json.RawMessage{}
	}
	s.types[name] = t
	s.examples[name] = json.RawMessage(example)
	s.encoded = ""
}

// severalKinds returns null for the types that decode from two kinds of JSON, of which the leader
// would reject one.
func severalKinds(t reflect.Type) string {
	if t == reflect.TypeFor[json.Number]() || jsontype.IsBytes(t) {
		return "null"
	}
	return ""
}

// JSON returns the value of Hello.signals.
func (s *Set) JSON() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.encoded == "" && len(s.examples) > 0 {
		doc, _ := json.Marshal(s.examples) // the examples are valid JSON
		s.encoded = string(doc)
	}
	return s.encoded
}
