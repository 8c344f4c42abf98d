package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"strings"

	"github.com/fanfold/fanfold/sdk"
)

// check requires each balance to be the sum of the entries of the transfers that have succeeded. It
// does not read the records of package outbox.
func (l *Ledger) check(ctx context.Context, client *sdk.Client) error {
	want := map[string]int{}
	jobs := map[sdk.State]int{}
	for _, workflow := range []string{"transfer", "transfer-in-steps"} {
		for job, err := range client.List(ctx, sdk.JobFilter{Workflow: workflow}) {
			if err != nil {
				return err
			}
			state := sdk.State(job.GetState())
			jobs[state]++
			if state != sdk.Success {
				continue
			}
			t, err := readTransfer(ctx, client, job.GetId())
			if err != nil {
				return err
			}
			for _, e := range t.entries() {
				want[e.Account] += e.Cents
			}
		}
	}
	log.Printf("%d transfers succeeded, and %d were canceled", jobs[sdk.Success], jobs[sdk.Canceled])
	if jobs[sdk.Success] == 0 {
		return errors.New("no transfer succeeded")
	}
	wrong, err := l.wrongBalances(ctx, want)
	if err != nil || len(wrong) == 0 {
		return err
	}
	return fmt.Errorf("%d balances are wrong; %s", len(wrong), strings.Join(wrong[:min(len(wrong), 5)], "; "))
}

func readTransfer(ctx context.Context, client *sdk.Client, job string) (t Transfer, err error) {
	var input bytes.Buffer
	if err := client.ReadInput(ctx, job, &input); err != nil {
		return t, err
	}
	err = json.Unmarshal(input.Bytes(), &t)
	return t, err
}

// wrongBalances describes the accounts that differ from want, those of orders first.
func (l *Ledger) wrongBalances(ctx context.Context, want map[string]int) (wrong []string, err error) {
	rows, err := l.db.QueryContext(ctx, `SELECT id, balance FROM accounts ORDER BY id DESC`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var account string
		var balance int
		if err := rows.Scan(&account, &balance); err != nil {
			return nil, err
		}
		if balance != want[account] {
			wrong = append(wrong, fmt.Sprintf("%s has %d, want %d", account, balance, want[account]))
		}
	}
	return wrong, rows.Err()
}
