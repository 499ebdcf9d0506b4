package backup

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// plainProgress is the time between progress lines where no bar can be drawn.
const plainProgress = 10 * time.Second

func newRestore(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "restore --store URL", "Bring the topics of a checkpoint back into an Ottla cluster, with the same offsets", (*session).restore)
	cmd.Long = `The brokers copy the checkpoint from a port of this process, which has TLS and a one-time login. The topics
become writable together, and keep their records until you set a retention. The command overwrites nothing, and
exit code 0 means that it has restored all that it has listed. After an interruption, run it again.`
	admin.Flags(cmd)
	f := cmd.Flags()
	f.String("at", "", "the last checkpoint up to this `time`, in RFC 3339 or as a duration ago; the newest by default")
	f.String("topics", ".*", "restore the topics whose whole name matches this `regex` (RE2); all by default")
	excludeFlag(cmd)
	f.Bool("offsets-only", false, "only set the offsets of --groups, which must be stopped, in topics that the cluster has")
	f.StringSlice("rename", nil, "restore a topic under another name, as `old=new`; may be repeated")
	f.String("groups", ".*", "restore the offsets of the groups whose whole id matches this `regex`; all by default, and none with --rename")
	f.Bool("acls", false, "add the checkpoint's ACLs; with --topics, only those that name these topics")
	f.Bool("quotas", false, "add the checkpoint's quotas that the cluster does not have")
	f.StringSlice("accept", nil, "go on despite this `kind` of problem: lag for a checkpoint that lacks records, damage for lost objects, "+
		"space for disks that may fill, offsets for groups that have started early")
	f.String("listen", "", "the `host:port` to listen on; by default a free port on the address that reaches the cluster")
	f.String("advertise", "", "the `host:port` at which the brokers reach this process, if it differs from --listen")
	f.Int64("throttle", 0, "the `bytes` per second that each broker may fetch; 0, the default, is no limit")
	f.String("timeout", "5m", "give up after this `duration` without progress; 5m by default")
	f.Bool("dry-run", false, "show the plan, and check the rights, the free space and that the objects exist, but read no records and change nothing")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	return command.Declare(cmd, command.Changes)
}

func (s *session) restoreOptions() (o restore.Options, _ error) {
	f := s.cmd.Flags()
	var errs [6]error
	o.Store, o.AtText, o.IsWholeCluster = s.store, command.Text(s.cmd, "at"), !f.Changed("topics")
	o.Required = s.alternatives()
	o.ACLs, _ = f.GetBool("acls")
	o.Quotas, _ = f.GetBool("quotas")
	o.DryRun, _ = f.GetBool("dry-run")
	o.Rename, errs[0] = s.renames()
	if len(o.Rename) > 0 && !f.Changed("groups") { // they still read the topic with the old name
		_ = f.Set("groups", "") // the flag exists
	}
	groups := command.Text(s.cmd, "groups")
	o.NeedsGroups, o.NamesGroups = groups != "", groups != "" && groups != ".*"
	o.AtMs, errs[1] = s.at()
	var selected archive.Selection
	selected, errs[2] = s.selection()
	o.Topics, o.Exclude = selected.Topics, selected.Exclude
	o.Groups, errs[3] = s.pattern("groups")
	o.Throttle, errs[4] = s.throttle()
	o.Patience, errs[5] = s.duration("timeout", time.Second)
	kinds, _ := f.GetStringSlice("accept")
	accepted := map[string]*bool{"lag": &o.AcceptLag, "damage": &o.AcceptDamage, "space": &o.AcceptSpace, "offsets": &o.AcceptOffsets}
	for _, kind := range kinds {
		if accepted[kind] == nil {
			return o, command.Usagef("--accept is %q; use space, offsets, lag or damage", kind)
		}
		*accepted[kind] = true
	}
	return o, cmp.Or(errs[:]...)
}

