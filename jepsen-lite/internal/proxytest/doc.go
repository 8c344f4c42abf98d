// Package proxytest tests Fanfold behind real proxies, in network namespaces in which
// clients cannot reach the nodes. It has only tests. They skip without root, nginx and haproxy.
package proxytest
