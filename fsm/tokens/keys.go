package tokens

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/record"
)

func keyToken(name string) []byte { return append(record.NewKey(record.TagToken), name...) }

func parseToken(k []byte) (name string) { return string(k[1:]) }

// NodesRecord returns the storage key and value for the inter-node key: the random bytes from which
// nodes derive the secret that authenticates them to each other. Backups omit this record, so a
// backup gives no access to the cluster.
func NodesRecord(random []byte) (key, value []byte) {
	e := record.NewEncoder(40)
	e.Bytes(random)
	return keyNodes(), e
}

func keyNodes() []byte { return append(record.NewKey(record.TagNodes), "nodes"...) }

func decodeNodeKey(b []byte) []byte {
	if b == nil {
		return nil
	}
	d := record.NewDecoder("nodes", b)
	random := bytes.Clone(d.Bytes())
	d.End()
	return random
}
