package statusview

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A worker ignores a member that its type lacks, and takes a missing one for zero, because deploys
// need both. So {"dryrun": true} for the field dry_run would delete for real. An input that a person
// has typed is therefore compared with the example that workers announce.

// InputError says why an input is probably a mistake. The user may override it.
type InputError string

func (e InputError) Error() string { return string(e) }

// TypedInput is an input that a person has typed.
type TypedInput struct {
	Namespace string
	Name      string // of the workflow or task that reads it; "" if that is unknown
	Version   string // of the workers that the job is pinned to
	Input     []byte
	Old       []byte // the input that it replaces, if any
}

// ScheduleInput returns the TypedInput that replaces the present input of s.
func ScheduleInput(s *apiv1.Schedule, input []byte) TypedInput {
	in := TypedInput{
		Namespace: s.GetNamespace(), Name: s.GetWorkflow(), Version: s.GetOptions().GetVersion(),
		Input: input, Old: s.GetInput().GetInline(),
	}
	if g, err := dag.Decode(s.GetGraph()); err == nil {
		in.Name = cmp.Or(in.Name, g.Name)
	}
	return in
}

// InputChecker checks typed inputs, with the given calls of the API.
type InputChecker struct {
	GetJob      func(*apiv1.GetJobRequest) (*apiv1.GetJobResponse, error)
	GetWorkflow func(*apiv1.GetWorkflowRequest) (*apiv1.GetWorkflowResponse, error)
	Read        func(*apiv1.ReadValueRequest) ([]byte, error)
	IsTransient func(error) bool
}

// CheckCorrection is Check for the new input of a job, or of the named step.
func (c InputChecker) CheckCorrection(namespace, id, step string, input []byte) error {
	res, err := c.GetJob(&apiv1.GetJobRequest{Id: id, Namespace: namespace})
	if err != nil {
		return c.unlessUnknown(err)
	}
	j := res.GetJob()
	in := TypedInput{Namespace: namespace, Name: j.GetWorkflow(), Version: j.GetVersion(), Input: input}
	old := &apiv1.ReadValueRequest{Id: id, Namespace: namespace, What: &apiv1.ReadValueRequest_Input{Input: true}}
	if step != "" {
		i := slices.IndexFunc(j.GetSteps(), func(s *apiv1.StepStatus) bool { return s.GetName() == step })
		if i < 0 {
			return nil // the action itself says so
		}
		in.Name = j.GetSteps()[i].GetTask()
		old.What = &apiv1.ReadValueRequest_Task{Task: &apiv1.Task{Step: uint32(i)}}
	}
	if in.Old, err = c.Read(old); c.unlessUnknown(err) != nil {
		return err
	}
	if step == "" && j.GetInputWrapped() {
		var fork struct{ Input json.RawMessage }
		if json.Unmarshal(in.Old, &fork) == nil {
			in.Old = fork.Input
		}
	}
	return c.Check(in)
}

// Check returns an InputError if the input has a member that both the announced type and the old
// input lack, drops a member that both have, or is plain text in the place of an encoded value.
func (c InputChecker) Check(in TypedInput) error {
	switch {
	case isEncoded(in.Input):
		return nil
	case isEncoded(in.Old):
		return InputError("the application encodes this input, but the new one would be stored as plain text: " +
			"send it from a client that has the codec")
	case in.Name == "" || !(bytes.ContainsRune(in.Input, '{') || bytes.ContainsRune(in.Old, '{')):
		return nil
	}
	res, err := c.GetWorkflow(&apiv1.GetWorkflowRequest{Namespace: in.Namespace, Name: in.Name, Version: in.Version})
	if err != nil {
		return c.unlessUnknown(err)
	}
	m := memberCheck{reader: in.Name}
	input := decodeJSON(in.Input)
	if input == nil {
		input = map[string]any{} // null drops every member
	}
	m.compare("", decodeJSON([]byte(res.GetWorkflow().GetExample())), input, []any{decodeJSON(in.Old)})
	if len(m.faults) == 0 {
		return nil
	}
	return InputError(strings.Join(m.faults, "; "))
}

