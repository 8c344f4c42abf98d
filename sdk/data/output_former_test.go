package data_test

import (
	"context"
	"encoding/json"
	"os"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// startFormer submits a graph that release 0.9 has built for regionSales.
func (s site) startFormer(name string, in any) exportJob {
	graph, err := os.ReadFile("testdata/release-0.9/" + name + ".json")
	s.must(err)
	input, err := json.Marshal(in)
	s.must(err)
	id, _, err := s.client.SubmitRaw(s.Context(), sdk.RawJob{Graph: graph, Input: input})
	s.must(err)
	return flatSales.Attach(s.client, id)
}

// asFormerPlan gives the step "begin" the result that a worker of release 0.9 returns.
func asFormerPlan(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	result, err := next(ctx, input)
	var parts []map[string]any
	if sdk.Info(ctx).Step != "begin" || json.Unmarshal(result, &parts) != nil {
		return result, err
	}
	for _, p := range parts {
		delete(p, "request")
		delete(p, "of")
		p["turn"] = "000000000007"
	}
	return json.Marshal(parts)
}

func TestExport_FinishesTheGraphsOfRelease09(t *testing.T) {
	for _, interceptors := range [][]sdk.Interceptor{nil, {asFormerPlan}} {
		onSite(t, func(s site) {
			s.gatedWorker(interceptors...)
			for graph, dir := range map[string]string{"written": "", "strict": "", "replaced": "day=1/region=a/"} {
				out := texts(s.T, map[string]string{dir + "part-00002.txt": "old"})
				in := func(rows data.Source[regionSale]) any {
					if dir == "" {
						return rows.To(out)
					}
					return rows.To(out).Replacing("1")
				}
				s.must(s.outcome(s.startFormer(graph, in(salesOf(1, "new")))))
				wantError(s.T, s.outcome(s.startFormer(graph, in(data.Source[regionSale]{}))), "has no rows")
				s.wantExport(out, "new")
				if left := filesBelow(s.T, out); len(left) != 3 {
					s.Errorf("%s has left %q", graph, left)
				}
			}
		})
	}
}

func TestExport_OfAFormerGraphWithoutAStatementOnlyAddsDirectories(t *testing.T) {
	onSite(t, func(s site) {
		s.gatedWorker()
		want := map[string]string{"_SUCCESS": "", "day=1/region=a/part-00000.txt": "old\n"}
		out := texts(s.T, want)
		wantError(s.T, s.outcome(s.startFormer("by-day", salesOf(1, "late").To(out))), "with Replacing")
		s.must(s.outcome(s.startFormer("by-day", data.Source[regionSale]{}.To(out))))
		wantTree(s.T, out, want)
		s.must(s.outcome(s.startFormer("by-day", data.List(regionSale{2, "a", "new"}).To(out))))
		want["day=2/region=a/part-00000.txt"] = "new\n"
		wantTree(s.T, out, want)
	})
}
