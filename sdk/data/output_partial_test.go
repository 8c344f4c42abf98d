package data_test

import (
	"context"
	"iter"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/data"
)

func TestPartial_HasThePartitionsThatAreDone(t *testing.T) {
	const keys = 200
	slow := data.MapReduce("slow", func(_ context.Context, n int, emit func(int, int)) error {
		time.Sleep(time.Minute)
		for key := range keys {
			emit(key, n)
		}
		return nil
	}, func(ctx context.Context, key int, values iter.Seq[int]) (int, error) {
		if key == 7 {
			time.Sleep(time.Hour)
		}
		return sum(ctx, "", values)
	}).Partitions(4)
	onSite(t, func(s site) {
		job, err := slow.Submit(s.Context(), s.client, data.List(1, 2))
		s.must(err)
		after := func(d time.Duration) (rows int) {
			time.Sleep(d)
			table, err := slow.Partial(s.Context(), s.client, job.ID())
			s.must(err)
			for row, err := range table.All(s.Context()) {
				if rows++; err != nil || row.Value != 3 {
					s.Errorf("%v, %v", row, err)
				}
			}
			return rows
		}
		if first, some, all := after(time.Second), after(10*time.Minute), after(time.Hour); first != 0 || some == 0 || some >= keys || all != keys {
			s.Errorf("%d rows, then %d, then %d", first, some, all)
		}
	}, slow)
}
