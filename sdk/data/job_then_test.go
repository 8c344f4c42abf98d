package data_test

import (
	"context"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

func TestThen_ChainsJobsWithTheirParameters(t *testing.T) {
	factor := data.NewParam[int]("factor")
	add := func(a, b int) int { return a + b }
	counted := data.ReduceByKey("counted", func(_ context.Context, word string, emit func(string, int)) error {
		emit(word, 1)
		return nil
	}, add)
	scaled := data.Map("scaled", func(ctx context.Context, r data.Row[string, int], emit func(cityTotal)) error {
		n, err := factor.Get(ctx)
		emit(cityTotal{r.Key, r.Value * n})
		return err
	}, sdk.Queue("second"))
	total := data.ReduceByKey("total",
		func(_ context.Context, r data.Row[data.NoKey, cityTotal], emit func(string, int)) error {
			emit("all", r.Value.Total)
			return nil
		}, add)
	two := counted.Then(scaled)
	three := two.Then(total)
	written := three.Written(data.AsCSV)
	rows := two.WrittenRows(data.AsLines)
	byCity := two.ReplacedRows(data.AsLines, "city")
	if got, want := written.Name(), "counted.then.scaled.then.total.csv"; got != want {
		t.Errorf("got the name %s, want %s", got, want)
	}
	if got := strings.Count(string(rows.Graph()), `"queue":"second"`); got != 8 {
		t.Errorf("%d steps have the second job's queue, want its five and the export's three", got)
	}
	onSite(t, func(s site) {
		in := data.List("a", "a").Given(factor.Is(10))
		if _, table := finished(s, three, in); rowsOf(s.T, table)["all"] != 20 {
			s.Errorf("got %v, want 20", rowsOf(s.T, table))
		}
		out := s.TempDir()
		finished(s, written, in.To(out+"/total"))
		finished(s, rows, in.To(out+"/rows"))
		finished(s, byCity, in.To(out+"/cities").ReplacingAll())
		ownOutput := data.Lines(out + "/total").Given(factor.Is(1))
		wantError(s.T, s.outcome(startExport(s, written, ownOutput.To(out+"/total"))), "would replace the job's input")
		wantTree(s.T, out, map[string]string{
			"total/_SUCCESS": "", "total/part-00000.csv": "key,value\nall,20\n",
			"rows/_SUCCESS": "", "rows/part-00000.txt": "a\t20\n",
			"cities/_SUCCESS": "", "cities/city=a/part-00000.txt": "20\n",
		})
	}, three, written, rows, byCity)
}
