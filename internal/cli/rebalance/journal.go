package rebalance

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
)

const (
	journalName = balance.JournalName
	// ownerKey is written only by a run that takes the journal over, so no write of the previous
	// owner can take it back.
	ownerKey, stateKey = "match", balance.JournalStateKey
	ownerPrefix        = "client_id=ottla-rebalance-"
	nobody             = "none"
	// maxState leaves room below the 32,767 bytes of a config value for the rates that a run adds.
	maxState = 24_000
)

var errTakenOver = errors.New("another `ottla rebalance` has taken this run over, or has cancelled it")

// journal is what a later process needs to resume or cancel a run. It is written before the changes
// that it describes.
type journal struct {
	// Request is nil once the run has ended and only Settings of brokers that are down remain.
	Request *request `json:"request,omitempty"`
	// Flags are the run's other flags, each after a space, for the command that resumes it.
	Flags string `json:"flags,omitempty"`
	// Absent are the brokers that were down or lagging when the run began. It does not wait for them.
	Absent   []int32        `json:"absent,omitempty"`
	Batch    []flight       `json:"batch,omitempty"`
	Entries  []addedEntries `json:"entries,omitempty"`
	Settings []savedSetting `json:"settings,omitempty"`
	// Later is for the web console. A run that resumes plans anew.
	Later *balance.Remainder `json:"later,omitempty"`
}

// storedJournal is a journal as it was found in the cluster.
type storedJournal struct {
	journal
	exists bool
}

func (j *journal) unfinished() bool { return j.Request != nil }

// resumeCommand returns the command that resumes an unfinished run as it was started.
func (j *journal) resumeCommand() string {
	command := "ottla rebalance" + j.Request.String() + " --execute"
	for flag := range strings.FieldsSeq(j.Flags) {
		command += " " + printable(flag)
	}
	return command
}

func (j *journal) encode() string { return balance.EncodeJournal(j) }

func decodeJournal(state string) (journal, error) {
	j, err := balance.DecodeJournal[journal](state)
	if err != nil {
		return journal{}, fmt.Errorf("read the journal of an earlier rebalance: %w; use the version of ottla that wrote it, "+
			"or remove it with `ottla client-metrics --delete --name %s` and check the throttles", err, journalName)
	}
	return j, nil
}

// fetchJournal returns the journal's owner and state as one broker has them.
func (c *connection) fetchJournal(ctx context.Context, address string) (owner, state string, err error) {
	req := describeRequest(kmsg.ConfigResourceTypeClientMetrics, []string{journalName}, ownerKey, stateKey)
	response, err := c.send(ctx, address, req)
	if err != nil {
		return "", "", err
	}
	for _, resource := range response.(*kmsg.DescribeConfigsResponse).Resources {
		if err := errorOf(resource.ErrorCode, resource.ErrorMessage); err != nil {
			return "", "", fmt.Errorf("read the client metrics subscription %s, which holds the run's journal "+
				"and needs Kafka 3.7 or later: %w", journalName, err)
		}
		values := settingsOf(resource)
		owner, state = strings.TrimPrefix(values[ownerKey].value, ownerPrefix), values[stateKey].value
	}
	return owner, state, nil
}

func (c *connection) readJournal(ctx context.Context) (found storedJournal, err error) {
	var owner, state string
	err = c.retry(ctx, func() error {
		return c.anyBroker(ctx, func(address string) (err error) {
			owner, state, err = c.fetchJournal(ctx, address)
			return err
		})
	})
	if err == nil {
		found.exists = owner != "" || state != ""
		found.journal, err = decodeJournal(state)
	}
	return found, err
}

