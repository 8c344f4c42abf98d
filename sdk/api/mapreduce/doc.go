// Package mapreduce (SDK plumbing) has what sdk/data, the command line and the dashboard must agree
// on about map-reduce jobs: their statistics and notices, the markers in their errors, and the
// names of their files in a data store. Applications use sdk/data instead.
package mapreduce
