package localcluster

import (
	"net"
	"strconv"
)

// At lays out n nodes below dir on the ports from first on, two for each.
func At(dir string, n, first int) *Cluster {
	var nodes []*Node
	at := func(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
	for i := range n {
		nodes = append(nodes, &Node{ID: "n" + strconv.Itoa(i+1), API: at(first + 2*i), Raft: at(first + 2*i + 1)})
	}
	return newCluster(dir, nodes)
}
