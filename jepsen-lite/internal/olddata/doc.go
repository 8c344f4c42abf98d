// Package olddata (test tooling) tests that the data directories and backups of every release
// still open, and that their unfinished jobs finish. It has only tests.
//
// Each testdata/RELEASE.tar.gz was written by that release's own node and Go SDK, through
// testdata/record.sh. The jobs and their expected outcomes are in testdata/app.
package olddata
