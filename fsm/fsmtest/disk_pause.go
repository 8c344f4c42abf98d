package fsmtest

import "github.com/fanfold/fanfold/fsm/fsmpb"

// DiskPause returns the command that starts or ends the disk pause.
func DiskPause(paused bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetDiskPause{SetDiskPause: &fsmpb.SetDiskPause{Paused: paused}}}
}