// awaitJournal waits until a broker shows this run's last write. All changes of metadata are in one
// log, so the broker then also shows everything that happened before that write.
func (c *connection) awaitJournal(ctx context.Context, address string) error {
	c.mu.Lock()
	seen := c.seen[address]
	c.mu.Unlock()
	if seen >= c.revision {
		return nil
	}
	return c.pollJournal(ctx, address, func(owner, state string) (bool, error) {
		if owner != c.owner && seen > 0 { // this broker has shown the claim before
			return false, errTakenOver
		}
		if owner != c.owner || !strings.HasPrefix(state, c.stamp(c.revision)) {
			return false, nil
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.seen[address] = c.revision
		return true, nil
	})
}

func (c *connection) stamp(revision int64) string {
	return "v1." + c.owner + "." + strconv.FormatInt(revision, 10) + "."
}

func (c *connection) pollJournal(ctx context.Context, address string, done func(owner, state string) (bool, error)) error {
	deadline := time.Now().Add(c.seed.Stretch(c.seed.ShortWait())) // then another broker is asked
	for pause := 2 * time.Millisecond; ; pause = min(2*pause, 200*time.Millisecond) {
		owner, state, err := c.fetchJournal(ctx, address)
		if err != nil {
			return err
		}
		if ok, err := done(owner, state); ok || err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return transient{fmt.Errorf("the broker at %s does not show the run's latest change of the metadata", address)}
		}
		if err := admin.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// checkOwner fails if another run has taken the journal over.
func (c *connection) checkOwner(ctx context.Context) error {
	return c.anyBroker(ctx, func(address string) error {
		c.mu.Lock()
		showedClaim := c.seen[address] > 0
		c.mu.Unlock()
		return c.pollJournal(ctx, address, func(owner, _ string) (bool, error) {
			if owner != c.owner && showedClaim {
				return false, errTakenOver
			}
			return owner == c.owner, nil
		})
	})
}

func (c *connection) alterJournal(ctx context.Context, changes ...change) error {
	req := alterRequest(kmsg.ConfigResourceTypeClientMetrics, map[string][]change{journalName: changes})
	return c.anyBroker(ctx, func(address string) error {
		response, err := c.send(ctx, address, req)
		if err != nil {
			return err
		}
		return alterError(response.(*kmsg.IncrementalAlterConfigsResponse))
	})
}

// claim makes this run the journal's owner, and loads what the previous owner wrote last.
func (r *run) claim(ctx context.Context, found storedJournal) error {
	r.owner = rand.Text()[:12]
	var state string
	read := func() error {
		return r.anyBroker(ctx, func(address string) error {
			return r.pollJournal(ctx, address, func(owner, stored string) (bool, error) {
				state = stored
				return owner == r.owner, nil
			})
		})
	}
	err := r.retry(ctx, func() error { return r.alterJournal(ctx, set(ownerKey, ownerPrefix+r.owner)) })
	if err == nil && found.unfinished() {
		err = admin.Sleep(ctx, r.takeoverPause()) // a live owner may be about to start what it has just written
	}
	if err == nil {
		err = r.retry(ctx, read)
	}
	if err == nil {
		r.journal, err = decodeJournal(state)
	}
	return err
}

func (r *run) takeoverPause() time.Duration { return min(time.Second, r.stallTimeout/8) }

// save writes the journal. What the run reads afterwards is at least as new as this write.
func (r *run) save(ctx context.Context) error {
	state := r.journal.encode()
	return r.retry(ctx, func() error {
		if err := r.checkOwner(ctx); err != nil {
			return err
		}
		if err := r.alterJournal(ctx, set(stateKey, r.stamp(r.revision+1)+state)); err != nil {
			return err
		}
		r.revision++
		return r.anyBroker(ctx, func(address string) error { return r.awaitJournal(ctx, address) })
	})
}

// release ends the run's hold on the journal, and deletes it unless settings remain to be restored.
// It gives the brokers time to see that, so that the next command finds the cluster as this one left it.
func (r *run) release(ctx context.Context) error {
	changes := []change{remove(ownerKey), remove(stateKey)}
	if r.journal.Request = nil; len(r.journal.Settings) > 0 {
		changes = []change{set(ownerKey, ownerPrefix+nobody), set(stateKey, r.stamp(r.revision+1)+r.journal.encode())}
	}
	if err := r.retry(ctx, func() error { return r.checkOwner(ctx) }); err != nil {
		return err
	}
	r.revision = 0 // no broker need show it any more
	if err := r.retry(ctx, func() error { return r.alterJournal(ctx, changes...) }); err != nil {
		return err
	}
	_ = eachBroker(r.liveBrokers(), func(_ int, id int32) error {
		return r.pollJournal(ctx, admin.AddressOf(*r.node(id)), func(owner, _ string) (bool, error) {
			return owner != r.owner, nil
		})
	})
	return nil
}
