// Package panictest checks on real nodes that a panic in the state machine fails only its own job.
// It has code only with the build tag chaos.
package panictest
