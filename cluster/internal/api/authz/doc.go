// Package authz authenticates the callers of a node's API and checks their permissions.
//
// A call runs only if a node that holds the tokens has checked its caller, or the node that runs it
// knows that the cluster has none. A node whose state has no tokens may merely be behind, so it is
// in one of three conditions:
//
//   - It holds tokens. It checks each caller, and vouches for the calls that it forwards by adding the
//     node secret. The receiver looks the token up again, because the sender may have missed its
//     revocation.
//   - It knows of none. It admits everyone as unchecked, and forwards such calls with the caller's own
//     token, which a receiver that holds tokens checks like a client's.
//   - It has had tokens, or heard of them from another node, and no leader has said that they are
//     gone. It serves only public paths, its brief status and nodes with a certificate.
//
// An Authenticator turns the token, sign-in session or forwarding header of a request into an
// Actor. Actor.Check then decides whether a call's Rule and Target are within the actor's role and
// scope. It runs twice: without a Target before the request is decoded, and with one in the
// handler. A context without an Actor may do nothing.
package authz
