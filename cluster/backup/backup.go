// Package backup is the form of a backup's file: a line that says what it is, and the state as a snapshot has it, compressed, and encrypted
// if asked. The snapshot has checksums of its blocks and a hash of all (docs/formats.md), so that a file is whole or of no use. The changes
// after a backup, and the files of jobs, are kept in the same form.
package backup

import (
	"bufio"
	"crypto/cipher"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/s2"
)

// Header is what can be read without the key.
type Header struct {
	Cluster string    `json:"cluster"` // whose state it is
	Node    string    `json:"node"`    // whose copy of it
	Taken   time.Time `json:"taken"`
	Salt    []byte    `json:"salt,omitempty"` // of the key; nil: not encrypted
	Rounds  int       `json:"rounds,omitempty"`
	Own     []byte    `json:"own,omitempty"` // makes the key this file's own, where files share a Salt

	Index uint64 `json:"index,omitempty"` // a State has the log at least until here
	Name  string `json:"name,omitempty"`  // of a File, in its store
	Size  int64  `json:"size,omitempty"`  // of a File
}

// Kind is what a file holds, and how it begins.
type Kind string

// The kinds.
const (
	State   Kind = magic                // a snapshot
	Changes Kind = "FANFOLD-CHANGES 1 " // entries of the log
	File    Kind = "FANFOLD-FILE 1 "    // a file that jobs refer to
)

const (
	magic     = "FANFOLD-BACKUP 1 "
	headerMax = 4 << 10
	rounds    = 600_000
	roundsMax = 100_000_000
	chunk     = 256 << 10 // of what is encrypted at a time
)

// ErrDamaged is returned for a file that is no backup, or not a whole one.
var ErrDamaged = errors.New("the backup is corrupt: use another one")

// ErrKey is returned for the wrong key, or none.
var ErrKey = errors.New("wrong key for this backup")

// Writer writes a backup. It is whole when Close has returned nil.
type Writer struct {
	compressed *s2.Writer
	sealed     *sealer // nil: not encrypted
}

// NewWriter begins a backup. A secret, if it has one, is needed to read it.
func NewWriter(w io.Writer, h Header, secret []byte) (*Writer, error) {
	return State.NewWriter(w, h, NewKey(secret))
}

// NewWriter begins a file of this kind.
func (kind Kind) NewWriter(w io.Writer, h Header, secret *Key) (*Writer, error) {
	switch {
	case secret == nil:
		h.Salt, h.Rounds, h.Own = nil, 0, nil
	case kind == State: // as every version reads it
		h.Salt, h.Rounds, h.Own = newSalt(), rounds, nil
	default:
		h.Salt, h.Rounds, h.Own = secret.salt, rounds, newSalt()
	}
	line, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	line = append([]byte(kind), append(line, '\n')...)
	if _, err := w.Write(line); err != nil {
		return nil, err
	}
	b := &Writer{}
	if secret != nil {
		key, err := secret.cipher(h)
		if err != nil {
			return nil, err
		}
		b.sealed = &sealer{to: w, key: key, about: line}
		w = b.sealed
	}
	b.compressed = s2.NewWriter(w, s2.WriterConcurrency(1))
	return b, nil
}

func (b *Writer) Write(p []byte) (int, error) { return b.compressed.Write(p) }

// Close ends the backup. The writer below stays open.
func (b *Writer) Close() error {
	if err := b.compressed.Close(); err != nil || b.sealed == nil {
		return err
	}
	return b.sealed.end()
}

// NewReader reads the header of a backup, and returns the snapshot that it holds.
func NewReader(r io.Reader, secret []byte) (Header, io.Reader, error) {
	return State.NewReader(r, NewKey(secret))
}

