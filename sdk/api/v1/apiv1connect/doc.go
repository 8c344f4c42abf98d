// Package apiv1connect contains the generated Connect client and handler of a Fanfold node's API.
// For a call that the SDK has no method for, sdk.Client.Call provides a [FanfoldClient].
package apiv1connect
