package spill

import "encoding/binary"

// List holds values that are read several times: the first few MiB in memory, and the rest in a
// temporary file. The zero List is empty. Its owner must clear it.
type List struct {
	memory []byte // each value follows its size
	file   *File
	to     *Writer // nil once the file is complete
}

// Empty reports whether the list has no values.
func (l *List) Empty() bool { return len(l.memory) == 0 }

// Add appends a value. It must not be called after Each.
func (l *List) Add(value []byte) (err error) {
	if len(l.memory) < memoryStep {
		l.memory = append(binary.AppendUvarint(l.memory, uint64(len(value))), value...)
		return nil
	}
	if l.file == nil {
		if l.file, err = createFile(); err != nil {
			return err
		}
		l.to = NewWriter(l.file, "spill")
	}
	return l.to.Add(nil, value)
}

// Each calls visit for the values in order, until it fails.
func (l *List) Each(visit func(value []byte) error) error {
	for rest := l.memory; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		if err := visit(rest[n:][:size]); err != nil {
			return err
		}
		rest = rest[n:][size:]
	}
	if l.file == nil {
		return nil
	}
	if l.to != nil {
		if err := l.to.EndBucket(); err != nil {
			return err
		}
		l.file.file, l.to = l.to.Part, nil
	}
	c, err := l.file.Cursor(0)
	if err != nil {
		return err
	}
	for err = c.nextBucket(); err == nil && !c.done; err = c.next() {
		if err := visit(c.Value); err != nil {
			return err
		}
	}
	return err
}

// Clear empties the list and deletes its file.
func (l *List) Clear() {
	if l.file != nil {
		l.file.Remove()
		l.file, l.to = nil, nil
	}
	l.memory = l.memory[:0]
}
