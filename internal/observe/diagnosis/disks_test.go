package diagnosis

import (
	"testing"

	"github.com/ottla-io/ottla/internal/condition"
)

func TestADiskIsANoteFromTheAlertsThresholdOn(t *testing.T) {
	full := &condition.Report{Conditions: []condition.Condition{{Kind: condition.DiskFull}}}
	for _, c := range []struct {
		total, free int64
		report      *condition.Report
		want        Kind
	}{
		{1000, 100, nil, ""},
		{1000, 99, nil, diskAlmostFull},
		{-1, -1, nil, ""},
		{1000, 1, full, Kind(condition.DiskFull)},
	} {
		o := Observation{Nodes: []Node{{ID: 1, Report: c.report, Volumes: []condition.Volume{{Directory: "/data", TotalBytes: c.total, FreeBytes: c.free}}}}}
		findings, _ := o.Diagnose()
		var got Kind
		for _, f := range findings {
			got += f.Kind
		}
		if got != c.want {
			t.Errorf("%d of %d bytes free: findings %q, want %q", c.free, c.total, got, c.want)
		}
	}
}
