package rebalance

import (
	"context"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// throttleCheck is the time between looks at the throttles. The moves run at full speed for up to
// that long after somebody else has deleted them.
const throttleCheck = 100 * time.Millisecond

// sleepThrottled waits, and meanwhile keeps the running moves throttled.
func (r *run) sleepThrottled(ctx context.Context, w *watch, running []flight, pause time.Duration) error {
	if r.throttle == noThrottle {
		return admin.Sleep(ctx, pause)
	}
	for end := time.Now().Add(pause); time.Now().Before(end); {
		setRates, err := r.setRates(ctx)
		if err != nil {
			return err
		}
		setLists, err := r.completeLists(ctx, running)
		if err != nil {
			return err
		}
		wasMissing := setRates || setLists
		if wasMissing && w.sawThrottles { // otherwise a broker may only be late to show them
			r.warn("The throttle was missing, and is set again. An operator such as Strimzi deletes the settings that it has not declared; " +
				"pause it to avoid a burst each time.")
		}
		w.sawThrottles = !wasMissing
		if err := admin.Sleep(ctx, min(throttleCheck, time.Until(end))); err != nil {
			return err
		}
	}
	return nil
}

// completeLists adds the entries that the topics' lists lack for the running moves.
func (r *run) completeLists(ctx context.Context, running []flight) (changed bool, _ error) {
	missing, err := r.missingEntries(ctx, running)
	if err != nil || len(missing) == 0 {
		return false, err
	}
	for _, m := range missing {
		i := slices.IndexFunc(r.journal.Entries, func(e addedEntries) bool { return e.Topic == m.Topic && e.Key == m.Key })
		if i < 0 {
			r.journal.Entries = append(r.journal.Entries, m)
			continue
		}
		all := slices.Concat(r.journal.Entries[i].Entries, m.Entries)
		slices.Sort(all)
		r.journal.Entries[i].Entries = slices.Compact(all)
	}
	if err := r.save(ctx); err != nil { // fails if the entries are gone because the run was cancelled
		return false, err
	}
	return true, r.appendEntries(ctx, missing)
}
