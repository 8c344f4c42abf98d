package subcode

import "strings"

// olderTexts recognizes the messages of nodes up to release 0.5, which send no subcode. It records
// what those releases wrote, so it does not follow a rewording.
var olderTexts = []struct {
	code, phrase, subcode string
	followsJob            bool // the phrase comes after "job" and the ID that the subcode refers to
}{
	{code: "NOT_FOUND", phrase: "no job or worker ", subcode: Other}, // about a queue or a task
	{code: "NOT_FOUND", phrase: "no job ", subcode: UnknownJob},
	{code: "NOT_FOUND", phrase: "no batch ", subcode: UnknownBatch},
	{code: "NOT_FOUND", phrase: "no redrive ", subcode: UnknownRedrive},
	{code: "INVALID", phrase: "page_size is ", subcode: PageSize},
	{code: "INVALID", phrase: "must start by", subcode: StartDeadline},
	{code: "CONFLICT", phrase: " already exists with another workflow or input", subcode: IDReused, followsJob: true},
	{code: "CONFLICT", phrase: ", with another workflow or input", subcode: KeyReused, followsJob: true},
	{code: "TOO_LARGE", phrase: "the signal buffer is full", subcode: SubjectFull},
	{code: "TOO_LARGE", phrase: " buffered signals, the maximum", subcode: InboxFull, followsJob: true},
	{code: "CANCELED", phrase: "revoked without terminate", subcode: LetFinish},
	{code: "OVERLOADED", phrase: ": make room", subcode: DiskFull},
	{code: "UNAUTHENTICATED", phrase: "was removed from the cluster", subcode: NodeRemoved},
	{code: "UNAUTHENTICATED", phrase: "token", subcode: TokenRequired},
	{code: "RETRY", phrase: " failed on worker ", subcode: AttemptFailed},
}

// resolve returns the subcode that a node has sent. For an older node, it finds the subcode and its
// job in the text.
func resolve(code, sent, text string) (subcode, job string) {
	if sent != "" {
		return sent, ""
	}
	for _, older := range olderTexts {
		if older.code != code {
			continue
		}
		before, _, found := strings.Cut(text, older.phrase)
		if !found {
			continue
		}
		if at := strings.LastIndex(before, "job "); at >= 0 && older.followsJob {
			job, _, _ = strings.Cut(before[at+len("job "):], " ")
		}
		return older.subcode, job
	}
	return Other, ""
}
