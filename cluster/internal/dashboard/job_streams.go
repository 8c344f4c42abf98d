package dashboard

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// streamView shows the latest values of an output stream, without those that are withdrawn.
type streamView struct {
	Name    string
	Text    strings.Builder
	Partial bool // the job has earlier events
}

// outputStreams returns a job's streams. The page does without them if they cannot be read.
func (d *dashboard) outputStreams(ctx context.Context, namespace, id string) (all []*streamView) {
	q := &apiv1.ReadStreamRequest{Id: id, Namespace: namespace, Stale: true, Tail: true}
	page, err := call(ctx, d.api.ReadStream, q)
	if err != nil {
		return nil
	}
	for _, e := range page.GetEvents() {
		i := slices.IndexFunc(all, func(v *streamView) bool { return v.Name == e.GetName() })
		if i < 0 {
			i = len(all)
			all = append(all, &streamView{Name: e.GetName(), Partial: page.GetPartial()})
		}
		if len(e.GetValues()) > 0 {
			all[i].add(e.GetValues())
		}
	}
	return all
}

// add joins strings, which are pieces of a text, and gives each other value a line.
func (v *streamView) add(batch []byte) {
	var values []json.RawMessage
	if json.Unmarshal(batch, &values) != nil { // encoded by a codec
		values = []json.RawMessage{batch}
	}
	for _, value := range values {
		text := string(value) + "\n"
		_ = json.Unmarshal(value, &text) // changes text only if the value is a string
		v.Text.WriteString(text)
	}
}