// NewReader reads the header of a file of this kind, and returns what it holds. The header is there with ErrKey, too.
func (kind Kind) NewReader(r io.Reader, secret *Key) (Header, io.Reader, error) {
	var h Header
	in := bufio.NewReaderSize(r, 64<<10)
	line, err := in.Peek(len(kind))
	if err != nil || Kind(line) != kind {
		return h, nil, fmt.Errorf("%w (it has no version 1 backup header)", ErrDamaged)
	}
	line = nil
	for len(line) == 0 || line[len(line)-1] != '\n' {
		b, err := in.ReadByte()
		if err != nil || len(line) >= headerMax {
			return h, nil, fmt.Errorf("%w (its header is not terminated)", ErrDamaged)
		}
		line = append(line, b)
	}
	if err := json.Unmarshal(line[len(kind):], &h); err != nil || h.Rounds < 0 || h.Rounds > roundsMax {
		return h, nil, fmt.Errorf("%w (cannot parse its header: %v)", ErrDamaged, err)
	}
	var from io.Reader = in
	switch {
	case h.Salt != nil && secret == nil:
		return h, nil, fmt.Errorf("%w: it is encrypted, and needs the key file that it was created with", ErrKey)
	case h.Salt != nil:
		key, err := secret.cipher(h)
		if err != nil {
			return h, nil, err
		}
		sealed := &opener{from: in, key: key, about: line}
		if err := sealed.open(); err != nil { // who reads the snapshot would take a wrong key for damage
			return h, nil, err
		}
		from = sealed
	}
	return h, whole{s2.NewReader(from, s2.ReaderMaxBlockSize(4<<20))}, nil
}

// whole says of what cannot be unpacked that the backup is damaged.
type whole struct{ io.Reader }

func (w whole) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, ErrKey) && !errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%w (%w)", ErrDamaged, err)
	}
	return n, err
}

// nonce numbers the chunks, and marks the last one: none can be left out, moved or cut off without being noticed.
func nonce(number uint64, last bool) []byte {
	n := make([]byte, 12)
	binary.BigEndian.PutUint64(n, number)
	if last {
		n[11] = 1
	}
	return n
}

// sealer encrypts chunks: length (4 bytes, the highest bit: the last one), that many bytes.
type sealer struct {
	to     io.Writer
	key    cipher.AEAD
	about  []byte
	number uint64
	buf    []byte
}

const lastChunk = 1 << 31

func (s *sealer) Write(p []byte) (n int, err error) {
	for len(p) > 0 {
		if len(s.buf) == chunk {
			if err := s.seal(false); err != nil {
				return n, err
			}
		}
		take := min(chunk-len(s.buf), len(p))
		s.buf, p, n = append(s.buf, p[:take]...), p[take:], n+take
	}
	return n, nil
}

func (s *sealer) end() error { return s.seal(true) }

func (s *sealer) seal(last bool) error {
	out := s.key.Seal(make([]byte, 4, 4+len(s.buf)+s.key.Overhead()), nonce(s.number, last), s.buf, s.about)
	size := uint32(len(out) - 4)
	if last {
		size |= lastChunk
	}
	binary.BigEndian.PutUint32(out, size)
	s.number, s.buf = s.number+1, s.buf[:0]
	_, err := s.to.Write(out)
	return err
}

// opener undoes sealer.
type opener struct {
	from   io.Reader
	key    cipher.AEAD
	about  []byte
	number uint64
	plain  []byte
	last   bool
}

func (o *opener) Read(p []byte) (int, error) {
	for len(o.plain) == 0 {
		if o.last {
			return 0, io.EOF
		}
		if err := o.open(); err != nil {
			return 0, err
		}
	}
	n := copy(p, o.plain)
	o.plain = o.plain[n:]
	return n, nil
}

func (o *opener) open() error {
	var head [4]byte
	if _, err := io.ReadFull(o.from, head[:]); err != nil {
		return fmt.Errorf("%w (truncated)", ErrDamaged)
	}
	size := binary.BigEndian.Uint32(head[:])
	o.last = size&lastChunk != 0
	if size &^= lastChunk; size > chunk+uint32(o.key.Overhead()) {
		return fmt.Errorf("%w (invalid chunk size of %d bytes)", ErrDamaged, size)
	}
	sealed := make([]byte, size)
	if _, err := io.ReadFull(o.from, sealed); err != nil {
		return fmt.Errorf("%w (truncated)", ErrDamaged)
	}
	plain, err := o.key.Open(sealed[:0], nonce(o.number, o.last), sealed, o.about)
	if err != nil && o.number == 0 {
		return fmt.Errorf("%w, or its first bytes are corrupt", ErrKey)
	}
	if err != nil {
		return fmt.Errorf("%w (chunk %d failed its integrity check)", ErrDamaged, o.number)
	}
	o.plain, o.number = plain, o.number+1
	return nil
}
