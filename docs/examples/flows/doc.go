// Package flows (example) holds the examples of the workflow guides: branching, races, sagas, child
// workflows, signals and versioning.
package flows
