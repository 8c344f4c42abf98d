package logentry

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// This file is the fast path for the commands that every job, task and step generates, which make up
// nearly all of the log. The protobuf library would copy each graph and input, and use a tenth of a
// node's CPU time. These commands use generated codecs instead, which decode without copying.
//
// The price is that their strings and byte slices alias the log entry, which may be hundreds of KiB
// and which Raft keeps only briefly. Anything that stays in memory after it is committed must be a
// copy, or one job's key would keep the whole entry alive. The test harness overwrites each entry
// once it is applied and committed, which exposes such aliasing.
//
// The library remains authoritative: decoding falls back to it for any input that the codecs
// reject, and for strings that are not valid UTF-8. The one difference is that the codecs truncate
// varints of more than 64 bits instead of rejecting them. No encoder writes those.

// fastMessage is a message for which protoc-gen-go-codecs has generated a codec.
type fastMessage interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	ValidUTF8() bool
}

// Field numbers in fsmpb.Entry, and of the fast-path commands in fsmpb.Command.
const (
	fieldEntryNow      = 1
	fieldEntryCommands = 2
	fieldEntryWall     = 3

	fieldSubmitJob     = 1
	fieldCompleteTask  = 7
	fieldFailTask      = 8
	fieldReleaseTask   = 9
	fieldWriteJournal  = 52
	fieldCompleteItems = 91
)

// fastMessageOf returns the message and field number of a fast-path command, or nil for any other.
func fastMessageOf(c *fsmpb.Command) (fastMessage, protowire.Number) {
	switch k := c.GetKind().(type) {
	case *fsmpb.Command_SubmitJob:
		return k.SubmitJob, fieldSubmitJob
	case *fsmpb.Command_CompleteTask:
		return k.CompleteTask, fieldCompleteTask
	case *fsmpb.Command_CompleteItems:
		return k.CompleteItems, fieldCompleteItems
	case *fsmpb.Command_FailTask:
		return k.FailTask, fieldFailTask
	case *fsmpb.Command_ReleaseTask:
		return k.ReleaseTask, fieldReleaseTask
	case *fsmpb.Command_WriteJournal:
		return k.WriteJournal, fieldWriteJournal
	}
	return nil, 0
}

// commandSize returns the encoded size of a command, without its tag and length prefix.
func commandSize(c *fsmpb.Command) int {
	if m, field := fastMessageOf(c); m != nil {
		return protowire.SizeTag(field) + protowire.SizeBytes(m.SizeVT())
	}
	return proto.Size(c)
}

// appendFast appends a fast-path command to an entry. Like the library, the codecs write fields in
// the order of their numbers; a golden test pins the bytes.
func appendFast(b []byte, field protowire.Number, m fastMessage) ([]byte, error) {
	size := m.SizeVT()
	b = protowire.AppendTag(b, fieldEntryCommands, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(protowire.SizeTag(field)+protowire.SizeBytes(size)))
	b = protowire.AppendTag(b, field, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(size))
	at := len(b)
	b = slices.Grow(b, size)[:at+size]
	_, err := m.MarshalToSizedBufferVT(b[at:])
	return b, err
}

// decodeEntry decodes the bytes that follow the format byte. If ok is true, e is what the library
// would have decoded. Otherwise the caller must fall back to the library.
func decodeEntry(b []byte) (e *fsmpb.Entry, ok bool) {
	e = new(fsmpb.Entry)
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, false
		}
		b = b[n:]
		switch {
		case (field == fieldEntryNow || field == fieldEntryWall) && kind == protowire.VarintType:
			ms, n := protowire.ConsumeVarint(b)
			if n < 0 {
				return nil, false
			}
			if field == fieldEntryNow {
				e.NowMs = int64(ms)
			} else {
				e.WallMs = int64(ms)
			}
			b = b[n:]
		case field == fieldEntryCommands && kind == protowire.BytesType:
			raw, n := protowire.ConsumeBytes(b)
			if n < 0 {
				return nil, false
			}
			c, ok := decodeCommand(raw)
			if !ok {
				return nil, false
			}
			e.Commands = append(e.Commands, c)
			b = b[n:]
		default:
			return nil, false
		}
	}
	return e, true
}

func decodeCommand(raw []byte) (*fsmpb.Command, bool) {
	if field, kind, n := protowire.ConsumeTag(raw); n > 0 && kind == protowire.BytesType {
		if b, m := protowire.ConsumeBytes(raw[n:]); n+m == len(raw) { // the command has exactly one field
			if c, ok := decodeFast(field, b); c != nil {
				return c, ok
			}
		}
	}
	c := new(fsmpb.Command)
	return c, proto.Unmarshal(raw, c) == nil
}

// decodeFast decodes a fast-path command, and returns nil for any other field. A command and the
// submessages that it normally has share one allocation, because they have the same lifetime. That
// hides the difference between an empty submessage and an absent one, so in that case ok is false
// and the library decides.
func decodeFast(field protowire.Number, b []byte) (c *fsmpb.Command, ok bool) {
	switch field {
	case fieldSubmitJob:
		x := new(struct {
			command fsmpb.Command
			kind    fsmpb.Command_SubmitJob
			m       fsmpb.SubmitJob
			input   fsmpb.Value
		})
		x.command.Kind = &x.kind
		x.kind.SubmitJob = &x.m
		x.m.Input = &x.input
		ok = x.m.UnmarshalVTUnsafe(b) == nil && x.m.ValidUTF8()
		return &x.command, ok && hasContent(&x.input)
	case fieldCompleteTask:
		x := new(struct {
			command fsmpb.Command
			kind    fsmpb.Command_CompleteTask
			m       fsmpb.CompleteTask
			fence   fsmpb.Fence
			task    fsmpb.TaskRef
			result  fsmpb.Value
		})
		x.command.Kind, x.kind.CompleteTask = &x.kind, &x.m
		x.m.Fence = &x.fence
		x.m.Task = &x.task
		x.m.Result = &x.result
		ok = x.m.UnmarshalVTUnsafe(b) == nil && x.m.ValidUTF8()
		return &x.command, ok && x.fence.Index > 0 && len(x.task.Job) > 0 && hasContent(&x.result)
	case fieldCompleteItems:
		m := new(fsmpb.CompleteItems)
		return &fsmpb.Command{Kind: &fsmpb.Command_CompleteItems{CompleteItems: m}}, m.UnmarshalVTUnsafe(b) == nil && m.ValidUTF8()
	case fieldReleaseTask:
		m := new(fsmpb.ReleaseTask)
		return &fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{ReleaseTask: m}}, m.UnmarshalVTUnsafe(b) == nil && m.ValidUTF8()
	case fieldWriteJournal:
		m := new(fsmpb.WriteJournal)
		return &fsmpb.Command{Kind: &fsmpb.Command_WriteJournal{WriteJournal: m}}, m.UnmarshalVTUnsafe(b) == nil && m.ValidUTF8()
	case fieldFailTask: // decoded by copying, because its error is kept in many places
		m := new(fsmpb.FailTask)
		return &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: m}}, m.UnmarshalVT(b) == nil && m.ValidUTF8()
	}
	return nil, false
}

func hasContent(v *fsmpb.Value) bool { return len(v.Inline) > 0 || v.Blob != nil }