func (s *session) renames() (map[string]string, error) {
	pairs, _ := s.cmd.Flags().GetStringSlice("rename")
	names := map[string]string{}
	for _, pair := range pairs {
		old, name, _ := strings.Cut(pair, "=")
		if old == "" || name == "" || names[old] != "" {
			return nil, command.Usagef("--rename is %q; use old=new, once for each topic", pair)
		}
		names[old] = name
	}
	return names, nil
}

// openPort chooses the restore's addresses, and makes its certificate. The key never leaves this process.
func (s *session) openPort(o *restore.Options) (err error) {
	if o.Listen = command.Text(s.cmd, "listen"); o.Listen == "" {
		host, err := localAddress(o.Bootstrap)
		if err != nil {
			return err
		}
		o.Listen = net.JoinHostPort(host, "0")
	}
	advertised := cmp.Or(command.Text(s.cmd, "advertise"), o.Listen)
	host, portText, err := net.SplitHostPort(advertised)
	port, portErr := strconv.ParseUint(portText, 10, 16)
	if err != nil || portErr != nil || host == "" || net.ParseIP(host).IsUnspecified() {
		return command.Usagef("the brokers cannot connect to %q; give --listen or --advertise as host:port, with a host that they reach", advertised)
	}
	o.Advertise = config.HostPort{Host: host, Port: int(port)}
	notAfter := time.Now().AddDate(1, 0, 0)
	authority, err := certs.NewAuthority(notAfter)
	if err != nil {
		return err
	}
	keys, err := authority.Issue("ottla backup restore", notAfter, host)
	if err != nil {
		return err
	}
	certificate, err := tls.X509KeyPair(keys, keys)
	o.TLS = &restore.TLS{Server: &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12}, AuthorityPEM: string(authority.PEM)}
	return err
}

// localAddress returns this machine's address on the route to the cluster. Dialing UDP sends nothing.
func localAddress(bootstrap []string) (host string, err error) {
	for _, network := range []string{"udp4", "udp"} {
		for _, addr := range bootstrap {
			var conn net.Conn
			if conn, err = net.Dial(network, addr); err == nil {
				defer conn.Close()
				host, _, err = net.SplitHostPort(conn.LocalAddr().String())
				return host, err
			}
		}
	}
	return "", fmt.Errorf("cannot find a route to the cluster; check --bootstrap-server: %w", err)
}

func (s *session) restore() error {
	o, err := s.restoreOptions()
	if err != nil {
		return err
	}
	c, err := s.cluster()
	if err != nil {
		return err
	}
	o.Dialer, o.Bootstrap = c.dialer, c.bootstrap
	if command.Given(s.cmd, "offsets-only") {
		return s.restoreOffsets(o)
	}
	if err := s.openPort(&o); err != nil {
		return err
	}
	if !o.DryRun {
		o.Scratch = s.scratch()
	}
	bar, lastLine := progress.NewCounter(s.Err), time.Now()
	o.OnPlanning = s.locating(bar)
	o.OnPlan = func(p *restore.Plan) {
		bar.Clear()
		s.printPlan(p, o)
	}
	o.OnNote = func(note string) { bar.Clear(); s.printf("%s", note) }
	o.OnProgress = func(offsets, total int64, waiting []string) {
		if bar.Set("Offsets restored", offsets, total); (bar == nil || offsets >= total) && len(waiting) > 0 && time.Since(lastLine) >= plainProgress {
			lastLine = time.Now()
			bar.Clear()
			fmt.Fprintf(s.Err, "Restored %d of %s. Waiting for: %s\n", offsets, plural.Count(total, "offset"), command.Printable(waiting[0]))
		}
	}
	var plan *restore.Plan
	err = s.await(func(a *archive.Archive) (err error) {
		plan, err = restore.Run(a.Task, o)
		return err
	})
	switch bar.Clear(); {
	case errors.Is(err, task.ErrStopped):
		return errors.New("interrupted; run the command again to continue")
	case err != nil:
		return err
	case o.DryRun:
		s.printf("Changed nothing. The checks pass.")
	default:
		s.printResult(plan)
	}
	return nil
}

