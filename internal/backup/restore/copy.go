package restore

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// copy waits until the mirror has every record, and promotes it.
func (r *run) copy() error {
	var total, most int64
	for _, t := range r.plan.Topics {
		total += t.Offsets
	}
	began := r.task.Env.Monotonic()
	progressed := began
	for pause := firstPause; ; pause = min(pause+firstPause, longestPause) {
		s, err := r.status()
		if r.server.reader.failure != nil {
			return r.server.reader.failure
		}
		if err == nil && s.isCopied {
			var isDone bool
			if isDone, s.waiting, err = r.promote(s); isDone {
				return nil
			}
		}
		if errors.Is(err, errFailedOver) {
			return err
		} else if err != nil {
			s.waiting = []string{err.Error()}
		}
		if now := r.task.Env.Monotonic(); s.offsets > most {
			most, progressed = s.offsets, now
			if remaining := float64(now-began) * float64(total-most) / float64(most); remaining < float64(pause) {
				pause = max(time.Duration(remaining), firstPause)
			}
		} else if now-progressed > r.Patience {
			return fmt.Errorf("no progress for %v; the restore waits for:\n  %s", r.Patience, strings.Join(s.waiting[:min(len(s.waiting), 20)], "\n  "))
		}
		r.OnProgress(most, total, s.waiting)
		r.task.Sleep(pause)
	}
}

type status struct {
	offsets            int64 // committed in the destination
	isCopied           bool
	hasOpenTransaction bool
	isPromoted         map[string]bool // by topic
	waiting            []string
}

func (r *run) status() (s status, _ error) {
	mirrors, err := askMirror[[]mirrorapi.Mirror](r.destination, protocol.MirrorDescribe, mirrorapi.Name{Mirror: r.mirror})
	if err != nil || len(mirrors) == 0 {
		return s, errors.Join(err, errors.New("the cluster does not describe the mirror"))
	}
	described := map[string]mirrorapi.Topic{}
	for _, t := range mirrors[0].Topics {
		described[t.Name] = t
	}
	s = status{isCopied: true, isPromoted: map[string]bool{}}
	for _, problem := range mirrors[0].Problems {
		s.waiting = append(s.waiting, fromMirror(problem))
	}
	for _, t := range r.plan.Topics {
		at := described[t.Name]
		if at.IsPromoted {
			if err := t.checkPromoted(at); err != nil {
				return s, err
			}
			s.offsets, s.isPromoted[t.Name] = s.offsets+t.Offsets, true
			continue
		}
		if len(at.Partitions) != len(t.partitions) {
			s.waiting, s.isCopied = append(s.waiting, "the creation of topic "+t.Name), false
			continue
		}
		for i, p := range at.Partitions {
			stored := t.partitions[i]
			s.offsets, s.hasOpenTransaction = s.offsets+max(p.HighWatermark-stored.Start, 0), s.hasOpenTransaction || len(p.Open) > 0
			if p.HighWatermark < stored.end() || p.Start < stored.Start {
				s.isCopied = false
				s.waiting = append(s.waiting, strings.TrimSuffix(fmt.Sprintf("%s, which is %s at offset %d of %d: %s", p.Name(), p.State, p.HighWatermark, stored.end(), p.Cause), ": "))
			}
		}
	}
	return s, nil
}

// checkPromoted fails if a writable topic's copied records end before the checkpoint's.
func (t *Topic) checkPromoted(at mirrorapi.Topic) error {
	for i, p := range at.Partitions[:min(len(at.Partitions), len(t.partitions))] {
		copied := p.End
		if p.Origin != nil && p.Origin.End >= 0 { // producers may have written since
			copied = p.Origin.End
		}
		if end := t.partitions[i].end(); copied >= 0 && copied < end {
			return fmt.Errorf("%w: %s lacks offsets %d to %d", errFailedOver, p.Name(), copied, end-1)
		}
	}
	return nil
}

// promote makes one attempt. A transaction can only be open if its marker was in a lost object; a failover
// then aborts it, after the attempt has copied the group offsets.
func (r *run) promote(s status) (isDone bool, waiting []string, _ error) {
	promotion := mirrorapi.Promotion{Mirror: r.mirror}
	if r.AcceptOffsets {
		promotion.Accept = []mirrorapi.Kind{mirrorapi.KindOffsets}
	}
	p, err := askMirror[mirrorapi.Progress](r.destination, protocol.MirrorPromote, promotion)
	if p.Unread != "" { // only the comparison shows what a failover has left behind
		return false, []string{fromMirror(p.Unread)}, nil
	}
	for _, f := range p.Findings { // a promotion only warns of what a failover has left behind
		if s.isPromoted[f.Topic] && (f.Kind == mirrorapi.KindRecords || f.Kind == mirrorapi.KindOffsets && !r.AcceptOffsets) {
			return false, nil, fmt.Errorf("%w: %s", errFailedOver, fromMirror(f.Text))
		}
	}
	r.passOn(p)
	if err == nil && !p.Done && s.hasOpenTransaction && r.AcceptDamage {
		r.OnNote("A transaction has lost its marker, and is aborted.")
		p, err = askMirror[mirrorapi.Progress](r.destination, protocol.MirrorPromote, mirrorapi.Promotion{Mirror: r.mirror, Force: true})
	}
	return err == nil && p.Done, waitingFor(p), err
}
