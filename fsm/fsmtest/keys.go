package fsmtest

import "github.com/fanfold/fanfold/fsm/internal/record"

// The first bytes of the keys of jobs and graphs, for tests that damage a store.
var (
	TagJob   = byte(record.TagJob)
	TagGraph = record.KeyGraph(record.GraphHash{})[0]
)
