package atomicfile

import (
	"errors"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// deadly simulates a crash before a directory is synced.
type deadly struct {
	vfs.FS
	syncs int
}

var errEnded = errors.New("the process has ended")

func (d *deadly) OpenDir(name string) (vfs.File, error) {
	if d.syncs--; d.syncs < 0 {
		return nil, errEnded
	}
	return d.FS.OpenDir(name)
}

// Every level must be durable, even if an earlier process crashed at any step of creating them.
func TestMakeDir_EveryLevelSurvivesAPowerFailure(t *testing.T) {
	const path = "/srv/fanfold/n1/raft/log"
	for syncs := range 7 {
		disk := vfs.NewCrashableMem()
		if err := MakeDir(&deadly{disk, syncs}, path); err != nil && !errors.Is(err, errEnded) {
			t.Fatal(err)
		}
		if err := MakeDir(disk, path); err != nil {
			t.Fatal(err)
		}
		if _, err := disk.CrashClone(vfs.CrashCloneCfg{}).Stat(path); err != nil {
			t.Errorf("a process that ended after %d syncs, and the power after the next one: %v", syncs, err)
		}
	}
}

// notReadable is a directory that may be entered and not listed.
type notReadable struct{ vfs.FS }

func (notReadable) OpenDir(string) (vfs.File, error) { return nil, os.ErrPermission }

func TestMakeDir_WhatIsThereMayLieWhereNobodyMayLook(t *testing.T) {
	disk := vfs.NewMem()
	if err := disk.MkdirAll("/srv/fanfold", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := MakeDir(notReadable{disk}, "/srv/fanfold"); err != nil {
		t.Error(err)
	}
	if err := MakeDir(notReadable{disk}, "/srv/fanfold/n1"); !errors.Is(err, os.ErrPermission) {
		t.Errorf("a new one: %v", err)
	}
}
