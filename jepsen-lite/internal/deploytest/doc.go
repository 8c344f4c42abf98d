// Package deploytest follows the manual's deployment recipes with the files of
// docs/deploy. Containers are processes with their own network namespace, root directory and user.
// It has only tests, which docs/deploy/check.sh runs.
package deploytest
