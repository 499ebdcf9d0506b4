package raft

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/record"
)

// A record that this release does not know stops the node before its controller can act on
// incomplete state.
func TestUnknownRecordInTheLog(t *testing.T) {
	for name, c := range map[string]struct {
		value []byte // frame version, key, version
		want  string
	}{
		"unknown type":    {[]byte{1, 99, 0}, "unknown key 99"},
		"unknown version": {[]byte{1, 2, 77}, "TOPIC_RECORD: unsupported version 77"},
		"unknown frame":   {[]byte{8, 2, 0}, "frame version 8"},
	} {
		t.Run(name, func(t *testing.T) {
			w, n, cfg := standalone(t)
			m := &memorySegments{}
			q := mustOpen(t, n, cfg, m)
			q.Start()
			w.RunFor(10 * time.Millisecond)
			n = n.Restart()
			b := record.NewBuilder(m.EndOffset(), record.None)
			b.SetLeaderEpoch(1)
			b.Append(0, nil, c.value)
			batch, err := b.Build()
			if err == nil {
				err = m.AppendAsLeader(batch, 1)
			}
			if err != nil {
				t.Fatal(err)
			}

			var fault error
			cfg.OnFault = func(err error) { fault = err }
			q = mustOpen(t, n, cfg, m)
			l := &recorder{node: 1}
			q.Register(l)
			q.Start()
			w.RunFor(10 * time.Second)
			if fault == nil || !strings.Contains(fault.Error(), c.want) || !strings.Contains(fault.Error(), "offset 3") {
				t.Errorf("the fault is %v, want one that says %q and the offset", fault, c.want)
			}
			if diff := cmp.Diff("leader=-1 epoch=1\nleader=-1 epoch=2\nbootstrap records=6", l.take()); diff != "" {
				t.Errorf("told (-want +got):\n%s", diff)
			}
		})
	}
}
