// Package webhook signs, verifies and sends webhooks. It implements Standard Webhooks in both
// directions, and the GitHub and Stripe schemes for inbound messages.
//
//   - Receiving: [Verify], [ParseSecret].
//   - Signing: [Sign], [NewSecret].
//   - Sending, with protection against SSRF: [NewSender], [Guard].
//   - Addressing a Fanfold webhook source: [Path].
//
// The package does not use the official Standard Webhooks library, which reads the wall clock and
// lacks the other two schemes. Its signatures are tested against the specification's example. See
// https://www.standardwebhooks.com, https://docs.github.com/webhooks and
// https://docs.stripe.com/webhooks/signatures.
package webhook
