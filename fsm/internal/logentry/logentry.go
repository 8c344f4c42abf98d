package logentry

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// FormatEntry is the first byte of an uncompressed log entry, and identifies the format of the
// rest. A node that sees an unknown format exits with code 73, because skipping the entry would
// make it diverge.
const FormatEntry = 2

// EncodeEntry encodes a log entry. The time nowMS is the proposer's clock in Unix milliseconds.
func EncodeEntry(nowMS int64, cmds []*fsmpb.Command) ([]byte, error) {
	b := AppendHeader(nil, nowMS)
	for _, c := range cmds {
		var err error
		if b, err = AppendCommand(b, c); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// AppendHeader starts an entry with the format byte and the proposer's clock in Unix milliseconds.
func AppendHeader(b []byte, nowMS int64) []byte {
	b = append(b, FormatEntry)
	if nowMS == 0 {
		return b
	}
	b = protowire.AppendTag(b, 1, protowire.VarintType)
	return protowire.AppendVarint(b, uint64(nowMS))
}

// AppendTimes is like AppendHeader, but writes both the elapsed time and the wall time, which are
// separate clocks from cluster version 2 on.
func AppendTimes(b []byte, nowMS, wallMS int64) []byte {
	b = protowire.AppendTag(AppendHeader(b, nowMS), fieldEntryWall, protowire.VarintType)
	return protowire.AppendVarint(b, uint64(wallMS))
}

// AppendCommand appends a command to an entry. Its encoding does not depend on the preceding bytes,
// so commands can be encoded separately and concatenated into an entry later.
func AppendCommand(b []byte, c *fsmpb.Command) ([]byte, error) {
	if m, field := fastMessageOf(c); m != nil && m.ValidUTF8() {
		return appendFast(b, field, m)
	}
	size := proto.Size(c)
	b = protowire.AppendTag(b, 2, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(size))
	b, err := proto.MarshalOptions{UseCachedSize: true, Deterministic: true}.MarshalAppend(b, c)
	if err != nil {
		return nil, fmt.Errorf("fsm: encode command: %w", err)
	}
	return b, nil
}

// CommandSize returns an upper bound on the number of bytes that AppendCommand appends for c.
func CommandSize(c *fsmpb.Command) int {
	const tagAndLength = 6
	return commandSize(c) + tagAndLength
}

// DecodeEntry decodes a plain, compressed or amended entry. The result may alias data, which must
// not change while the result is in use.
func DecodeEntry(data []byte) (*fsmpb.Entry, error) {
	_, data, err := Amended(data)
	if err != nil {
		return nil, err
	}
	if len(data) > 0 && data[0] == FormatPacked {
		if data, err = unpack(data); err != nil {
			return nil, err
		}
	}
	if len(data) == 0 || data[0] != FormatEntry {
		return nil, record.ErrFormat
	}
	if e, ok := decodeEntry(data[1:]); ok {
		return e, nil
	}
	e := new(fsmpb.Entry)
	if err := proto.Unmarshal(data[1:], e); err != nil {
		return nil, fmt.Errorf("fsm: decode entry: %w", err)
	}
	return e, nil
}

// Kinds summarizes the commands of an entry for display, as in "SubmitJob × 3, CompleteTask". It
// returns "" for an entry that only advances the clock.
func Kinds(data []byte) string {
	entry, err := DecodeEntry(data)
	if err != nil {
		return "not readable"
	}
	var names []string
	count := make(map[string]int)
	for _, c := range entry.Commands {
		name := strings.TrimPrefix(fmt.Sprintf("%T", c.Kind), "*fsmpb.Command_")
		count[name]++
		if count[name] == 1 {
			names = append(names, name)
		}
	}
	for i, name := range names {
		if n := count[name]; n > 1 {
			names[i] = fmt.Sprintf("%s × %d", name, n)
		}
	}
	return strings.Join(names, ", ")
}
