package data

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/fanfold/fanfold/sdk"
)

// Partial is the table of the partitions that a job of this MapReduce has finished, while it runs or after it has failed. Each row is final, and the
// keys of the other partitions are missing. Until the map is done it has no rows: no key has all its values before.
func (r *Reduction[In, K, V, Out]) Partial(ctx context.Context, c *sdk.Client, job string) (Table[K, Out], error) {
	var doc bytes.Buffer
	var made []reduced
	err := c.ReadPartial(ctx, job, "reduce", &doc)
	if err == nil {
		err = json.Unmarshal(doc.Bytes(), &made)
	}
	return r.program.table(made), err
}
