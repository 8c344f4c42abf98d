package main

import (
	"errors"
	"testing"

	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestPreorder_ShipsAfterErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	got := sdktest.Run(t, preorder, 7, sdktest.Register(charge, ship),
		sdktest.FailFirst(ship, 2, errors.New("no truck")))
	if got != "order 7 is shipped" {
		t.Errorf("got %q", got)
	}
}
