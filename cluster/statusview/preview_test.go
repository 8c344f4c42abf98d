package statusview

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestPreview_KeepsAWarningOfHarmAcrossPages(t *testing.T) {
	const (
		harmful  = "job A: this retry repeats, under new idempotency keys, step mail"
		harmless = "job B: this retry keeps the value that step ship could not evaluate"
		forked   = "job C: forked as D (FAILURE): running it again may do the same work twice"
		others   = ". `fanfold job retry ID --dry-run` shows the warnings of others, such as "
		ten      = "0, 1, 2, 3, 4, 5, 6, 7, 8, 9"
	)
	for pages, want := range map[[2]string]string{
		{harmful, ""}:                                   harmful,
		{harmful, harmless}:                             harmful + others + "B",
		{harmless, harmful}:                             harmful + others + "B",
		{harmless + others + ten, harmful}:              harmful + others + "B, 0, 1, 2, 3, 4, 5, 6, 7, 8",
		{harmful + others + "E", forked + others + ten}: forked + others + "A, E, 0, 1, 2, 3, 4, 5, 6, 7",
	} {
		call := func(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
			if q.PageToken == "" {
				return &apiv1.PreviewBulkResponse{LastWarning: pages[0], NextPageToken: "next"}, nil
			}
			return &apiv1.PreviewBulkResponse{LastWarning: pages[1]}, nil
		}
		p, err := PreviewOperation(call, "default", &apiv1.BulkOperation{Action: "RETRY"})
		if err != nil || p.Warning != want {
			t.Errorf("after %q, the warning is %q, %v", pages, p.Warning, err)
		}
	}
}
