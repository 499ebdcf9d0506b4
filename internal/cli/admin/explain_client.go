package admin

import (
	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/condition"
)

// NewForExplain makes the client of an explain command that asks brokers. No node counts what this client is denied. It
// gives a node up early, because that node's failure may be what the user asks about.
func NewForExplain(s *command.Streams, cmd *cobra.Command) (*Client, error) {
	props, err := ReadClientFile(s.Err, command.Text(cmd, "command-config"))
	if err != nil {
		return nil, err
	}
	props["client.id"] = condition.ExplainClientID
	servers, _ := Bootstrap(s, cmd)
	client, err := New(s, servers, props)
	if err != nil {
		return nil, err
	}
	client.Hurry = 2 * client.ShortWait()
	return client, nil
}
