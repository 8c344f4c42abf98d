//go:build !linux

package main

// Reexec does nothing on this system.
func startOver() {}

func largePages() {}
