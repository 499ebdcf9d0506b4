package quorum

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/nodes"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/uuid"
)

// metadata-quorum add-controller and remove-controller (KIP-853).

func newAddController(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add-controller [--dry-run]",
		Short: "Add a controller to the quorum",
		Long: `Make a running controller a voter. --command-config names that controller's configuration, which
supplies its node id, metadata directory and listeners, so run this command on its machine.`,
		Args: command.ArgparseNoArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return admin.Classed(addController(cmd.Context(), s, cmd))
		},
	}
	cmd.Flags().Bool("dry-run", false, "print the change without making it")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	return command.Declare(cmd, command.Changes)
}

func newRemoveController(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove-controller --controller-id ID --controller-directory-id ID [--dry-run] [--unregister]",
		Short: "Remove a controller from the quorum",
		Args:  command.ArgparseNoArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return admin.Classed(removeController(cmd.Context(), s, cmd))
		},
	}
	f := cmd.Flags()
	f.StringP("controller-id", "i", "", "the controller's node `id`")
	f.StringP("controller-directory-id", "d", "", "the `id` of its metadata directory, as describe --status shows it")
	f.Bool("dry-run", false, "print the change without making it")
	f.Bool("unregister", false, "also delete the controller's registration after removing it")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	return command.Declare(cmd, command.Changes)
}

func addController(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	c, err := addressOf(s, cmd)
	if err != nil {
		return err
	}
	if !command.Given(cmd, "command-config") {
		return errors.New("add-controller needs --command-config with the new controller's configuration file")
	}
	v, err := controllerToAdd(c.Props)
	if err != nil {
		return err
	}
	var ends []string
	for _, e := range v.Endpoints {
		ends = append(ends, e.Name+"://"+net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
	}
	doing := "DRY RUN of adding"
	if dry, _ := cmd.Flags().GetBool("dry-run"); !dry {
		if err := c.addVoter(ctx, v); err != nil {
			return err
		}
		doing = "Added"
	}
	_, err = fmt.Fprintf(s.Out, "%s controller %d with directory id %s and endpoints: %s\n",
		doing, v.Key.ID, v.Key.DirectoryID, strings.Join(ends, ", "))
	return err
}

// controllerToAdd is the controller whose configuration was given.
func controllerToAdd(props map[string]string) (v voterset.Voter, err error) {
	const valid = "; --command-config must be the new controller's own configuration"
	text, ok := props["node.id"]
	id, err := strconv.ParseInt(text, 10, 32)
	switch {
	case !ok:
		return v, errors.New("node.id is not set" + valid)
	case err != nil:
		return v, fmt.Errorf("node.id %q is not a number", text)
	case id < 0:
		return v, errors.New("node.id is negative" + valid)
	case !strings.Contains(props["process.roles"], "controller"):
		return v, errors.New("process.roles lacks controller" + valid)
	}
	dir, ok := props["metadata.log.dir"]
	if !ok {
		if dir, ok = props["log.dirs"]; !ok {
			return v, errors.New("no metadata directory is set (metadata.log.dir or log.dirs)" + valid)
		}
		dir, _, _ = strings.Cut(strings.TrimSpace(dir), ",")
	}
	meta, err := checkpoint.ReadMetaProperties(real.New(real.Options{}).FS(), dir)
	switch {
	case err != nil:
		return v, fmt.Errorf("%s has no readable meta.properties; run this on the new controller, after formatting it", dir)
	case meta.DirectoryID.IsZero():
		return v, fmt.Errorf("meta.properties in %s has no directory.id; start the controller once to assign one", dir)
	case props["controller.listener.names"] == "":
		return v, errors.New("controller.listener.names is not set" + valid)
	}
	v.Key = voterset.ReplicaKey{ID: int32(id), DirectoryID: meta.DirectoryID}
	cfg, err := config.LoadListeners(v.Key.ID, props)
	if err != nil {
		return v, fmt.Errorf("%w%s", err, valid)
	}
	v.Endpoints = voterset.ControllerEndpoints(cfg)
	return v, nil
}

func (c *Address) addVoter(ctx context.Context, v voterset.Voter) error {
	a, err := c.dial(ctx)
	if err != nil {
		return err
	}
	defer a.Close()
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.TimeoutMillis = duration.Int32Millis(a.Timeout)
	req.VoterID, req.VoterDirectoryID = v.Key.ID, v.Key.DirectoryID
	for _, e := range v.Endpoints {
		l := kmsg.NewAddRaftVoterRequestListener()
		l.Name, l.Host, l.Port = e.Name, e.Host, e.Port
		req.Listeners = append(req.Listeners, l)
	}
	answer, err := a.Ask(ctx, "addRaftVoter", req)
	if err != nil {
		return err
	}
	r := answer.(*kmsg.AddRaftVoterResponse)
	if r.ErrorCode == kerr.DuplicateVoter.Code && hasVoter(ctx, a, v.Key) { // the controller's advice is for a replaced disk
		r.ErrorMessage = new(fmt.Sprintf("controller %d is already a voter with directory id %s, so there is nothing to do", v.Key.ID, v.Key.DirectoryID))
	}
	return admin.AnswerError(r.ErrorCode, r.ErrorMessage)
}

func hasVoter(ctx context.Context, a *admin.Client, key voterset.ReplicaKey) bool {
	q, err := loadView(ctx, a)
	return err == nil && q.hasVoter(key)
}

func (q *View) hasVoter(key voterset.ReplicaKey) bool {
	return slices.ContainsFunc(q.Voters, func(r Replica) bool { return r.ID == key.ID && r.dir == key.DirectoryID })
}

func removeController(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := command.ArgparseRequired(cmd, "controller-directory-id", "controller-id"); err != nil {
		return err
	}
	text := command.Text(cmd, "controller-id")
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return command.Usagef("--controller-id %q is not a number", text)
	}
	c, err := addressOf(s, cmd)
	if err != nil {
		return err
	}
	if id < 0 {
		return fmt.Errorf("--controller-id %d is negative", id)
	}
	text = command.Text(cmd, "controller-directory-id")
	dir, err := uuid.Parse(text)
	if err != nil {
		return fmt.Errorf("--controller-directory-id: %w; copy it from describe --status", err)
	}
	dry, _ := cmd.Flags().GetBool("dry-run")
	unregister, _ := cmd.Flags().GetBool("unregister")
	a, err := c.dial(ctx)
	if err != nil {
		return err
	}
	defer a.Close()
	if err := checkRemoval(ctx, a, voterset.ReplicaKey{ID: int32(id), DirectoryID: dir}); err != nil {
		return err
	}
	removed, unregistered := "DRY RUN of removing ", "DRY RUN of unregistering "
	if !dry {
		removed, unregistered = "Removed ", "Unregistered "
		if err := removeVoter(ctx, a, int32(id), dir, unregister); err != nil {
			return err
		}
	}
	fmt.Fprintf(s.Out, "%sKRaft controller %d with directory id %s\n", removed, id, dir)
	if !unregister {
		return nil
	}
	if !dry {
		if err := nodes.ForgetController(ctx, a, int32(id)); err != nil {
			return fmt.Errorf("unregister controller %d: %w; %s", id, err, howToUnregister(int32(id)))
		}
	}
	fmt.Fprintf(s.Out, "%sKRaft controller %d\n", unregistered, id)
	return nil
}

