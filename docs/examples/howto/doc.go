// Package howto (example) holds the Go code that the guides show. docs/checks verifies that the
// pages match it, and the tests here run it.
//
// Its tests also run the packages wordcount, invertedindex and sdk/otel on a cluster, because each
// test binary that links the server takes seconds to build.
package howto
