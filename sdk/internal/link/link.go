// Package link declares what package sdk offers to the SDK's other packages, and not to
// applications.
//
//	Interface    Implementation         Callers
//	[Clients]    sdk/internal_link.go   outbox, embedded, sdktest, snapshot
//	[Workers]    sdk/internal_link.go   data, embedded, sdktest
//	[Functions]  sdk/function_link.go   durable, sdktest
//	[Data]       sdk/data/input_submitter.go  sdk
//
// Package sdk imports this package, so its types appear here as type parameters with the same
// names. Client stands for *sdk.Client, and Worker for *sdk.Worker. Callers get the
// implementations, with the real types, from package linked.
package link

// SDK holds the implementations in package sdk.
type SDK[Client, Worker, Registrable, Callee, SubmitOption, AnyOption any] struct {
	Clients   Clients[Client, Registrable, SubmitOption]
	Workers   Workers[Client, Worker, Registrable]
	Functions Functions[Registrable, Callee, SubmitOption, AnyOption]
	SetData   func(Data[Client])
}

// Registered is the [SDK] that package sdk sets when it is initialized. Only package linked reads
// it.
var Registered any
