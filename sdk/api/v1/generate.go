// Package apiv1 contains the generated protobuf messages of a Fanfold node's API. The reference is
// fanfold.proto in this directory.
package apiv1

//go:generate sh -c "cd ../../.. && buf generate"
