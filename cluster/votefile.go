package cluster

import (
	"encoding/binary"
	"strings"
	"sync"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// voteFile is a node's term and vote in a bolt file, as raft-boltdb has them.
//
// Raft stores a vote in two steps: its term, then its candidate. A crash between them would leave the term of a new vote with the
// candidate of an older one, and Raft would confirm that vote, which was never given, without a look at the candidate's log. So
// the term is held back until the candidate comes, and both are one transaction.
type voteFile struct {
	db *bbolt.DB

	mu   sync.Mutex // guards held
	held *pair      // the term of a vote whose candidate has not come
}

type pair struct{ key, value []byte }

// openVotes opens the votes, and makes the file where there is none.
func openVotes(path string) (*voteFile, error) {
	return openBoltFile(path, 0, false, func(options *bbolt.Options) (*voteFile, error) {
		db, err := bbolt.Open(path, 0o600, options)
		if err != nil {
			return nil, err
		}
		// This writes even where the bucket exists. When a sync has failed and ended the process before, what is read now may be
		// in the system's cache alone: this transaction brings it to the disk.
		err = db.Update(func(tx *bbolt.Tx) error {
			_, err := tx.CreateBucketIfNotExists([]byte(stableBucket))
			return err
		})
		if err != nil {
			_ = db.Close()
			return nil, err
		}
		return &voteFile{db: db}, nil
	})
}

func (f *voteFile) Set(key, value []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	this := &pair{append([]byte(nil), key...), append([]byte(nil), value...)}
	switch strings.TrimPrefix(string(key), summedPrefix) {
	case "LastVoteTerm":
		f.held = this
		return nil
	case "LastVoteCand":
		if f.held != nil {
			return f.put(f.held, this)
		}
	}
	return f.put(this)
}

// put stores pairs in one transaction.
func (f *voteFile) put(all ...*pair) error {
	err := f.db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte(stableBucket))
		for _, p := range all {
			if err := bucket.Put(p.key, p.value); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && len(all) > 1 {
		f.held = nil
	}
	return err
}

// Get returns what is on the disk.
func (f *voteFile) Get(key []byte) (value []byte, err error) {
	err = f.db.View(func(tx *bbolt.Tx) error {
		found := tx.Bucket([]byte(stableBucket)).Get(key)
		if found == nil {
			return raftboltdb.ErrKeyNotFound
		}
		value = append([]byte(nil), found...)
		return nil
	})
	return value, err
}

func (f *voteFile) SetUint64(key []byte, value uint64) error {
	return f.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (f *voteFile) GetUint64(key []byte) (uint64, error) {
	value, err := f.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, wrong("stored value %s is not a number", key)
	}
	return binary.BigEndian.Uint64(value), nil
}

func (f *voteFile) Close() error { return f.db.Close() }
