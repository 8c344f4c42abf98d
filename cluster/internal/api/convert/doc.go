// Package convert validates API messages and converts between them and the state machine's types.
//
// The Parse and Check functions take input from clients. They report what is wrong with it as a
// *fsm.Refusal whose message is meant for the client. Functions that are named after an API
// message, such as JobStatus and Queue, build that message from a view of the state.
//
// The package keeps no state and checks no permissions. Only StoreValue proposes commands.
package convert
