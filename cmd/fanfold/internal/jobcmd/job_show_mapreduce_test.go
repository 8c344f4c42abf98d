package jobcmd

import (
	"testing"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

func TestSkewText_NamesTheKeyOfTheLargestPartition(t *testing.T) {
	report := mapreduce.Report{Skew: 1.8, Partitions: []mapreduce.Partition{
		{Records: 1, Input: "key a (1 record)"},
		{Records: 9, Input: "key b (8 records)"},
	}}
	const want = "1.80 (the largest of 2 partitions over their mean), with key b (8 records)"
	if got := skewText(report); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
