package data

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/fanfold/fanfold/sdk"
)

// Partial returns the partitions that a running or failed job has finished so far. Each row is
// final; the keys of unfinished partitions are absent. The table is empty until the map phase is
// done.
func (r *Reduction[In, K, V, Out]) Partial(ctx context.Context, c *sdk.Client, job string) (Table[K, Out], error) {
	t, err := r.program.partial(ctx, c, job)
	return Table[K, Out]{t}, err
}

func (p *program) partial(ctx context.Context, c *sdk.Client, job string) (Stored, error) {
	var doc bytes.Buffer
	var made []reduceOutput
	err := c.ReadPartial(ctx, job, "reduce", &doc)
	if err == nil {
		err = json.Unmarshal(doc.Bytes(), &made)
	}
	return p.table(made), err
}
