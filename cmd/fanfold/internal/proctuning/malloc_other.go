//go:build !linux || !cgo

package proctuning

const hasCHeap = false

func shrinkCHeap() {}
