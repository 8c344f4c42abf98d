//go:build !linux || !cgo

package nodeproc

const hasCHeap = false

func shrinkCHeap() {}
