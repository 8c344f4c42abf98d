package glance

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestPreview_KeepsAWarningOfHarmAcrossPages(t *testing.T) {
	const harmful = "job A: this retry repeats, under new idempotency keys, step mail"
	const harmless = "job B: this retry keeps the value that step ship could not evaluate"
	for _, pages := range [][2]string{{harmful, harmless}, {harmless, harmful}} {
		call := func(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
			if q.PageToken == "" {
				return &apiv1.PreviewBulkResponse{LastWarning: pages[0], NextPageToken: "next"}, nil
			}
			return &apiv1.PreviewBulkResponse{LastWarning: pages[1]}, nil
		}
		p, err := PreviewOperation(call, "default", &apiv1.BulkOperation{Action: "RETRY"})
		if err != nil || p.Warning != harmful {
			t.Errorf("after %q, the warning is %q, %v", pages, p.Warning, err)
		}
	}
}
