// Package authz authenticates the callers of a node's API and checks their permissions.
//
// An Authenticator turns the token, sign-in session or forwarding header of a request into an
// Actor. Actor.Check then decides whether a call's Rule and Target are within the actor's role and
// scope. It runs twice: without a Target before the request is decoded, and with one in the
// handler.
//
// A follower that forwards a call sends the caller's Identity along, and the leader checks the call
// again. The leader trusts that header only from another node, or on a plaintext port that requires
// no token.
package authz
