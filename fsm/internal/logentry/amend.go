package logentry

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A log entry that makes Apply panic or hang does so on every replica, and again after each
// restart. To recover, an operator amends the entry on all replicas: either its commands are
// removed, or a due timer is deleted before any timer fires. The rest of the entry is applied as
// usual.

// FormatAmended is the first byte of an amended entry. It is followed by the number of timers to
// delete, their length-prefixed keys, and the inner entry.
const FormatAmended = 4

// Amended splits an entry into the keys of the timers to delete and the inner entry. An entry that
// was not amended is returned unchanged.
func Amended(data []byte) (timers [][]byte, entry []byte, err error) {
	if len(data) == 0 || data[0] != FormatAmended {
		return nil, data, nil
	}
	count, n := protowire.ConsumeVarint(data[1:])
	if n < 0 {
		return nil, nil, fmt.Errorf("fsm: an amended entry: %w", protowire.ParseError(n))
	}
	entry = data[1+n:]
	for ; count > 0; count-- {
		key, n := protowire.ConsumeBytes(entry)
		if n < 0 || !isTimer(key) {
			return nil, nil, fmt.Errorf("fsm: an amended entry has %x where a timer is due", key)
		}
		timers, entry = append(timers, key), entry[n:]
	}
	return timers, entry, nil
}

func amend(timers [][]byte, entry []byte) []byte {
	b := protowire.AppendVarint([]byte{FormatAmended}, uint64(len(timers)))
	for _, key := range timers {
		b = protowire.AppendBytes(b, key)
	}
	return append(b, entry...)
}

// WithoutCommands returns an entry with its commands removed. The entry keeps its time, so the
// timers that are due still fire.
func WithoutCommands(data []byte) ([]byte, error) {
	return rewrite(data, func(e *fsmpb.Entry) bool {
		e.Commands = nil
		return true
	})
}

// ForBackup returns an entry with the inter-node key zeroed out, so that someone who reads a backup
// cannot impersonate a node.
func ForBackup(data []byte) ([]byte, error) {
	return rewrite(data, func(e *fsmpb.Entry) (changed bool) {
		for _, c := range e.Commands {
			if token := c.GetSetToken(); len(token.GetNodes()) > 0 {
				token.Nodes, changed = make([]byte, len(token.Nodes)), true
			}
		}
		return changed
	})
}

// rewrite decodes an entry, applies change, and encodes the result. If change reports that it
// changed nothing, rewrite returns data itself.
func rewrite(data []byte, change func(*fsmpb.Entry) bool) ([]byte, error) {
	timers, entry, err := Amended(data)
	if err != nil {
		return nil, err
	}
	e, err := DecodeEntry(entry)
	if err != nil {
		return nil, err
	}
	if !change(e) {
		return data, nil
	}
	changed, err := proto.MarshalOptions{Deterministic: true}.Marshal(e)
	return amend(timers, append([]byte{FormatEntry}, changed...)), err
}

// WithoutTimer returns an entry that deletes a timer before it does anything else. The timer is
// given as its key in hex, as Machine.ApplyStatus reports it.
func WithoutTimer(data []byte, timer string) ([]byte, error) {
	timers, entry, err := Amended(data)
	if err != nil {
		return nil, err
	}
	key, err := hex.DecodeString(timer)
	if err != nil || !isTimer(key) {
		return nil, portable.Errorf("fsm: %q is no timer: it is in the last words of the node, %d letters and digits", timer, 2*timerSize)
	}
	if slices.ContainsFunc(timers, func(k []byte) bool { return bytes.Equal(k, key) }) {
		return data, nil
	}
	return amend(append(timers, key), entry), nil
}

var timerSize = len(record.KeyTimer(0, 0, record.TaskRef{}))

func isTimer(key []byte) bool {
	return len(key) == timerSize && (key[0] == record.TagTimer || key[0] == record.TagWall || key[0] == record.TagHeld)
}
