// Package spill implements the external sort and the record file format of package data. Keys and
// values are opaque bytes here, and keys are ordered by bytes.Compare.
//
// A [Buffer] collects records, assigns them to buckets with a [Partitioner], and sorts them. When
// its owner's [Grant] of memory is used up, it spills them to a temporary [File]. A [Writer] writes
// sorted records as checksummed blocks, a [Cursor] reads them back, and a [Merger] merges several
// cursors.
//
// The sort is stable: records with equal keys keep the order in which they were added, across
// spills and merges. Record files outlive the process that wrote them, so every release must be
// able to read the older formats. No type in this package is safe for concurrent use.
package spill
