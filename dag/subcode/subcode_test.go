package subcode

import "testing"

type rejection struct{ code, subcode, text, job string }

func (r rejection) GetCode() string    { return r.code }
func (r rejection) GetSubcode() string { return r.subcode }
func (r rejection) GetMessage() string { return r.text }
func (r rejection) GetText() string    { return r.text }
func (r rejection) GetJob() string     { return r.job }

// released has messages as release 0.5 words them, with what they mean.
var released = []rejection{
	{code: "NOT_FOUND", subcode: "UNKNOWN_JOB", text: "no job J1 in namespace a"},
	{code: "NOT_FOUND", subcode: "UNKNOWN_BATCH", text: "no batch B1 in namespace a"},
	{code: "NOT_FOUND", subcode: "UNKNOWN_REDRIVE", text: "there is no redrive R1 in namespace a"},
	{code: "NOT_FOUND", subcode: "OTHER", text: `no job or worker has used a task "token" in namespace "a"`},
	{code: "INVALID", subcode: "PAGE_SIZE", text: "page_size is 5000; the maximum is 1000"},
	{code: "INVALID", subcode: "START_DEADLINE", text: "the job must start by 2020-01-01T00:00:00Z, " +
		"which is in the past or before its start time: give a later deadline"},
	{code: "CONFLICT", subcode: "ID_REUSED", job: "J1",
		text: "job J1 already exists with another workflow or input; use a new ID only if this is different work"},
	{code: "CONFLICT", subcode: "KEY_REUSED", job: "J1", text: `the idempotency key "job 7" was used within 24 ` +
		"hours for job J1, with another workflow or input; use a new key only if this is different work"},
	{code: "TOO_LARGE", subcode: "INBOX_FULL", job: "J1",
		text: "job J1 has 1000 buffered signals, the maximum: send more when it has consumed some"},
	{code: "TOO_LARGE", subcode: "SUBJECT_FULL", text: `the signal buffer is full (1000 signals go for subject "a", ` +
		"1000 for all subjects): start the jobs that wait for them"},
	{code: "CANCELED", subcode: "LET_FINISH",
		text: "job J1 has ended: revoked without terminate: it can no longer save checkpoints"},
	{code: "OVERLOADED", subcode: "DISK_FULL", text: "new jobs are rejected because too many nodes are low on " +
		"disk space (n1): make room on their disks, or delete finished jobs"},
	{code: "UNAUTHENTICATED", subcode: "NODE_REMOVED", text: "client certificate rejected: node n2 was removed " +
		"from the cluster; an admin can readmit it with `fanfold cluster add n2=RAFT/API`"},
	{code: "UNAUTHENTICATED", subcode: "TOKEN_REQUIRED", text: "authentication required: pass a token with " +
		"--token, FANFOLD_TOKEN or a context; an admin can create one with `fanfold token create`"},
	{code: "UNAUTHENTICATED", subcode: "OTHER",
		text: "this port requires TLS: use https://, and set --tls or FANFOLD_TLS to a certificate directory"},
	{code: "RETRY", subcode: "ATTEMPT_FAILED", text: "attempt 1 of 3 failed on worker w: no; waiting to retry"},
	{code: "RETRY", subcode: "OTHER", text: "its worker w was lost; waiting to run again"},
}

func want(t *testing.T, sent rejection, subcode, job string) {
	t.Helper()
	if Of(sent) != subcode || OfReason(sent) != subcode || JobOf(sent) != job {
		t.Errorf("%+v: got %s, %s and job %q, want %s and %q",
			sent, Of(sent), OfReason(sent), JobOf(sent), subcode, job)
	}
}

func TestOf_RecognizesTheMessagesOfAnOlderNode(t *testing.T) {
	for _, r := range released {
		want(t, rejection{code: r.code, text: r.text}, r.subcode, r.job)
	}
}

func TestOf_IgnoresTheMessagesOfACurrentNode(t *testing.T) {
	for _, r := range released {
		want(t, rejection{code: r.code, subcode: Other, text: r.text}, Other, "")
		r.text = "reworded"
		want(t, r, r.subcode, r.job)
	}
}
