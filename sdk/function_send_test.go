package sdk

import (
	"testing"

	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestSend_WaitsAtAFullBufferHoweverItIsWorded(t *testing.T) {
	const wording = "job J1 has 1000 buffered signals, the maximum: send more when it has consumed some"
	for _, c := range []struct {
		info  *apiv1.ErrorInfo
		waits bool
		inbox string
	}{
		{info: &apiv1.ErrorInfo{Subcode: subcode.InboxFull, Job: "J1", Message: "reworded"}, waits: true, inbox: "J1"},
		{info: &apiv1.ErrorInfo{Subcode: subcode.SubjectFull, Message: "reworded"}, waits: true},
		{info: &apiv1.ErrorInfo{Subcode: subcode.Other, Message: wording}},
	} {
		c.info.Code = "TOO_LARGE"
		if limit := limitOf(apiError(c.info), 0); (limit != nil) != c.waits || (c.waits && limit.inbox != c.inbox) {
			t.Errorf("%v: got %#v", c.info, limit)
		}
	}
}

func TestSend_RecognizesItsOwnSubmissionHoweverItIsWorded(t *testing.T) {
	const key = "~step/1"
	sender := NewJobID()
	own := derivedJobID(sender, key)
	for _, c := range []struct {
		info   *apiv1.ErrorInfo
		jobKey string
		want   bool
	}{
		{info: &apiv1.ErrorInfo{Subcode: subcode.IDReused, Job: own}, want: true},
		{info: &apiv1.ErrorInfo{Subcode: subcode.IDReused, Job: "J1"}},
		{info: &apiv1.ErrorInfo{Subcode: subcode.KeyReused, Job: "J1"}, jobKey: key, want: true},
		{info: &apiv1.ErrorInfo{Subcode: subcode.KeyReused, Job: own}, jobKey: "order-1", want: true},
		{info: &apiv1.ErrorInfo{Subcode: subcode.KeyReused, Job: "J1"}, jobKey: "order-1"},
	} {
		c.info.Code = "CONFLICT"
		if got := conflictsWithItself(apiError(c.info), sender, key, c.jobKey); got != c.want {
			t.Errorf("%v with the key %q: got %v", c.info, c.jobKey, got)
		}
	}
}
