package api

import (
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestRejection_NamesTheLimitThatWasExceeded(t *testing.T) {
	value := func(doc string) error {
		_, err := valueOf("the input", &apiv1.Value{Inline: []byte(doc)})
		return err
	}
	call := func(graphs, bytes int) error {
		req := new(apiv1.SubmitJobsRequest)
		for range graphs {
			req.Jobs = append(req.Jobs, &apiv1.Job{Graph: make([]byte, bytes)})
		}
		return checkSubmit(req)
	}
	for want, err := range map[string]error{
		"the input is nested too deeply; the maximum is 10000 levels": value(strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001)),
		"the input is not valid JSON":                                 value(strings.Repeat("[", 10_000)),
		"the graph is 10485760 bytes; the maximum is 1048576":         call(1, 10<<20),
		"the maximum is 8388608: split it into several calls":         call(10, 1<<20),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
