package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/cli/serve"
	"github.com/ottla-io/ottla/internal/cli/systemd"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/moment"
	"github.com/ottla-io/ottla/internal/remotestore"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/security"
)

// New returns the command backup.
func New(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Back up any Kafka cluster, and restore it to a point in time with the same offsets",
		Long: `A backup reads a cluster as a consumer, and stores its records and a checkpoint in each interval. A restore
brings the topics of one checkpoint back into an Ottla cluster.`,
		Example: `  ottla backup run --bootstrap-server kafka-1:9092 --store s3://backups/prod
  ottla backup list --store s3://backups/prod
  ottla backup restore --store s3://backups/prod --topics orders --at 2h`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return command.Usage("a subcommand is missing") },
	}
	cmd.AddCommand(newRun(s), newList(s), newRestore(s), newApplyRetention(s), newVerify(s), newExpire(s))
	return cmd
}

// session is one run of a subcommand.
type session struct {
	*command.Streams
	cmd    *cobra.Command
	env    env.Env
	store  env.ObjectStore
	closes []func()
}

// newSubcommand makes a subcommand that opens the store.
func newSubcommand(s *command.Streams, use, short string, fn func(*session) error) *cobra.Command {
	cmd := &cobra.Command{Use: use + " [flags]", Short: short, Args: cobra.NoArgs}
	cmd.Flags().String("store", "", "the backup's `URL`: one of tiered storage, such as s3://BUCKET/PREFIX or file:///DIRECTORY")
	cmd.Flags().String("store-config", "", "a properties `file` with the store's endpoint and login: a broker's rsm.config.storage.* keys without that prefix")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		url := command.Text(cmd, "store")
		if url == "" {
			return command.Usage("--store is missing")
		}
		file := command.Text(cmd, "store-config")
		properties, err := admin.ReadProperties(file)
		if err != nil {
			return err
		} else if file != "" && len(properties) == 0 { // the defaults would be another endpoint and another login
			return command.Usagef("--store-config %s has no settings; add them, or leave the flag out", file)
		}
		for _, key := range slices.Sorted(maps.Keys(properties)) {
			if strings.HasSuffix(key, ".endpoint.url") && strings.TrimSpace(properties[key]) == "" {
				return fmt.Errorf("%s is empty in %s; give your store's address, or remove the line for the cloud provider's public endpoint", key, file)
			}
		}
		e := real.New(real.Options{Logger: slog.New(logHandler(s.Err, logLevel(cmd)))})
		store, err := remotestore.Open(e, url, properties, nil)
		if err != nil {
			return err
		}
		defer store.Close()
		run := &session{Streams: s, cmd: cmd, env: e, store: store}
		defer func() {
			for _, release := range run.closes {
				release()
			}
		}()
		return fn(run)
	}
	return cmd
}

func logHandler(stream io.Writer, level slog.Level) slog.Handler {
	format := func(w io.Writer) slog.Handler { return serve.NewLogHandler(w, level) }
	if systemd.IsJournal(stream) {
		return systemd.Handler(stream, format)
	}
	return format(stream)
}

// logLevel keeps the connections' log lines out of the commands that report their own errors.
func logLevel(cmd *cobra.Command) slog.Level {
	if cmd.Name() == "run" {
		return slog.LevelInfo
	}
	return slog.LevelError
}

// await runs a procedure until it ends or the command is interrupted.
func (s *session) await(fn func(*archive.Archive) error) error {
	result := make(chan error, 1)
	t := task.Start(s.env, "backup", func(t *task.Task) error { return fn(&archive.Archive{Task: t, Store: s.store}) }, func(err error) { result <- err })
	defer context.AfterFunc(s.cmd.Context(), t.Stop)()
	return <-result
}

// cluster is how a session reaches its cluster.
type cluster struct {
	dialer    rpc.Dialer
	bootstrap []string
	clientID  string
}

func (s *session) cluster() (c cluster, err error) {
	servers, _ := admin.Bootstrap(s.Streams, s.cmd)
	if c.bootstrap, err = admin.ParseBootstrap(servers); err != nil {
		return c, err
	}
	properties, err := admin.ReadProperties(command.Text(s.cmd, "command-config"))
	if err != nil {
		return c, err
	}
	admin.NewSettings(admin.Backup, properties, nil).WarnIgnored(s.Err)
	client, err := security.OpenClient(properties, nil, s.env.Logger())
	if err != nil {
		return c, err
	}
	s.closes = append(s.closes, client.Close)
	c.dialer, c.clientID = rpc.Dialer{Security: client, AnyRelease: true}, cmp.Or(properties["client.id"], "ottla-backup")
	return c, s.probe(&c, properties)
}

