//go:build full && unix

package filemap

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	_ "github.com/fanfold/fanfold/sdk/data/s3"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestServe_ReleasesItsTaskBeforeTheCommandIfTheStoreIsUnreachable(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = closed.Close()
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": "http://" + closed.Addr().String(), "AWS_REGION": "us-east-1",
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
	dir := t.TempDir()
	t.Setenv("FANFOLD_DATA", dir)
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		var starts atomic.Int32
		task := sdk.NewTask(CommandTask, func(ctx context.Context, p parcel) (done, error) {
			starts.Add(1)
			return serve(ctx, p)
		}, retry(1))
		c.StartWorker(sdk.WorkerConfig{}, task)
		command, _ := json.Marshal(commandSpec{Args: []string{"touch", "{}"}, Lines: true})
		unreachable, err := task.Submit(t.Context(), c.Client(), parcel{Name: dir + "/unreachable"},
			sdk.Header(commandHeader, string(command)), sdk.Header(storeHeader, "s3://bucket"))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		// No worker has the store, so the job fails in the end.
		if _, err := unreachable.Await(ctx); err == nil || !strings.Contains(err.Error(), "cannot use the data store") {
			t.Errorf("got %v, want the store's error", err)
		}
		if starts.Load() < 2 {
			t.Errorf("the task has started %d times, want it released although it has one attempt", starts.Load())
		}
		if _, err := os.Stat(dir + "/unreachable"); err == nil {
			t.Error("the command has run although its result cannot be stored")
		}
		time.Sleep(time.Minute) // until the store's last probe has ended
	})
}
