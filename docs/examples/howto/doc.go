// Package howto holds the Go code that the guides show. A test in docs checks that the pages match
// it, and the tests here run it.
package howto
