package wal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// A record is a header followed, for an entry, by its data and its extensions. All numbers are
// little endian:
//
//	 0  checksum of the segment number and the header's offset (8 bytes each), and of bytes 4 to 47
//	 4  kind
//	 5  entry: Raft's log type; segment: format version
//	 6  1 if this record starts an append, so that everything before it was synced
//	 7  0
//	 8  entry: index; cut: the last index to keep, 0 for none; segment: its number
//	16  entry: term
//	24  entry: when the leader appended it, in Unix ns; 0 if unknown
//	32  length of the data
//	36  length of the extensions
//	40  checksum of data and extensions
//	44  checksum of the previous header, which for a segment's first is in the previous segment
//
// Checksums are CRC-32C. The values of the kinds are stored on disk, so they may only be added to.
//
// A header's own checksum proves that it was written at its position, which lets Open find
// acknowledged records after a damaged one. The previous header's checksum proves that it continues
// the records before it. Version 1 had only the latter.
const headerBytes = 48

const version = 2

type kind byte

const (
	kindSegment kind = 1
	kindEntry   kind = 2
	kindCut     kind = 3
)

type header struct {
	kind          kind
	detail        byte
	startsAppend  bool
	index, term   uint64
	at            int64
	data, extras  uint32
	sum, previous uint32
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var le = binary.LittleEndian

func headerOf(log *raft.Log) header {
	h := header{
		kind: kindEntry, detail: byte(log.Type), index: log.Index, term: log.Term,
		data: uint32(len(log.Data)), extras: uint32(len(log.Extensions)),
		sum: crc32.Update(crc32.Checksum(log.Data, castagnoli), castagnoli, log.Extensions),
	}
	if !log.AppendedAt.IsZero() {
		h.at = log.AppendedAt.UnixNano()
	}
	return h
}

// append encodes the header without the two checksums that seal fills in.
func (h *header) append(b []byte) []byte {
	from := len(b)
	b = append(b, 0, 0, 0, 0, byte(h.kind), h.detail, 0, 0)
	if h.startsAppend {
		b[from+6] = 1
	}
	b = le.AppendUint64(b, h.index)
	b = le.AppendUint64(b, h.term)
	b = le.AppendUint64(b, uint64(h.at))
	b = le.AppendUint32(b, h.data)
	b = le.AppendUint32(b, h.extras)
	b = le.AppendUint32(b, h.sum)
	return le.AppendUint32(b, 0)
}

// position is a byte position in the log.
type position struct {
	segment uint64
	at      int64
}

// sumOf returns the checksum of a header at position p.
func (p position) sumOf(h []byte) uint32 {
	var place [16]byte
	le.PutUint64(place[:], p.segment)
	le.PutUint64(place[8:], uint64(p.at))
	return crc32.Update(crc32.Checksum(place[:], castagnoli), castagnoli, h[4:headerBytes])
}

// seal fills in the checksums of records that will be written at p, after a header whose checksum
// is chain. It returns the checksum of the last header.
func seal(records []byte, p position, chain uint32) uint32 {
	for len(records) > 0 {
		le.PutUint32(records[44:], chain)
		chain = p.sumOf(records)
		le.PutUint32(records, chain)
		h := parseHeader(records)
		size := headerBytes + h.size()
		records, p.at = records[size:], p.at+int64(size)
	}
	return chain
}

func parseHeader(b []byte) header {
	return header{
		kind: kind(b[4]), detail: b[5], startsAppend: b[6] == 1, index: le.Uint64(b[8:]), term: le.Uint64(b[16:]),
		at: int64(le.Uint64(b[24:])), data: le.Uint32(b[32:]), extras: le.Uint32(b[36:]), sum: le.Uint32(b[40:]), previous: le.Uint32(b[44:]),
	}
}

// validHeader parses the header at the start of b, and reports whether it was written at position
// p.
func validHeader(b []byte, p position) (h header, sum uint32, ok bool) {
	if len(b) < headerBytes || b[4] == 0 {
		return header{}, 0, false
	}
	sum = p.sumOf(b)
	return parseHeader(b), sum, sum == le.Uint32(b)
}

// findAppendStart searches a segment from p for a header that starts an append. Such a header
// proves that everything before it was synced.
func findAppendStart(content []byte, p position) (h header, ok bool) {
	const flag = 6 // offset of the flag in a header
	for p.at+headerBytes <= int64(len(content)) {
		skip := bytes.IndexByte(content[p.at+flag:], 1)
		if skip < 0 {
			return header{}, false
		}
		p.at += int64(skip)
		if h, _, ok := validHeader(content[p.at:], p); ok && h.startsAppend {
			return h, true
		}
		p.at++
	}
	return header{}, false
}

// size returns the number of bytes that follow the header.
func (h *header) size() int { return int(h.data) + int(h.extras) }

// matches reports whether the bytes after the header have the right length and checksum.
func (h *header) matches(after []byte) bool {
	return len(after) >= h.size() && crc32.Checksum(after[:h.size()], castagnoli) == h.sum
}

// entry returns the log entry of a record. The entry aliases the given bytes, which follow the
// header.
func (h *header) entry(after []byte) raft.Log {
	log := raft.Log{Index: h.index, Term: h.term, Type: raft.LogType(h.detail), Data: after[:h.data:h.data]}
	if h.extras > 0 {
		log.Extensions = after[h.data:h.size()]
	}
	if h.at != 0 {
		log.AppendedAt = time.Unix(0, h.at)
	}
	return log
}
