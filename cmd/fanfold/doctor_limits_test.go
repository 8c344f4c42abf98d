package main

import (
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/clustercmd"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

func TestDoctor_WarnsBeforeASharedLimitIsReached(t *testing.T) {
	all := clustercmd.CheckSharedLimits(&apiv1.ClusterStatusResponse{SharedLimits: []*apiv1.SharedLimit{
		{Name: "queues", Used: 79, Limit: 100}, {Name: "task names", Used: 80, Limit: 100, Namespace: "eu"},
	}})
	if len(all) != 1 || all[0].Result != clustercmd.Warn || all[0].Says != "the cluster has 80, and the limit is 100; namespace eu has the most" {
		t.Errorf("%+v", all)
	}
}
