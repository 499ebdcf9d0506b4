package usage

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/traffic"
)

type userJSON struct {
	User string `json:"user"`
	// Connections is nil if they are unknown.
	Connections        []loginJSON `json:"connections"`
	OmittedConnections int         `json:"omittedConnections"`
	usesJSON
}

type loginJSON struct {
	Broker         int32     `json:"broker"`
	Listener       string    `json:"listener"`
	Client         string    `json:"client"`
	Address        string    `json:"address"`
	Software       *string   `json:"software"`
	Mechanism      *string   `json:"mechanism"`
	LoginTime      time.Time `json:"loginTime"`
	HasOldPassword *bool     `json:"hasOldPassword"`
}

func (r *run) explainUser(ctx context.Context, principal string) error {
	b, err := r.listBrokers(ctx)
	if err != nil {
		return err
	}
	c := r.count(ctx, b, traffic.Query{User: principal})
	if c.IsPartial {
		r.leaveOut("the connections, and the topics that you may not describe", errors.New("they need Alter on the cluster"))
	}
	if r.JSON != nil {
		r.JSON.Add(userJSON{principal, c.loginsJSON(), c.OmittedLogins, c.json()})
		return nil
	}
	r.printLogins(command.Printable(principal), c)
	writes, reads := c.split()
	topicOf := func(u traffic.Use) string { return u.Topic }
	c.printUses(r.Out, writes, wording{"Writes", "No write", "TOPIC", topicOf})
	c.printUses(r.Out, reads, wording{"Reads", "No read", "TOPIC", topicOf})
	printOmitted(r.Out, c.OmittedUses, "with older requests")
	return nil
}

func (c counted) hasLogins() bool { return c.isKnown && !c.IsPartial }

func (c counted) loginsJSON() []loginJSON {
	if !c.hasLogins() {
		return nil
	}
	all := []loginJSON{}
	for _, l := range c.Logins {
		all = append(all, loginJSON{
			l.Broker, l.Listener, l.Client.ID, l.Client.Address, command.NonEmpty(l.Software), command.NonEmpty(l.Mechanism), l.Time, l.HasOldPassword,
		})
	}
	return all
}

func (r *run) printLogins(principal string, c counted) {
	if !c.hasLogins() {
		fmt.Fprintf(r.Out, "The connections of %s are unknown.\n", principal)
		return
	}
	fmt.Fprintf(r.Out, "%s has %s to the brokers%s.\n", principal, plural.Count(len(c.Logins)+c.OmittedLogins, "connection"), c.exceptions())
	if len(c.Logins) == 0 {
		return
	}
	var rows [][]string
	for _, l := range c.Logins {
		rows = append(rows, []string{
			strconv.Itoa(int(l.Broker)), l.Client.ID, l.Client.Address, l.Software, l.Mechanism, passwordText(l.HasOldPassword), timeText(l.Time),
		})
	}
	printSome(r.Out, "BROKER CLIENT ADDRESS SOFTWARE MECHANISM PASSWORD LOGIN", rows)
	printOmitted(r.Out, c.OmittedLogins, "later logins")
}

func passwordText(isOld *bool) string {
	switch {
	case isOld == nil:
		return ""
	case *isOld:
		return "old"
	}
	return "current"
}
