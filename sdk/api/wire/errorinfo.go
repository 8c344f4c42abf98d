package wire

import (
	"errors"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ErrorInfo returns the detail of a node's error response, or nil for any other error.
func ErrorInfo(err error) *apiv1.ErrorInfo {
	failed, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return nil
	}
	for _, detail := range failed.Details() {
		value, _ := detail.Value() // nil for a type that this program does not know
		if info, ok := value.(*apiv1.ErrorInfo); ok {
			return info
		}
	}
	return nil
}
