package main

import (
	"fmt"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// A node keeps its state within stateFactor times the stored jobs, plus stateAllowance.
const stateFactor, stateAllowance = 3, 512 << 20

// examineNodeDisk compares a node's disk use with the jobs that it keeps. It reports nothing for a
// node that did not respond, or whose binary does not report its disk.
func examineNodeDisk(s *apiv1.ClusterStatusResponse) []finding {
	d := s.GetDisk()
	if d == nil {
		return nil
	}
	size := func(n uint64) string { return output.Bytes(int64(n)) }
	f := finding{About: "disk of " + s.GetNodeId(), Result: fine, Says: "free space is unknown"}
	if d.GetReservedBytes() > 0 {
		f.Says = size(d.GetFreeBytes()) + " free"
	}
	if d.GetStateBytes() > 0 {
		f.Says += fmt.Sprintf("; the state takes %s for %s of jobs", size(d.GetStateBytes()), size(d.GetKeptBytes()))
	}
	switch {
	case s.GetDiskFull():
		f.Result, f.Next = doubtful, "new jobs need "+size(d.GetReservedBytes())+" free: enlarge the disk, or purge jobs"
	case d.GetStateBytes() > stateFactor*d.GetKeptBytes()+stateAllowance:
		f.Result, f.Next = doubtful, "normal for two minutes after a purge; otherwise see docs/operations.md#disk-space"
	}
	return []finding{f}
}

// examineIntake reports a cluster that rejects new jobs for lack of disk space.
func examineIntake(s *apiv1.ClusterStatusResponse) []finding {
	if why := s.GetDisk().GetRejecting(); why != "" {
		return []finding{{"submissions", bad, why, "enlarge the disks, or purge jobs: submissions then resume automatically"}}
	}
	return nil
}
