package metrichistory

import (
	"bytes"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
)

// maxFileBytes is several times what maxSeries can take, uncompressed.
const maxFileBytes = 256 << 20

// Encode returns the history as the content of a file: gob, in gzip for its checksum.
func (s *Store) Encode() ([]byte, error) {
	var plain, out bytes.Buffer
	s.mu.Lock()
	err := gob.NewEncoder(&plain).Encode(&s.data)
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	z, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	_, err = z.Write(plain.Bytes())
	err = errors.Join(err, z.Close())
	return out.Bytes(), err
}

// Decode reads what Encode wrote. The history of another cluster is an error.
func Decode(r io.Reader, cluster string) (*Store, error) {
	z, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(io.LimitReader(z, maxFileBytes))
	if err != nil {
		return nil, err
	}
	s := New()
	if err := gob.NewDecoder(bytes.NewReader(plain)).Decode(&s.data); err != nil {
		return nil, err
	}
	if s.data.Cluster != "" && cluster != "" && s.data.Cluster != cluster {
		return nil, fmt.Errorf("it belongs to cluster %s", s.data.Cluster)
	}
	return s, nil
}

// Index returns the last log entry that the history includes. After a restart the node applies
// earlier entries again, and those must not count twice.
func (s *Store) Index() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.data.Index
}
