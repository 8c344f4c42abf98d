package entry

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// An entry that panics or never ends does so on every replica, and again after each start. A person amends it then, on all of them: its commands are
// left out, or a timer that is due is removed before anything fires. Everything else of it is applied.

// FormatAmended is the first byte of an entry that was amended: how many timers are removed, each one's key with its length, and the entry.
const FormatAmended = 4

// Amended takes an entry apart.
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

// WithoutCommands is an entry of the log without its commands: what is due by its time stays.
func WithoutCommands(data []byte) ([]byte, error) {
	return rewrite(data, func(e *fsmpb.Entry) bool {
		e.Commands = nil
		return true
	})
}

// ForBackup is an entry of the log with zeros for what nodes know each other by: a backup is read by people who are no node.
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

// rewrite is an entry as change leaves it, which reports whether it has done anything.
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

// WithoutTimer is an entry of the log that removes a timer, as Doing names it, before it does anything else.
func WithoutTimer(data []byte, timer string) ([]byte, error) {
	timers, entry, err := Amended(data)
	if err != nil {
		return nil, err
	}
	key, err := hex.DecodeString(timer)
	if err != nil || !isTimer(key) {
		return nil, fmt.Errorf("fsm: %q is no timer: it is in the last words of the node, %d letters and digits", timer, 2*timerSize)
	}
	if slices.ContainsFunc(timers, func(k []byte) bool { return bytes.Equal(k, key) }) {
		return data, nil
	}
	return amend(append(timers, key), entry), nil
}

var timerSize = len(record.KeyTimer(0, 0, record.TaskRef{}))

func isTimer(key []byte) bool {
	return len(key) == timerSize && (key[0] == record.TagTimer || key[0] == record.TagWall)
}
