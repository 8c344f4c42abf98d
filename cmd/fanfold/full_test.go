//go:build full

package main

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestScripts_Full runs the scripts that the default run leaves out.
func TestScripts_Full(t *testing.T) {
	t.Parallel()
	testscript.Run(t, scriptParams("testdata/full"))
}

// TestForeignFiles_SurviveInTheSlowRows runs the rows that TestForeignFiles_Survive leaves out.
func TestForeignFiles_SurviveInTheSlowRows(t *testing.T) { plantForeignFiles(t, true) }
