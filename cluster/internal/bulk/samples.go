package bulk

import (
	"strings"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	sampleBytes = 200
	// maxMatchContext is how many bytes on each side of a search text may belong to its word.
	maxMatchContext = 60
	// wordBreaks separate words in JSON, in messages, and between the parts of a job's search text.
	wordBreaks = "\x00 \t\r\n\",:[]{}"
)

// addSample shows a counted job's input if the preview has room for it.
func (p page) addSample(c fsm.Candidate) {
	if p.named != nil { // the caller has chosen these jobs one by one
		return
	}
	var match string
	if p.text != "" {
		match = wordAround(string(c.SearchText()), p.text)
	}
	if statusview.WantsSample(p.res.Samples, match) {
		sample := &apiv1.BulkSample{Job: c.ID.String(), Input: p.query.Excerpt(c, sampleBytes), Match: match}
		p.res.Samples = append(p.res.Samples, sample)
	}
}

// wordAround returns the first word of a text that contains part, or "".
func wordAround(text, part string) string {
	before, after, found := strings.Cut(text, part)
	if !found {
		return ""
	}
	before = before[max(strings.LastIndexAny(before, wordBreaks)+1, len(before)-maxMatchContext):]
	if end := strings.IndexAny(after, wordBreaks); end >= 0 {
		after = after[:end]
	}
	return strings.ToValidUTF8(before+part+after[:min(len(after), maxMatchContext)], "")
}
