package dashboard

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/url"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxInputBytes is the largest input that a form takes.
const maxInputBytes = 256 << 10

// inputBox is a text area that is filled in with a job's input.
type inputBox struct {
	Text string
	// Original identifies the text that the box had at first. A form sends the input only if it was
	// edited, so that a stale page cannot take back a colleague's correction.
	Original string
	Missing  string // why the input cannot be edited; Text is then empty
}

// inputBoxOf returns the box for a job's input, of which doc may be the beginning.
func inputBoxOf(j *apiv1.JobStatus, doc value) inputBox {
	text := []byte(doc.Text)
	if j.GetInputWrapped() {
		text = inputOfFork(text)
	}
	var indented bytes.Buffer
	switch {
	case doc.Cut:
		return inputBox{Missing: "The input is too large for this form."}
	case json.Indent(&indented, text, "", "  ") != nil:
		return inputBox{Missing: "The input cannot be read."}
	case isEncoded(string(text)):
		return inputBox{Missing: "The application has encoded the input, so only a client with its codec can change it."}
	case indented.Len() <= maxInputBytes:
		text = indented.Bytes()
	}
	return inputBox{Text: string(text), Original: digestOfText(string(text))}
}

// inputOfFork returns the user's input from the stored one of a fork that reuses results, or nil if
// that is cut. The API takes the user's input, and adds the results again.
func inputOfFork(stored []byte) []byte {
	var fork struct{ Input json.RawMessage }
	_ = json.Unmarshal(stored, &fork)
	return fork.Input
}

func isEncoded(text string) bool { return strings.Contains(text, `{"$encoded":`) }

// readInputBox reads the whole input of a job for a form.
func (d *dashboard) readInputBox(ctx context.Context, j *apiv1.JobStatus) inputBox {
	doc, err := d.read(ctx, &apiv1.ReadValueRequest{
		Id: j.GetId(), Namespace: j.GetNamespace(), What: &apiv1.ReadValueRequest_Input{Input: true},
	}, maxInputBytes)
	if err != nil {
		return inputBox{Missing: "The input cannot be read: " + errorText(err) + "."}
	}
	return inputBoxOf(j, doc)
}

// digestOfText ignores what a browser does to the text of a form.
func digestOfText(text string) string {
	sum := sha256.Sum256([]byte(strings.ReplaceAll(strings.TrimSpace(text), "\r\n", "\n")))
	return hex.EncodeToString(sum[:16])
}

// isEdited reports whether a form has a box whose text was changed.
func isEdited(form url.Values) bool {
	return form.Has("original") && digestOfText(form.Get("input")) != form.Get("original")
}

// editedInput returns the input that was typed into a form, or nil if the form has no box or the
// box was not edited.
func editedInput(form url.Values) (*apiv1.Value, error) {
	text := form.Get("input")
	blank := strings.TrimSpace(text) == ""
	switch {
	case blank && form.Has("original"):
		return nil, errors.New("the input is empty: type a JSON document, or null")
	case blank, digestOfText(text) == form.Get("original"):
		return nil, nil
	}
	input, err := inputField(form)
	if err != nil {
		return nil, err
	}
	return &apiv1.Value{Inline: input}, nil
}

func inputField(form url.Values) ([]byte, error) { return parseJSON(form.Get("input")) }
