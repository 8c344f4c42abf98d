package sdktest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestList_FiltersByActivityQueueKeyAndTime(t *testing.T) {
	synctest.Test(t, listFilters)
}

func listFilters(t *testing.T) {
	c := sdktest.NewCluster(t, 1).Client()
	for name, option := range map[string]sdk.SubmitOption{"mail": sdk.Partition("acme"), "later": sdk.RunIn(time.Hour)} {
		if _, err := sdk.Declare[int, int](name, sdk.Queue(name+"s")).Submit(t.Context(), c, 1, option); err != nil {
			t.Fatal(err)
		}
	}
	before := time.Now().Add(-time.Minute)
	for filter, want := range map[sdk.JobFilter][]string{
		{State: sdk.Pending}:                  {"mail RUNNING PENDING"},
		{State: sdk.Scheduled, Since: before}: {"later RUNNING SCHEDULED"},
		{State: sdk.Running, Queue: "laters"}: {"later RUNNING SCHEDULED"},
		{Task: "mail"}:                        {"mail RUNNING PENDING"},
		{Partition: "acme"}:                   {"mail RUNNING PENDING"},
		{Until: before}:                       nil,
		{Since: before.Add(time.Hour)}:        nil,
	} {
		var got []string
		for job, err := range c.List(t.Context(), filter) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, job.GetWorkflow()+" "+job.GetState()+" "+job.GetActivity().GetState())
		}
		if !cmp.Equal(got, want) {
			t.Errorf("%+v: got %q, want %q", filter, got, want)
		}
	}
}
