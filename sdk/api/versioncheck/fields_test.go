package versioncheck

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// undeclared returns the request fields and enum values that are neither in the files of pattern
// nor in a row, and the names in rows that no request has.
func undeclared(t *testing.T, pattern string, table []Row) (missing, unused []string) {
	known := map[string]bool{}
	files, _ := filepath.Glob(pattern)
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(content)) {
			message, fields, _ := strings.Cut(line, " ")
			for field := range strings.FieldsSeq(fields) {
				known[message+"."+field] = true
			}
		}
	}
	fields := map[string]protoreflect.FieldDescriptor{}
	service, err := protoregistry.GlobalFiles.FindDescriptorByName(apiv1connect.FanfoldName)
	if err != nil {
		t.Fatal(err)
	}
	methods := service.(protoreflect.ServiceDescriptor).Methods()
	for i := range methods.Len() {
		collectFields(methods.Get(i).Input(), fields)
	}
	for _, row := range table {
		for _, name := range row.Fields {
			known[name] = true
			if field, _, _ := strings.Cut(name, "="); fields[field] == nil {
				unused = append(unused, name)
			}
		}
	}
	for name, field := range fields {
		if !known[name] {
			missing = append(missing, name)
		}
		enum := elementOf(field).Enum()
		for i := 0; enum != nil && i < enum.Values().Len(); i++ {
			value := string(enum.Values().Get(i).Name())
			if !known[string(enum.Name())+"."+value] && !known[name+"="+value] {
				missing = append(missing, name+"="+value)
			}
		}
	}
	slices.Sort(missing)
	return missing, unused
}

func collectFields(message protoreflect.MessageDescriptor, all map[string]protoreflect.FieldDescriptor) {
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		if all[nameOf(field)] != nil {
			continue
		}
		all[nameOf(field)] = field
		if inner := elementOf(field).Message(); inner != nil {
			collectFields(inner, all)
		}
	}
}

func TestRows_EveryNewRequestFieldHasOne(t *testing.T) {
	missing, unused := undeclared(t, "testdata/*.txt", Fields.rows)
	for _, name := range missing {
		t.Errorf("an older node would ignore %s: add a row to fields.go, or a new message to testdata/later.txt", name)
	}
	for _, name := range unused {
		t.Errorf("no request has the field %s", name)
	}
}

func TestRows_AFieldDeepInAStreamNeedsOne(t *testing.T) {
	const field = "JournalRecord.question"
	if missing, _ := undeclared(t, "none", nil); !slices.Contains(missing, field) {
		t.Errorf("without a row, %s is not missed", field)
	}
	if missing, _ := undeclared(t, "none", []Row{{Fields: []string{field}}}); slices.Contains(missing, field) {
		t.Errorf("with a row, %s is still missed", field)
	}
}

func TestRows_AreComplete(t *testing.T) {
	seen := map[string]bool{}
	for _, row := range Fields.rows {
		switch {
		case row.Since <= MinVersion || row.Before == 0:
			t.Errorf("%v: no version after %d, or no policy", row.Fields, MinVersion)
		case row.Feature == "" && (row.Before == Reject || row.Before == Pass):
			t.Errorf("%v: Feature is empty", row.Fields)
		}
		for _, name := range row.Fields {
			if seen[name] {
				t.Errorf("%s has two rows", name)
			}
			seen[name] = true
		}
	}
}

func TestUses_FindsAFieldAtAnyDepth(t *testing.T) {
	table := NewTable(Row{Fields: []string{"Unique.on_conflict=wait"}})
	uses := table.Uses(new(apiv1.SubmitJobsRequest).ProtoReflect().Descriptor())
	if len(uses) != 1 {
		t.Fatalf("got %d uses, want 1", len(uses))
	}
	for policy, want := range map[string]bool{"wait": true, "replace": false, "": false} {
		job := &apiv1.Job{Options: &apiv1.JobOptions{Unique: &apiv1.Unique{OnConflict: policy}}}
		request := &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{{}, job}}
		if got := uses[0].In(request.ProtoReflect()); got != want {
			t.Errorf("policy %q: got %t, want %t", policy, got, want)
		}
	}
}

func TestNode_ChecksTheBinaryAndNotTheCluster(t *testing.T) {
	for _, c := range []struct {
		status   *apiv1.ClusterStatusResponse
		rejected bool
	}{
		{status: &apiv1.ClusterStatusResponse{NewestVersion: MinVersion, ClusterVersion: 1}},
		{status: &apiv1.ClusterStatusResponse{NewestVersion: MinVersion - 1}, rejected: true},
		{status: &apiv1.ClusterStatusResponse{Version: "0.1.0"}, rejected: true},
		{status: &apiv1.ClusterStatusResponse{NodeId: "n1"}},
	} {
		if err := Node(c.status); (err != nil) != c.rejected {
			t.Errorf("%v: got %v, want rejected to be %t", c.status, err, c.rejected)
		}
	}
}
