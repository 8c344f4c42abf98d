// Package demo implements `fanfold dev --demo`. It counts and indexes the words in a directory on a
// cluster of real processes, kills one process during the run, and then compares:
//
//   - the results with those of an independent sequential implementation in this process,
//   - the word count with that of tr, sort and uniq, if they are installed and the input is small,
//   - the state hashes of all nodes with each other, at one log index,
//   - and the cluster's state hash with that from replaying one node's log into an empty directory.
//
// Any difference is an error.
package demo
