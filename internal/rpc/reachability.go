package rpc

import (
	"cmp"
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
)

const (
	// unreachableAfter is how long connection attempts may fail before that is worth a warning. A
	// peer that restarts is normally back sooner.
	unreachableAfter = 30 * time.Second
	// SetUpPatience takes its place while a person may still be installing a new cluster's hosts.
	SetUpPatience = 10 * time.Minute
	// outageGap separates two outages of a client that sends rarely. It is longer than the default
	// limit of one connection attempt.
	outageGap = time.Minute
	// failuresPerWarning spaces the warnings about a rejected login by about ten seconds.
	failuresPerWarning = 40
)

// outage is a run of failed connection attempts. The client's lock guards it.
type outage struct {
	active      bool
	first, last time.Duration // monotonic times of the failures
	warned      bool
}

// logFailedAttempt warns at once about a rejected login, which the operator has to fix. It warns
// about any other failure once, when the peer has stayed unreachable. The lock is held.
func (c *Client) logFailedAttempt(err error) {
	if errors.Is(err, ErrAuthentication) || errors.Is(err, env.ErrHandshake) {
		c.noteSetback(condition.LoginFailed, err)
		c.rejections++
		if c.rejections%failuresPerWarning == 1 {
			c.e.Logger().Warn("Authentication with another node failed; check the credentials and certificates on both nodes",
				"peer", c.peerName(), "address", c.addr, "error", err)
		}
		return
	}
	if !c.negotiate { // a probe expects failures
		return
	}
	c.noteSetback(condition.ConnectFailed, err)
	o, now := &c.outage, c.e.Monotonic()
	if !o.active || !o.warned && now-o.last > outageGap {
		*o = outage{active: true, first: now}
	}
	o.last = now
	patience := unreachableAfter
	if c.dialer.IsSettingUp != nil && c.dialer.IsSettingUp() {
		patience = SetUpPatience
	}
	if !o.warned && now-o.first >= patience {
		o.warned = true
		c.e.Logger().Warn("Another node is unreachable; check that it is running, and its address",
			"peer", c.peerName(), "address", c.addr, "for", (now - o.first).Round(time.Second), "error", err)
	}
}

func (c *Client) noteSetback(reason condition.Reason, err error) {
	c.dialer.Conditions.Refuse(condition.Refusal{Case: condition.Case{Reason: reason, Address: c.addr}, Detail: err.Error()})
}

// endOutage runs when a connection is established. The lock is held.
func (c *Client) endOutage() {
	if c.outage.warned {
		c.e.Logger().Info("Another node is reachable again", "peer", c.peerName(), "address", c.addr)
	}
	c.outage = outage{}
	c.dialer.Conditions.Reached(c.addr)
}

func (c *Client) peerName() string { return cmp.Or(c.peer.Name, c.addr) }
