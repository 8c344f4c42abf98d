// Package panics checks on real nodes that a panic in the state machine costs only its job. It has
// code only with the build tag chaos.
package panics
