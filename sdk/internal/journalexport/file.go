package journalexport

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const fileVersion = 1

// file is the saved form of a job's journals. Users keep it with their tests, so it must stay readable.
type file struct {
	Version    int               `json:"fanfold_journal"`
	Functions  []json.RawMessage `json:"functions"`             // apiv1.Assignment
	CallInputs map[string][]byte `json:"call_inputs,omitempty"` // by child job
}

// Encode returns journals as a file, after reading the inputs of their calls.
func Encode(ctx context.Context, all []*Journal) ([]byte, error) {
	f := file{Version: fileVersion, CallInputs: map[string][]byte{}}
	for _, j := range all {
		doc, err := protojson.Marshal(j.Task)
		for _, e := range j.Task.Journal.Entries {
			if err == nil && e.Kind == "call" && e.Job != "" {
				f.CallInputs[e.Job], err = j.callInput(ctx, e.Job)
			}
		}
		if err != nil {
			return nil, err
		}
		f.Functions = append(f.Functions, doc)
	}
	return json.MarshalIndent(f, "", " ")
}

// Decode is the inverse of Encode.
func Decode(data []byte) (all []*Journal, err error) {
	var f file
	if err := json.Unmarshal(bytes.TrimPrefix(data, []byte("\ufeff")), &f); err != nil {
		return nil, err
	}
	if f.Version != fileVersion || len(f.Functions) == 0 {
		return nil, fmt.Errorf("it has no journal of format %d", fileVersion)
	}
	for _, doc := range f.Functions {
		task := new(apiv1.Assignment)
		if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(doc, task); err != nil {
			return nil, err
		}
		if !complete(task.Journal) {
			return nil, errors.New("entries are missing")
		}
		callInput := func(_ context.Context, job string) ([]byte, error) { return f.CallInputs[job], nil }
		all = append(all, &Journal{Task: task, callInput: callInput})
	}
	return all, nil
}

func complete(x *apiv1.JournalExcerpt) bool {
	for i, e := range x.GetEntries() {
		if e.Number != uint64(i+1) || e.Large {
			return false
		}
	}
	return x != nil && uint64(len(x.Entries)) == x.Count
}