// unlessUnknown drops the error of a lookup that no repetition would answer, such as that of a name
// without a type. A transient one must stop the action, or a failover would let a mistake pass.
func (c InputChecker) unlessUnknown(err error) error {
	if err != nil && c.IsTransient(err) {
		return err
	}
	return nil
}

func isEncoded(doc []byte) bool { return bytes.Contains(doc, []byte(dag.EncodedMark)) }

// decodeJSON returns nil for an invalid document.
func decodeJSON(doc []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	_ = d.Decode(&v)
	return v
}

const maxInputFaults = 5

type memberCheck struct {
	reader string
	faults []string
}

func (m *memberCheck) add(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(m.faults) < maxInputFaults && !slices.Contains(m.faults, text) {
		m.faults = append(m.faults, text)
	}
}

// compare checks a value against an example. olds are the values that the old input has in its place.
// An example that is null or {} stands for a type that is unknown or a map.
func (m *memberCheck) compare(prefix string, example, value any, olds []any) {
	switch example := example.(type) {
	case []any:
		items, _ := value.([]any)
		if len(example) == 0 {
			return
		}
		oldItems := distinctItems(olds)
		for _, item := range items {
			m.compare(prefix, example[0], item, oldItems)
		}
	case map[string]any:
		if object, ok := value.(map[string]any); ok && len(example) > 0 && !isSourceExample(example) {
			m.compareObject(prefix, example, object, olds)
		}
	}
}

// maxOldItems keeps the comparison of two long lists from being quadratic.
const maxOldItems = 20

// distinctItems returns items of lists that differ in the names of their members.
func distinctItems(lists []any) (distinct []any) {
	seen := map[string]bool{}
	for _, list := range lists {
		items, _ := list.([]any)
		for _, item := range items {
			object, _ := item.(map[string]any)
			names := fmt.Sprintf("%q", slices.Sorted(maps.Keys(object)))
			if !seen[names] && len(distinct) < maxOldItems {
				seen[names] = true
				distinct = append(distinct, item)
			}
		}
	}
	return distinct
}

// isSourceExample recognizes the example of a data.Source, which shows only one of its members.
func isSourceExample(example map[string]any) bool {
	if example["inputs"] == nil {
		return false
	}
	doc, _ := json.Marshal(example)
	return string(doc) == mapreduce.SourceExample
}

func (m *memberCheck) compareObject(prefix string, example, object map[string]any, olds []any) {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		before := membersNamed(name, olds...)
		if announced := membersNamed(name, example); len(announced) > 0 {
			m.compare(prefix+name+".", announced[0], object[name], before)
		} else if len(before) == 0 {
			m.add("the input type of %s has no member %.80q%s", m.reader, prefix+name, suggestMember(name, example))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(example)) {
		wasAlwaysThere := len(olds) > 0 && len(membersNamed(name, olds...)) == len(olds)
		if wasAlwaysThere && len(membersNamed(name, object)) == 0 {
			m.add("the new input replaces the whole old one, and lacks %.80q", prefix+name)
		}
	}
}

// membersNamed returns the member of each object that has it. As in Go, case matters only between two.
func membersNamed(name string, objects ...any) (found []any) {
	for _, v := range objects {
		object, _ := v.(map[string]any)
		if member, ok := object[name]; ok {
			found = append(found, member)
			continue
		}
		for key, member := range object {
			if strings.EqualFold(key, name) {
				found = append(found, member)
				break
			}
		}
	}
	return found
}

func suggestMember(name string, example map[string]any) string {
	spellings := map[string]string{}
	for key := range example {
		spellings[strings.ToLower(key)] = key
	}
	if meant := wording.Nearest(name, slices.Sorted(maps.Keys(spellings))); meant != "" {
		return fmt.Sprintf(": did you mean %q?", spellings[meant])
	}
	return ""
}