// scratch returns a temporary file if there can be one. It takes little of a disk that a broker may share.
func (s *session) scratch() archive.Scratch {
	const maxBytes, freeSpaceDivisor = 256 << 20, 20
	_, free, err := s.env.FS().Usage(os.TempDir())
	if err != nil {
		return archive.Scratch{}
	}
	file, err := os.CreateTemp("", "ottla-restore-")
	if err != nil {
		return archive.Scratch{}
	}
	_ = os.Remove(file.Name()) // now, so that a killed process leaves nothing
	s.closes = append(s.closes, func() { _ = file.Close() })
	return archive.Scratch{File: file, MaxBytes: min(maxBytes, free/freeSpaceDivisor)}
}

func (s *session) printPlan(p *restore.Plan, o restore.Options) {
	verb := "Restoring"
	if p.IsResumed {
		verb = "Continuing the restore of"
	}
	s.printf("%s the checkpoint of %s, from the backup of cluster %s.", verb, archive.FormatTime(p.TimeMs), p.ClusterID)
	for _, t := range p.Topics {
		name := t.StoredName
		if t.Name != name {
			name += " as " + t.Name
		}
		s.printf("Topic %s: %s, %s, %s.",
			name, plural.Count(t.Partitions, "partition"), plural.Count(t.Offsets, "offset"), plural.Bytes(t.Bytes))
		if t.Lacks != "" {
			s.printf("  It is incomplete, and its transactions may be torn: %s.", t.Lacks)
		}
	}
	if s.printf("Groups: %d. ACLs: %d. Quotas: %d.", len(p.Groups), len(p.ACLs), len(p.Quotas)); o.DryRun {
		for _, id := range slices.Sorted(maps.Keys(p.Groups)) {
			s.printf("Group %q", id)
		}
		for _, b := range p.ACLs {
			s.printf("ACL %s", b)
		}
		for _, q := range p.Quotas {
			s.printf("Quotas of %s: %v", restore.QuotaEntity(q.Entity), q.Values)
		}
		s.printLosses(p)
	}
	for _, warning := range p.Warnings {
		s.printf("Warning: %s.", warning)
	}
	s.printf("%s", command.ManagedTopics)
	if len(p.Others) > 0 {
		s.printf("Warning: at other times, the backup has the following topics, which this restore leaves out. Different topics can have had the same name:")
	}
	for _, line := range p.Others {
		s.printf("  %s", line)
	}
	if cause := p.Stale[archive.Groups]; cause != "" && command.Text(s.cmd, "groups") != "" {
		s.printf("Some groups have the offsets of an earlier checkpoint, or none: %s.", cause)
	}
	if len(p.Doubts) > 0 {
		s.printf("The last transactions of producers %v may be restored in only some partitions. Their client gives all its transactions one epoch, "+
			"and was in one at this checkpoint; another checkpoint may be free of that.", p.Doubts)
	}
}

func (s *session) printLosses(p *restore.Plan) {
	for _, loss := range p.Losses {
		s.printf("Lost: %s.", loss)
	}
}

func (s *session) printResult(p *restore.Plan) {
	s.printLosses(p)
	for _, t := range p.Topics {
		if withheld := t.Withheld(); len(withheld) > 0 {
			s.printf("Topic %s had %s.", t.Name, strings.Join(withheld, ","))
		}
	}
	if len(p.ACLs)+len(p.Quotas) > 0 {
		s.printf("No backup has SCRAM users, delegation tokens or broker settings; create them again.")
	}
	s.printf("Restored %s. The records do not expire until you, or a tool that manages topics, set a retention.",
		plural.Count(len(p.Topics), "topic"))
	if slices.ContainsFunc(p.Topics, func(t *restore.Topic) bool { return len(t.Retention()) > 0 }) {
		s.printf("When their consumers have caught up, put the old retention back. The brokers then delete the records that exceed it:")
		s.printf("  %s", s.applyRetentionLine(p))
	}
}
