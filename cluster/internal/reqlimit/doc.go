// Package reqlimit limits what one request can cost a node before a handler has seen it.
//
// A limit on the size of a body is not enough. Two bytes can decode to a struct of several hundred
// (Proto and JSON), a compressed body can inflate a thousandfold (Gzip), and a body that never
// ends can hold its resources forever (WithDeadline and Slots).
package reqlimit
