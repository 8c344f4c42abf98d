// Package exhaustiontest tests three real nodes that run out of disk space, file
// descriptors or memory at the same moment. It has only tests, which need Linux and root:
//
//	go test -tags full ./jepsen-lite/internal/exhaustiontest -v -fanfold $PWD/fanfold
package exhaustiontest
