//go:build unix

package integration

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// addRecords adds n records of a job that were written 31 days ago, and then applies set to them.
func (b *bank) addRecords(job, step string, n int, set string) {
	cluster := must(b.client.KnownJobs(b.t.Context())).ClusterId
	prefix := job + "/" + step + "/"
	b.exec(fmt.Sprintf(`INSERT INTO BOX_commits (key, cluster, namespace, created_at, updated_at)
		SELECT '%s' || n, '%s', 'BOX', now() - interval '31 days', now() - interval '31 days'
		FROM generate_series(1, %d) n;
		UPDATE BOX_commits SET %s WHERE starts_with(key, '%[1]s')`, prefix, cluster, n, set))
}

func TestChore_DeletesOnlyOldRecordsOfJobsThatAreGone(t *testing.T) {
	for _, driver := range []string{"pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			b := newBank(t, driver, "read committed")
			b.addRecords(submit(b, task, "").ID(), "kept", 1100, "voided = 0") // more than a page
			b.addRecords(sdk.NewJobID(), "gone", 1100, "voided = 0")
			b.addRecords(sdk.NewJobID(), "kept", 1, "created_at = now() - interval '29 days'")
			b.addRecords(sdk.NewJobID(), "kept", 1, "updated_at = now() - interval '29 days'")
			b.addRecords(sdk.NewJobID(), "kept", 1, "cluster = 'other'")
			b.addRecords(sdk.NewJobID(), "kept", 1, "namespace = 'other'")
			check(b.box.Chore(b.sqlDB).Do(t.Context(), b.client))
			wantEqual(t, "records to keep", b.records("key LIKE '%/kept/%'"), 1104)
			wantEqual(t, "records to delete", b.records("key LIKE '%/gone/%'"), 0)
		})
	}
}

func TestChore_RunsOnceOnAWorker(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	b.addRecords(sdk.NewJobID(), "gone", 1, "voided = 0")
	chore := b.box.Chore(b.db)
	wantEqual(t, "the second chore of a database", b.box.Chore(b.db), chore)
	b.work(sdk.NewTask("post", b.post).WithChore(chore))
	eventually(t, "the record is deleted", func() bool { return b.records("true") == 0 })
}

func TestChore_DeletesNothingWithoutItsClustersAnswer(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	b.addRecords(sdk.NewJobID(), "gone", 1, "voided = 0")
	for want, change := range map[string]func(*sdk.KnownJobs) error{
		"forbidden": func(*sdk.KnownJobs) error {
			return connect.NewError(connect.CodePermissionDenied, errors.New("forbidden"))
		},
		"cluster restored has answered": func(known *sdk.KnownJobs) error {
			known.ClusterId = "restored"
			return nil
		},
	} {
		onLookup := connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
			return func(ctx context.Context, q connect.AnyRequest) (connect.AnyResponse, error) {
				res, err := next(ctx, q)
				lookup, _ := q.Any().(*apiv1.KnownJobsRequest)
				if err != nil || len(lookup.GetIds()) == 0 {
					return res, err
				}
				return res, change(res.Any().(*sdk.KnownJobs))
			}
		})
		client := newClient(t, sdk.ClientConfig{
			Addresses: []string{nodeAddress}, Namespace: b.table, Interceptors: []connect.Interceptor{onLookup},
		})
		wantError(t, b.box.Chore(b.db).Do(t.Context(), client), nil, want)
		wantEqual(t, "records", b.records("true"), 1)
	}
}
