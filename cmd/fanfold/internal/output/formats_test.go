package output

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/sdk/api/v1"
)

func TestPrinter_FormatsForPrograms(t *testing.T) {
	list := &apiv1.ListQueuesResponse{Index: 7, Queues: []*apiv1.Queue{{Name: "mail & more", Pending: 3}, {Name: "no"}}}
	for format, want := range map[Format]string{
		Lines: "{\"name\":\"mail & more\",\"pending\":\"3\"}\n{\"name\":\"no\"}\n",
		Names: "mail & more\nno\n",
		YAML:  "queues:\n  - name: mail & more\n    pending: \"3\"\n  - name: \"no\"\nindex: \"7\"\n",
	} {
		var out bytes.Buffer
		if err := (Printer{Out: &out, Format: format}).Message(list, nil); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, out.String()); diff != "" {
			t.Errorf("%s: %s", format, diff)
		}
	}
}

func TestPrinter_YAMLKeepsTexts(t *testing.T) {
	var out bytes.Buffer
	value := map[string]any{
		"a": "1e3", "b": "two\nlines", "c": "\x1b[2J", "d": 1.5, "e": nil, "f": "null", "g": "12:30",
		"h": "=", "i": "a\u0085\x7f",
	}
	if err := (Printer{Out: &out, Format: YAML}).Value(value, nil); err != nil {
		t.Fatal(err)
	}
	want := "a: \"1e3\"\nb: |-\n  two\n  lines\nc: \"\\e[2J\"\nd: 1.5\ne: null\nf: \"null\"\ng: \"12:30\"\nh: \"=\"\ni: \"a\\N\\x7F\"\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}

func TestPrinter_NamesAreWhereACommandTakesThem(t *testing.T) {
	var out bytes.Buffer
	p := Printer{Out: &out, Format: Names}
	for _, answer := range []proto.Message{
		&apiv1.ListSchedulesResponse{
			Schedules: []*apiv1.ScheduleStatus{{Schedule: &apiv1.Schedule{Name: "hourly"}, Workflow: "w"}},
		},
		&apiv1.ListDeadGroupsResponse{Groups: []*apiv1.DeadGroup{{Fingerprint: "00ff", Newest: &apiv1.DeadJob{Id: "j"}}}},
		&apiv1.ListWorkersResponse{Workers: []*apiv1.Worker{{Name: "\x1b[2J\nw"}}},
	} {
		if err := p.Message(answer, nil); err != nil {
			t.Fatal(err)
		}
	}
	if want := "hourly\n00ff\n\\x1b[2J\\x0aw\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

func TestPrinter_WhatHasNoNameSaysSo(t *testing.T) {
	if err := (Printer{Out: &bytes.Buffer{}, Format: Names}).Value(map[string]int{"n": 1}, nil); err == nil {
		t.Error("a number has a name")
	}
}

func TestFitter_WrapsBetweenWordsButNotInCommands(t *testing.T) {
	var out bytes.Buffer
	f := &fitter{to: &out, width: 12}
	for _, piece := range []string{"abc", "déf   ghi\nid   no such", " file\nnext: fanfold queue purge 'a  b'; wait\n"} {
		if n, err := f.Write([]byte(piece)); n != len(piece) || err != nil {
			t.Fatal(n, err)
		}
	}
	if want := "abcdéf   ghi\nid   no such\n    file\nnext:\n    fanfold queue purge 'a  b';\n    wait\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
