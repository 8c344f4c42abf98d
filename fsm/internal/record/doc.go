// Package record defines the building blocks of the stored state: identifiers
// (JobID, TaskRef, Fence), the states of jobs, tasks and batches, the kinds of timers, the
// keyspace (keys.go), and the encoding of records (Encoder, Decoder). Each record type lives in the
// package that owns it.
//
// Every key tag, state number and timer kind in this package is stored on disk, so none may be
// changed or reused. A disk error or a corrupt record is raised as a Fault, which stops the node.
//
// Times are milliseconds on one of two clocks. Elapsed time never goes back, and most timers and
// stored times use it. Wall time is what users see, and jumps when the clocks of a majority of the
// nodes are set.
package record
