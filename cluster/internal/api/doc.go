// Package api serves a node's API: Connect, gRPC and JSON over HTTP, the streams
// of workers and clients, incoming webhooks, and health probes.
//
// New returns the handler and lists its routes. Host is all that it needs from the node. An RPC
// handler validates its request and then calls the engine for a change, a view of the state for a
// read, or the leader if this node is a follower. Decisions about jobs belong to the state machine.
// The server holds only caches, so it outlives terms and snapshot installations.
//
// Each RPC is in the file of its subject, below a call of declare that states its roles, whether it
// is audited, and the queues that it affects (policy.go). Package internal/convert validates and
// converts messages, internal/authz authenticates callers and checks their permissions, and
// internal/inbound serves webhooks and approval pages.
package api
