package health

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/condition"
)

// describeVolumes asks a broker for the space of its log directories, if its report lacks that. The request names no partition, so its
// cost does not grow with their number. A stalled disk is a finding already, and might not respond.
func (s *way) describeVolumes(ctx context.Context, v *visit) {
	if !s.target.WithApplications || v.IsDenied || v.Report.Has(condition.DiskStalled) || (v.Report != nil && v.Report.Volumes != nil) {
		return
	}
	req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	resp, err := req.RequestWith(ctx, s.at(v))
	if err != nil {
		v.volumesErr = err
		return
	}
	for _, d := range resp.Dirs {
		if d.ErrorCode == 0 {
			v.Volumes = append(v.Volumes, condition.Volume{Directory: d.Dir, TotalBytes: d.TotalBytes, FreeBytes: d.UsableBytes})
		}
	}
}

func (s *way) noteVolumeGaps() {
	for _, v := range s.sortedVisits() {
		if v.Report == nil && v.volumesErr != nil && !errors.Is(v.volumesErr, kerr.UnsupportedVersion) {
			s.skip("the disk space of the broker at %s: %v", v.Address, v.volumesErr)
		}
	}
}
