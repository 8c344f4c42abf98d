// Package authz decides whether a caller may make a call.
package authz
