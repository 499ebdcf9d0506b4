package topic

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/cli/command"
)

func TestParseAssignment(t *testing.T) {
	for _, tc := range []struct {
		list, wantErr string
		want          [][]int32
	}{
		{"", "", nil},
		{"1:2,2:3", "", [][]int32{{1, 2}, {2, 3}}},
		{"1 : 2", "", [][]int32{{1, 2}}},
		{"1:1", "--replica-assignment: partition 0 lists broker 1 twice", nil},
		{"1:2,3", "--replica-assignment: partition 1 has 1 replicas, but partition 0 has 2", nil},
		{"x", `--replica-assignment: "x" is not a broker id`, nil},
	} {
		got, err := parseAssignment(tc.list)
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != tc.wantErr || !cmp.Equal(got, tc.want) {
			t.Errorf("%q: %v %q, want %v %q", tc.list, got, text, tc.want, tc.wantErr)
		}
	}
}

func TestEachPartitionHasItsOwnMinimumISR(t *testing.T) {
	configs := topicConfigs{{Name: "min.insync.replicas", Value: new("2")}}
	for _, c := range []struct {
		p    partitionDescription
		want string
	}{
		{partitionDescription{leader: 1, replicas: []int32{1}, isr: []int32{1}}, "at"},
		{partitionDescription{leader: -1, replicas: []int32{1}}, "under"},
		{partitionDescription{leader: 1, replicas: []int32{1, 2, 3}, isr: []int32{1}}, "under"},
		{partitionDescription{leader: 1, replicas: []int32{1, 2, 3}, isr: []int32{1, 2}}, "at"},
		{partitionDescription{leader: 1, replicas: []int32{1, 2, 3}, isr: []int32{1, 2, 3}}, ""},
	} {
		for _, filter := range []string{"under", "at"} {
			tool := &topics{cmd: NewTopics(new(command.Streams))}
			if err := tool.cmd.Flags().Set(filter+"-min-isr-partitions", "true"); err != nil {
				t.Fatal(err)
			}
			if got := tool.inTrouble(&c.p, configs); got != (filter == c.want) {
				t.Errorf("replicas %v with ISR %v: %s the minimum is %t", c.p.replicas, c.p.isr, filter, got)
			}
		}
	}
}
