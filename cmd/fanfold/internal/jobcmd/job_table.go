package jobcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
)

var tableLayouts = map[string]data.Layout{"text": data.AsLines, "csv": data.AsCSV, "jsonl": data.AsJSONLines}

func jobTableCmd(a *cli.App) *cobra.Command {
	var format, step, types string
	var limit int64
	var escape bool
	cmd := onJob(a, "table ID", "Print the table that a map-reduce job has produced",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if o := output.Format(a.Format); o == output.Lines && !cmd.Flags().Changed("format") {
				format = "jsonl"
			} else if !o.IsTable() {
				return exit.Usagef("-o %s does not apply to a table's rows: use --format text, csv or jsonl", o)
			}
			layout := tableLayouts[format]
			switch {
			case layout == "":
				return exit.Usagef("invalid --format %q: use text, csv or jsonl", format)
			case escape && layout != data.AsCSV:
				return exit.Usagef("--escape-formulas requires --format csv")
			case escape:
				layout = data.AsSpreadsheetCSV
			}
			if !cmd.Flags().Changed("limit") {
				limit = -1
			} else if limit < 0 {
				return exit.Usagef("--limit must not be negative")
			}
			table, err := readTable(cmd.Context(), client, namespace, id, step)
			if err != nil {
				return err
			}
			if table.KeyType == "" && table.Rows == 0 && types == "" {
				return nil
			} else if table.KeyType == "" {
				var ok bool
				table.KeyType, table.ValueType, ok = strings.Cut(types, ",")
				if !ok {
					return exit.With(exit.Usage, "name them, as in --types string,int",
						errors.New("this table was written with release 0.2, which did not record its types"))
				}
			}
			err = table.Print(cmd.Context(), output.PlainOnTerminal(a.Out), layout, limit)
			if errors.Is(err, mapreduce.ErrNeedsQuoting) {
				return exit.With(exit.Usage, "add --format csv or --format jsonl", err)
			} else if err != nil && types != "" {
				return exit.With(exit.Failure, "check that --types names the program's key and value types", err)
			}
			return err
		})
	cmd.Example = cli.Examples(
		"fanfold job table 01M84AC5 --limit 10",
		"fanfold job table 01M84AC5 --format csv",
	)
	cmd.Annotations = cli.NoDashboardControl("it reads the data store, to which nodes have no access")
	cmd.Long = `Prints the rows of a map-reduce's table from the data store, which this machine must be able to
reach. The table is the job's result, or else that of its only map-reduce. Rows are in key order;
those of ` + "`fanfold mapreduce`" + ` are the reducers' lines.`
	cmd.Flags().StringVar(&format, "format", "text", "text (tab-separated), csv or jsonl")
	cmd.Flags().BoolVar(&escape, "escape-formulas", false, "for a spreadsheet: put an apostrophe before CSV cells that it would run as formulas")
	cmd.Flags().Int64Var(&limit, "limit", 0, "print only this many rows (default: all)")
	cmd.Flags().StringVar(&step, "step", "", "print the table that this step has returned")
	cmd.Flags().StringVar(&types, "types", "",
		"KEY,VALUE types of a table from release 0.2: string, int, uint, float32, float64; for values also bytes, []string, []int, none, json")
	return cmd
}

// asTable reports whether a result is a table.
func asTable(doc []byte) (table data.Stored, ok bool) {
	var members struct{ Rows, Bytes *int64 }
	ok = bytes.Contains(doc, []byte(`"parts"`)) && json.Unmarshal(doc, &members) == nil && members.Rows != nil &&
		members.Bytes != nil &&
		json.Unmarshal(doc, &table) == nil && table.Parts != nil
	return table, ok
}

func readTable(ctx context.Context, client *apiclient.Client, namespace, id, step string) (data.Stored, error) {
	var doc bytes.Buffer
	if step == "" {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
			&apiv1.GetJobRequest{Id: id, Namespace: namespace})
		if err != nil {
			return data.Stored{}, err
		}
		job := answer.GetJob()
		if job.GetState() == "SUCCESS" {
			if err := client.ReadValue(ctx, &doc,
				&apiv1.ReadValueRequest{
					Id: id, Namespace: namespace, What: &apiv1.ReadValueRequest_Result{Result: true},
				}); err != nil {
				return data.Stored{}, err
			}
			if table, ok := asTable(doc.Bytes()); ok {
				return table, nil
			}
			doc.Reset()
		}
		if step, err = tableStep(job); err != nil {
			return data.Stored{}, err
		}
	}
	if err := client.ReadValue(ctx, &doc,
		&apiv1.ReadValueRequest{Id: id, Namespace: namespace, What: &apiv1.ReadValueRequest_Step{Step: step}}); err != nil {
		return data.Stored{}, err
	}
	table, ok := asTable(doc.Bytes())
	if note := encodedNote(doc.Bytes()); !ok && note != "" {
		return table, fmt.Errorf("the result of step %s is %s", step, note)
	} else if !ok {
		return table, exit.Usagef("the result of step %s is not a table", step)
	}
	return table, nil
}

// tableStep finds the table of a job whose result is something else, such as files or a top ten.
func tableStep(job *apiv1.JobStatus) (string, error) {
	var steps []string
	found := mapreduce.Find(job)
	for _, m := range found {
		steps = append(steps, m.Finish.GetName())
	}
	switch {
	case len(found) == 1 && found[0].Finish.GetState() == "SUCCESS":
		return steps[0], nil
	case !finished(job.GetState()):
		return "", exit.With(exit.Conflict, "wait with "+jobCommand(job, "watch"), errNotFinished(job))
	case job.GetState() != "SUCCESS":
		return "", jobError(job)
	case len(found) > 1:
		return "", exit.Usagef("the job has %d tables: choose one with --step %s", len(found),
			strings.Join(steps, " or --step "))
	}
	return "", exit.With(exit.Usage, "see "+jobCommand(job, "result"),
		fmt.Errorf("job %s has no table", job.GetId()))
}
