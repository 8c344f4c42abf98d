// Package webhooks implements inbound and outbound webhooks.
//
// A source turns inbound messages into jobs or signals (ReceiveWebhook). It remembers each
// message's ID for a week, so a repeated message has no effect.
//
// An endpoint subscribes to events, such as the end of a job (JobEnded). Each event becomes a
// delivery record in the same log entry, and is sent at least once. This package only keeps the
// state: the nodes verify signatures and make the HTTP requests, and the leader records each
// attempt with ReportDelivery.
package webhooks

import "github.com/fanfold/fanfold/fsm/internal/kernel"

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of webhooks to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