// checkRemoval refuses a removal that would stop the quorum. It counts only the voters that fetch from now on. Ottla's
// leader cannot tell that a voter has failed a moment ago, Kafka's checks nothing, and a dry run sends no request.
// A safe removal passes as soon as enough voters have fetched, so only a refusal takes the whole wait for a failover.
func checkRemoval(ctx context.Context, a *admin.Client, key voterset.ReplicaKey) error {
	first, err := loadView(ctx, a)
	if err != nil || !first.hasVoter(key) {
		return err
	}
	fetches := fetchCounts{}
	fetches.running(first)
	defer a.WaitFor("the remaining voters to fetch from the leader")()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		q, err := loadView(ctx, a)
		if err != nil {
			return err
		}
		err = voterset.CheckRemoval(key.ID, fetches.running(q))
		if err == nil {
			return nil
		}
		if time.Since(began) > a.Stretch(a.FailoverWait()) {
			return fmt.Errorf("cannot remove controller %d: %w", key.ID, err)
		}
	}
}

// fetchCounts holds the different times of each voter's last fetch that the leader has reported.
type fetchCounts map[int32]map[int64]bool

// running adds a view, and says which voters have fetched since the first one. One new time proves nothing, because
// the leader also notes the end of a fetch that has waited for records, even if its sender has failed.
func (f fetchCounts) running(q *View) map[int32]bool {
	isRunning := map[int32]bool{}
	for _, v := range q.Voters {
		if f[v.ID] == nil {
			f[v.ID] = map[int64]bool{}
		}
		f[v.ID][v.LastFetch] = true
		isRunning[v.ID] = v.ID == q.Leader || len(f[v.ID]) > 2
	}
	return isRunning
}

func loadView(ctx context.Context, a *admin.Client) (*View, error) {
	resp, err := admin.NewQuorumRequest().RequestWith(ctx, a)
	if err != nil {
		return nil, err
	}
	q := &View{}
	return q, q.read(resp)
}

func removeVoter(ctx context.Context, a *admin.Client, id int32, dir uuid.UUID, unregister bool) error {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = id, dir
	answer, err := a.Ask(ctx, "removeRaftVoter", req)
	if err != nil {
		return err
	}
	r := answer.(*kmsg.RemoveRaftVoterResponse)
	err = admin.AnswerError(r.ErrorCode, r.ErrorMessage)
	if unregister && (r.ErrorCode == kerr.UnsupportedVersion.Code || r.ErrorCode == kerr.VoterNotFound.Code) {
		return fmt.Errorf("remove voter %d: %w; %s", id, err, howToUnregister(id))
	}
	return err
}

func howToUnregister(id int32) string {
	return fmt.Sprintf("to delete only its registration, run `ottla cluster unregister-controller --id %d`", id)
}
