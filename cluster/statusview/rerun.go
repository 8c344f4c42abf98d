package statusview

import (
	"fmt"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// RerunRow is one line of the dry run of a retry or a fork.
type RerunRow struct {
	Step   string // the steps of a child job follow their parent's, as "parent > child"
	Action string
	Reason string
}

// RerunRows flattens a dry run into a table.
func RerunRows(steps []*apiv1.RerunStep) []RerunRow { return appendRerunRows(nil, "", steps) }

func appendRerunRows(rows []RerunRow, prefix string, steps []*apiv1.RerunStep) []RerunRow {
	for _, s := range steps {
		row := RerunRow{prefix + s.GetName(), s.GetAction(), s.GetReason()}
		if s.GetItems() > 0 {
			row.Reason += fmt.Sprintf("; keeps %d of %d items", s.GetItemsKept(), s.GetItems())
		}
		if s.GetChildJob() != "" {
			row.Reason += "; child job " + s.GetChildJob()
		}
		rows = appendRerunRows(append(rows, row), row.Step+" > ", s.GetSteps())
	}
	return rows
}
