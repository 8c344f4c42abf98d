//go:build !full

package testrun

const fullTier = false
