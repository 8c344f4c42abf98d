//go:build full

package main

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// in writes files into a new directory, which it returns, and gives the test its own data store.
func in(t *testing.T, files map[string]string) string {
	t.Helper()
	t.Setenv(data.AddressVariable, t.TempDir())
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestWords(t *testing.T) {
	dir := in(t, map[string]string{"a.txt": "to be or not\nto be that is to be\n"})
	top := sdktest.Run(t, TopWords, data.Lines(dir))
	if diff := cmp.Diff([]data.Row[string, int]{{Key: "be", Value: 3}, {Key: "to", Value: 3}, {Key: "is", Value: 1}}, top[:3]); diff != "" {
		t.Error(diff)
	}
	files := sdktest.Run(t, WordFiles, data.Lines(dir).To(t.TempDir()))
	if text, err := files[0].Bytes(t.Context()); string(text) != "key,value\nbe,3\nis,1\nnot,1\nor,1\nthat,1\nto,3\n" {
		t.Errorf("the file has %q, %v", text, err)
	}
}

func TestPrintCounts(t *testing.T) {
	dir := in(t, map[string]string{"a.txt": "to be or\nto be\n"})
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{}, Words)
		var out strings.Builder
		if err := printCounts(t.Context(), cluster.Client(), dir, &out); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); got != "be 2\nor 1\nto 2\n" {
			t.Errorf("printed %q", got)
		}
	})
}

func TestLines(t *testing.T) {
	dir := in(t, map[string]string{"a": "c\na\nb\na\n"})
	var got []string
	for row, err := range sdktest.Run(t, Lines, data.Lines(dir)).All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, row.Key)
	}
	if diff := cmp.Diff([]string{"a", "a", "b", "c"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestSortedFiles(t *testing.T) {
	dir := in(t, map[string]string{"a": "c\na\nb\na\n"})
	var got []byte
	for _, file := range sdktest.Run(t, SortedFiles, data.Lines(dir).To(t.TempDir())) {
		text, err := file.Bytes(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, text...)
	}
	if string(got) != "a\na\nb\nc\n" {
		t.Errorf("the files have %q", got)
	}
}

func TestRevenue(t *testing.T) {
	dir := in(t, map[string]string{
		"customers.csv": "id,name\n7,Ada\n9,\"Lovelace, A.\"\n",
		"orders.csv":    "customer,total,date\n9,10.50,2026-12-01\n7,1,2026-12-02\n9,2,2026-12-03\n",
	})
	got := map[int]Sales{}
	for row, err := range sdktest.Run(t, Revenue, data.Both(data.CSV[Customer](dir+"/customers.csv"), data.CSV[Order](dir+"/orders.csv"))).All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		got[row.Key] = row.Value
	}
	if diff := cmp.Diff(map[int]Sales{7: {"Ada", 1, 1}, 9: {"Lovelace, A.", 2, 12.5}}, got); diff != "" {
		t.Error(diff)
	}
}

func TestKept(t *testing.T) {
	in(t, nil)
	table := sdktest.Run(t, Kept, data.Both(data.List(Refund{2}), data.List(Payment{ID: 1}, Payment{ID: 2})))
	if got, err := data.Lookup(t.Context(), table); len(got) != 1 || got[1].ID != 1 {
		t.Errorf("kept %v, %v", got, err)
	}
}

func TestTopOrders(t *testing.T) {
	in(t, nil)
	orders := data.List(Order{1, 5}, Order{1, 9}, Order{2, -1}, Order{1, 2}, Order{1, 7})
	table := sdktest.Run(t, TopOrders, orders.SkipBad(data.BadRecords{Max: 1}))
	var got []Order
	for row, err := range table.All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, row.Value)
	}
	if diff := cmp.Diff([]Order{{1, 9}, {1, 7}, {1, 5}}, got); diff != "" {
		t.Errorf("the top orders (-want +got):\n%s", diff)
	}
}

func TestDaily(t *testing.T) {
	dir := in(t, map[string]string{
		"customers.csv": "id,name\n7,Ada\n9,Grace\n",
		"payments/received=1999-12-31/a.jsonl": `{"id":1,"customer":7,"cents":500,"day":"1999-12-31","region":"s"}
{"id":3,"customer":9,"cents":100,"day":"1999-12-31","region":"n"}
{"id":1,"version":1,"customer":7,"cents":90,"day":"1999-12-31","region":"n"}`,
	})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(2*time.Hour - time.Minute) // the clock starts on 1 January 2000
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{}, pipeline...)
		if err := scheduleDaily(t.Context(), cluster.Client(), dir); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
	})
	text, err := os.ReadFile(dir + "/report/day=1999-12-31/region=n/part-00000.csv")
	if string(text) != "name,cents\nGrace,100\nAda,90\n" {
		t.Errorf("the report has %q, %v", text, err)
	}
}

