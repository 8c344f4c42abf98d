package statusview

import (
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// This file judges the health of a cluster from a node's status. `fanfold
// doctor` prints every result, and the dashboard's overview and `fanfold top` show those that are
// not OK.

// Check is the result of one check.
type Check struct {
	About  string // its subject
	Result string // Pass, Warn or Fail
	Title  string // names the problem; "" with Pass
	Says   string // the evidence, in words that follow About
	Next   string // what to do
}

// The results of a check.
const (
	Pass = "ok"
	Warn = "warn"
	Fail = "bad"
)

// NodeChecks checks the node that has given its status, which may be nil.
func NodeChecks(s *apiv1.ClusterStatusResponse) []Check {
	return slices.Concat(secondCluster(s), stateHashes(s), nodeDisk(s), nodeSync(s), streams(s))
}

// ClusterChecks checks the cluster as one node sees it. It skips the members in foreign, which
// belong to another cluster.
func ClusterChecks(s *apiv1.ClusterStatusResponse, foreign []string) []Check {
	return slices.Concat(restorePause(s), intake(s), members(s, foreign), protection(s), incidents(s),
		sharedLimits(s), expiry(s))
}

// ClusterProblemCode is the code of the problems that checks find.
const ClusterProblemCode = "CLUSTER"

// WithProblems adds what the checks of a node and its cluster find to the problems of a namespace,
// and keeps the severe ones first.
func WithProblems(s *apiv1.ClusterStatusResponse, ofNamespace []*apiv1.Problem) []*apiv1.Problem {
	var severe, mild []*apiv1.Problem
	for _, c := range slices.Concat(unfinishedUpgrade(s), ClusterChecks(s, nil), NodeChecks(s)) {
		if c.Result == Pass {
			continue
		}
		p := &apiv1.Problem{
			Code: ClusterProblemCode, Severe: c.Result == Fail, Title: c.Title,
			Evidence: sentence(c.About + ": " + c.Says), Advice: sentence(c.Next), Command: "fanfold doctor",
		}
		if p.Severe {
			severe = append(severe, p)
		} else {
			mild = append(mild, p)
		}
	}
	n := slices.IndexFunc(ofNamespace, func(p *apiv1.Problem) bool { return !p.GetSevere() })
	if n < 0 {
		n = len(ofNamespace)
	}
	return slices.Concat(severe, ofNamespace[:n], mild, ofNamespace[n:])
}

// sentence turns a phrase of this package, which starts with an ASCII letter, into a sentence.
func sentence(phrase string) string {
	if strings.HasPrefix(phrase, "fanfold ") || strings.HasPrefix(phrase, "fsync ") || phrase == "" {
		return phrase + "."
	}
	return strings.ToUpper(phrase[:1]) + phrase[1:] + "."
}
