package mapreduce

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Notices are limited because the result of every task carries them through the cluster's log.
const (
	maxNotices     = 32
	maxRecordTypes = 256
)

const (
	tooManyNotices   = "there are more notices than a job keeps"
	cellsReadAsZero  = "cells such as n/a read as zero"
	recordsUnmatched = "documents that match no field"
	inputsDiffering  = "inputs that differ from the submitter's"
)

// Notices returns what the job has ignored or warns of: the counters of such input that are not 0,
// and then the ValueNotices.
func (c Counters) Notices() []Counter { return append(c.inputNotices(), c.ValueNotices()...) }

func (c Counters) inputNotices() []Counter {
	return slices.DeleteFunc([]Counter{
		{Name: "system files ignored", Value: c.FilesIgnored},
		{Name: "blank or title lines ignored", Value: c.LinesIgnored},
		{Name: cellsReadAsZero, Value: c.CellsReadAsZero},
		{Name: recordsUnmatched, Value: c.RecordsUnmatched},
		{Name: inputsDiffering, Value: c.InputsDiffering},
	}, func(counter Counter) bool { return counter.Value == 0 })
}

// ValueNotices returns the notices that List leaves out. Each Name is a sentence with names from the
// job's code and data: escape it for display. Value is 0 for a notice that counts nothing.
func (c Counters) ValueNotices() (list []Counter) {
	for _, text := range slices.Sorted(maps.Keys(c.Noticed)) {
		list = append(list, Counter{Name: text, Value: c.Noticed[text]})
	}
	return list
}

func (c *Counters) addNotices(other Counters) {
	for _, text := range slices.Sorted(maps.Keys(other.Noticed)) {
		c.addNotice(text, other.Noticed[text])
	}
	for record, fields := range other.Unfilled {
		if known, ok := c.Unfilled[record]; ok {
			filled := func(field string) bool { return !slices.Contains(known, field) }
			fields = slices.DeleteFunc(slices.Clone(fields), filled)
		} else if len(c.Unfilled) >= maxRecordTypes {
			c.addNotice(tooManyNotices, 0)
			continue
		}
		if c.Unfilled == nil {
			c.Unfilled = map[string][]string{}
		}
		c.Unfilled[record] = fields
	}
}

func (c *Counters) addNotice(text string, n int64) {
	if c.Noticed == nil {
		c.Noticed = map[string]int64{}
	}
	if _, known := c.Noticed[text]; known || len(c.Noticed) < maxNotices {
		c.Noticed[text] += n
	} else {
		c.Noticed[tooManyNotices] = 0
	}
}

// ExportNotices returns the notices of the tasks that have written a job's output files. It fails
// only if results does.
func ExportNotices(job *apiv1.JobStatus, results Results) (total Counters, _ error) {
	for _, step := range job.GetSteps() {
		if step.GetSucceeded() == 0 || step.GetTotal() > maxResults || !isExport(job, step) {
			continue
		}
		doc, err := results(step)
		if err != nil {
			return total, err
		}
		// A task returns one file or a list of them. Neither fits if a codec has encoded it.
		type file struct{ Noticed map[string]int64 }
		var files []file
		var lists [][]file
		if json.Unmarshal(doc, &files) != nil && json.Unmarshal(doc, &lists) == nil {
			files = slices.Concat(lists...)
		}
		for _, f := range files {
			total.addNotices(Counters{Noticed: f.Noticed})
		}
	}
	return total, nil
}

// isExport reports whether a step publishes an export, or runs one of the three tasks of release 0.9.
func isExport(job *apiv1.JobStatus, step *apiv1.StepStatus) bool {
	if strings.HasSuffix(step.GetTask(), PublishSuffix) {
		return true
	}
	name := step.GetTask()[:strings.LastIndexByte(step.GetTask(), '.')+1]
	tasks := []string{name + "begin", name + "write", name + "end"}
	if name == "" || !slices.Contains(tasks, step.GetTask()) {
		return false
	}
	isMissing := func(task string) bool {
		return !slices.ContainsFunc(job.GetSteps(), func(s *apiv1.StepStatus) bool { return s.GetTask() == task })
	}
	isWhole := !slices.ContainsFunc(tasks, isMissing)
	// A fork lacks the tasks of the steps whose results it reuses.
	isForked := job.GetForkOf() != "" && !isMissing(name+"end")
	return isWhole || isForked
}