func TestDaily_RetryPublishesTheDayThatFailed(t *testing.T) {
	dir := in(t, map[string]string{
		"customers.csv":                        "id,name\n7,Ada\n",
		"payments/received=1999-12-30/a.jsonl": "",
		"payments/received=1999-12-31/a.jsonl": `{"id":1,"customer":7,"cents":5,"day":"1999-12-30","region":"n"}
{"id":2,"customer":7,"cents":6,"day":"1999-12-31","region":"n"}`,
	})
	var failed atomic.Bool
	outage := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		isFirstDay := sdk.Info(ctx).Step == "end" && strings.Contains(string(input), "day=1999-12-30")
		if isFirstDay && !failed.Swap(true) {
			return nil, sdk.Permanent(errors.New("an outage"))
		}
		return next(ctx, input)
	}
	synctest.Test(t, func(t *testing.T) {
		cluster := sdktest.NewCluster(t, 1)
		cluster.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{outage}}, pipeline...)
		m := month{T: t, client: cluster.Client()}
		m.must(scheduleDaily(t.Context(), m.client, dir))
		id, err := m.client.TriggerSchedule(t.Context(), "daily", time.Now())
		m.must(err)
		if _, err := Daily.Attach(m.client, id).Await(t.Context()); !errors.Is(err, sdk.ErrJobFailed) {
			t.Fatalf("the run has ended with %v", err)
		}
		m.must(m.client.Retry(t.Context(), id))
		m.succeed(id)
	})
	if parts, _ := filepath.Glob(dir + "/report/*/*/part-*"); len(parts) != 2 {
		t.Errorf("the report has %q", parts)
	}
}

func TestDaily_PublishesNoWrongDay(t *testing.T) {
	const good = `{"id":1,"customer":7,"cents":5,"day":"1999-12-31","region":"n"}` + "\n"
	for want, payments := range map[string]string{
		"0 rows for customer 8":              strings.Replace(good, ":7", ":8", 1),
		"2 rows for customer 9":              strings.Replace(good, ":7", ":9", 1),
		"column Cents: the value is missing": good + strings.NewReplacer("cents", "amount", `"id":1`, `"id":2`).Replace(good),
		"rows of version 0":                  good + strings.Replace(good, ":5", ":6", 1),
		"received=1999-12-30":                strings.Replace(good, "12-31", "12-30", 1),
	} {
		dir := in(t, map[string]string{
			"customers.csv":                        "id,name\n7,Ada\n9,Grace\n9,Hopper\n",
			"payments/received=1999-12-31/a.jsonl": payments,
		})
		synctest.Test(t, func(t *testing.T) {
			cluster := sdktest.NewCluster(t, 1)
			cluster.StartWorker(sdk.WorkerConfig{}, pipeline...)
			m := month{T: t, client: cluster.Client()}
			m.must(scheduleDaily(t.Context(), m.client, dir))
			id, err := m.client.TriggerSchedule(t.Context(), "daily", time.Now())
			m.must(err)
			_, err = Daily.Attach(m.client, id).Await(t.Context())
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
		if parts, _ := filepath.Glob(dir + "/report/*/*/part-*"); len(parts) > 0 {
			t.Errorf("%s: the report has %q", want, parts)
		}
	}
}

// TestPageRank compares the job with the same ten rounds computed in memory.
func TestPageRank(t *testing.T) {
	dir := in(t, map[string]string{
		"src/a/a.go": "package a\nimport \"b\"\n", "src/a/c.go": "package a\nimport (\"b\"; \"c\")\n",
		"src/b/b.go": "package b\nimport \"c\"\n", "src/c/c.go": "package c\nimport \"a\"\n", "src/d/d.go": "package d\nimport \"a\"\n",
	})
	links := map[string][]string{"a": {"b", "c"}, "b": {"c"}, "c": {"a"}, "d": {"a"}}
	want := map[string]float64{"a": 1, "b": 1, "c": 1, "d": 1}
	for range 10 {
		next := map[string]float64{}
		for from, to := range links {
			for _, page := range to {
				next[page] += want[from] / float64(len(to))
			}
		}
		for page := range links {
			want[page] = 0.15 + 0.85*next[page]
		}
	}
	rows := 0
	for row, err := range sdktest.Run(t, PageRank, data.Files(dir)).All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		rows++
		if math.Abs(row.Value.Rank-want[row.Key]) > 1e-9 {
			t.Errorf("%s has the rank %v, want %v", row.Key, row.Value.Rank, want[row.Key])
		}
	}
	if rows != len(want) {
		t.Errorf("%d pages have a rank, want %d", rows, len(want))
	}
}
