// Package recipes (example) holds the examples of the guides on recipes, requests and order per
// key.
package recipes