// probe moves a seed that responds to the front, and gives the dialer time for a slow link or login. Apart from seeds
// of two clusters, the backup's own client decides whether a failure is final.
func (s *session) probe(c *cluster, properties map[string]string) error {
	settings := admin.NewSettings(admin.AdminClient, properties, nil)
	if _, err := settings.Options(c.bootstrap); err != nil {
		return nil // the backup's client has accepted the settings that it uses
	}
	seed, err := settings.FindSeed(s.cmd.Context(), s.Streams)
	if errors.Is(err, admin.ErrTwoClusters) {
		return err
	}
	if err != nil {
		fmt.Fprintf(s.Err, "Warning: %v\n", err)
	}
	i := max(0, slices.Index(c.bootstrap, seed))
	c.bootstrap = slices.Concat(c.bootstrap[i:], c.bootstrap[:i])
	c.dialer.SetupTimeout = settings.Stretch(source.RequestTimeout)
	c.dialer.SetupTimeoutMax = 3 * c.dialer.SetupTimeout
	return nil
}

// pattern returns a flag's expression, which must match a whole name.
func (s *session) pattern(flag string) (*regexp.Regexp, error) {
	expression, _ := s.cmd.Flags().GetString(flag)
	if _, err := regexp.Compile(expression); err != nil {
		return nil, command.Usagef("--%s: %v", flag, err)
	}
	if flag != "groups" && strings.Contains(strings.Split(expression, "{")[0], ",") {
		return nil, command.Usagef("--%s is a regular expression, and no topic name has a comma; separate names with |", flag)
	}
	return regexp.Compile("^(?s:" + expression + ")$") // a group id may have a line break
}

// alternatives returns the parts of a valid --topics of the form a|b, or nil if it has another form.
func (s *session) alternatives() (parts []*regexp.Regexp) {
	expression := command.Text(s.cmd, "topics")
	if !strings.Contains(expression, "|") || strings.ContainsAny(expression, "([") {
		return nil
	}
	for part := range strings.SplitSeq(expression, "|") {
		if compiled, err := regexp.Compile("^" + part + "$"); err == nil && part != "" {
			parts = append(parts, compiled)
		}
	}
	return parts
}

// unmatchedParts returns a sentence for each alternative of --topics that matches no topic of a checkpoint.
func (s *session) unmatchedParts(checkpoint *archive.Checkpoint) (problems []string) {
	names := checkpoint.State.Topics.Keys()
	for _, part := range s.alternatives() {
		if !slices.ContainsFunc(names, part.MatchString) {
			problems = append(problems, fmt.Sprintf("A part of --topics, %s, matches no topic of the checkpoint.", part))
		}
	}
	return problems
}

// duration returns a flag's duration, which must be at least a minimum.
func (s *session) duration(flag string, minimum time.Duration) (time.Duration, error) {
	text, _ := s.cmd.Flags().GetString(flag)
	d, err := moment.ParseDuration(text)
	if err == nil && d < minimum {
		err = fmt.Errorf("use at least %v", minimum)
	}
	if err != nil {
		return 0, command.Usagef("--%s is %q; %v", flag, text, err)
	}
	return d, nil
}

// at returns the time of --at in Unix milliseconds, or 0 without it.
func (s *session) at() (int64, error) {
	if !s.cmd.Flags().Changed("at") {
		return 0, nil
	}
	at, err := command.Moment(s.cmd, "at", time.Now())
	return max(at.UnixMilli(), 1), err
}

func (s *session) throttle() (int64, error) {
	throttle, _ := s.cmd.Flags().GetInt64("throttle")
	if throttle < 0 {
		return 0, command.Usagef("--throttle is %d; use bytes per second, or 0 for no limit", throttle)
	}
	return throttle, nil
}

// printf prints a line, in which names of the cluster cannot control the terminal.
func (s *session) printf(format string, args ...any) {
	fmt.Fprintln(s.Out, command.Printable(fmt.Sprintf(format, args...)))
}

// selection returns the patterns of --topics and --exclude.
func (s *session) selection() (selected archive.Selection, err error) {
	selected.Topics, err = s.pattern("topics")
	if err == nil && command.Text(s.cmd, "exclude") != "" {
		selected.Exclude, err = s.pattern("exclude")
	}
	return selected, err
}

func excludeFlag(cmd *cobra.Command) {
	cmd.Flags().String("exclude", "", "leave out the topics whose whole name matches this `regex`")
}

// locating returns a function that shows the progress of a walk through the checkpoints.
func (s *session) locating(bar *progress.Bar) func(found, total int64) {
	lastLine := time.Now()
	return func(found, total int64) {
		bar.Set("Offsets located", found, total)
		if bar == nil && time.Since(lastLine) >= plainProgress {
			lastLine = time.Now()
			fmt.Fprintf(s.Err, "Reading the checkpoints: located %d of %s.\n", found, plural.Count(total, "offset"))
		}
	}
}
