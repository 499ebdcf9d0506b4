package setup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
)

const (
	// systemDir is the directory that the templates name.
	systemDir = "/etc/ottla"
	// receiptFile has the receipt, and formattedFile exists once install.sh has formatted the host.
	receiptFile   = "installed.json"
	formattedFile = "formatted"
)

// receipt is what a host remembers of its last installation.
type receipt struct {
	// Settings is the SHA-256 of server.properties as it came from ottla init's directory.
	Settings string `json:"settings"`
	// Mounts has the mount point under which each data directory was.
	Mounts map[string]string `json:"mounts"`
	// Authorities has the fingerprints of the certificates in ca.pem as it came from that directory.
	Authorities []string `json:"authorities"`
	// CASteps counts the steps of ottla init --new-ca up to the installed one.
	CASteps int `json:"caSteps"`
}

// installation is one run of install-files.
type installation struct {
	from, to, units      string
	host, clusterID      string
	isNewDisk, behindNAT bool
	mayDiffer            bool
	cas                  caHistory

	owner   owner // of the key and the data
	fsys    env.FS
	receipt receipt
	plan    plan
	out     io.Writer
}

// NewInstallFiles makes the command that only install.sh runs. A shell script cannot read certificates and settings,
// and ottla starts no service.
func NewInstallFiles(s *command.Streams) *cobra.Command {
	in := &installation{out: s.Out}
	var userName string
	cmd := &cobra.Command{
		Use: "install-files", Short: "Put a host's files from ottla init in place; a step of its install.sh", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := command.Require(cmd, "from", "to", "host", "cluster-id"); err != nil {
				return err
			}
			if err := in.cas.check(); err != nil {
				return fmt.Errorf("%s: %w; run ottla init in the cluster's directory, and copy this one again", installFile, err)
			}
			if in.owner, err = lookUpOwner(userName); err != nil {
				return err
			}
			return in.run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&in.from, "from", "", "the host's `directory` from ottla init")
	f.StringVar(&in.to, "to", "", "the `directory` for the settings and the key")
	f.StringVar(&userName, "owner", "", "the `user` that runs the node (default: the caller)")
	f.StringVar(&in.units, "units", "", "the `directory` for systemd's units (default: none are written)")
	f.StringVar(&in.host, "host", "", "the host's `name`")
	f.StringVar(&in.clusterID, "cluster-id", "", "the cluster's `id`")
	f.BoolVar(&in.isNewDisk, "new-disk", false, "the host's data is gone for good")
	f.BoolVar(&in.behindNAT, "behind-nat", false, "this machine is that host, although it has no address of that name")
	f.BoolVar(&in.mayDiffer, "different-settings", false, "the broker is meant to differ from the running ones")
	f.StringVar(&in.cas.Step, "new-ca", "", "the last `step` of ottla init --new-ca")
	f.StringSliceVar(&in.cas.Fingerprints, "cas", nil, "the `fingerprints` of all CAs that the cluster has had, oldest first")
	return command.Declare(cmd, command.Changes)
}

func lookUpOwner(name string) (owner, error) {
	if name == "" {
		return caller, nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return caller, err
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return owner{uid, gid}, errors.Join(uidErr, gidErr)
}

func (in *installation) run(ctx context.Context) error {
	in.fsys = real.New(real.Options{}).FS()
	in.to = filepath.Clean(in.to)
	if !plainPath.MatchString(in.to) || in.to == filepath.Clean(in.from) {
		return fmt.Errorf("--dir %q: name a directory of its own, with letters, digits and . _ - + @ in its path", in.to)
	}
	if err := in.readReceipt(); err != nil {
		return err
	}
	if !exists(in.to) {
		in.plan.add(func() error { return makeDirectory(in.to, owner{-1, in.owner.gid}) })
	}
	if err := in.planCertificates(); err != nil {
		return err
	}
	cfg, err := in.planSettings()
	if err != nil {
		return err
	}
	if err := in.planDisks(ctx, cfg); err != nil {
		return err
	}
	if err := in.planUnits(cfg); err != nil {
		return err
	}
	text, err := json.MarshalIndent(in.receipt, "", "  ")
	if err != nil {
		return err
	}
	in.install(receiptFile, append(text, '\n'), 0o644, caller)
	return in.plan.apply()
}

func (in *installation) installed(name string) string { return filepath.Join(in.to, name) }

func (in *installation) install(name string, data []byte, mode fs.FileMode, o owner) {
	in.plan.add(func() error { return writeFile(in.installed(name), data, mode, o) })
}

// report prints a line once the steps before it are done.
func (in *installation) report(format string, args ...any) {
	in.plan.add(func() error {
		_, err := fmt.Fprintf(in.out, format+"\n", args...)
		return err
	})
}

func (in *installation) readReceipt() error {
	text, err := os.ReadFile(in.installed(receiptFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, &in.receipt)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w; move that file away, and run this command again", in.installed(receiptFile), err)
	}
	return nil
}

// planSettings returns the settings with which the node will run. An edit counts on either side, but not on both.
func (in *installation) planSettings() (*config.Node, error) {
	source, path := filepath.Join(in.from, settingsFile), in.installed(settingsFile)
	next, err := os.ReadFile(source)
	if err != nil {
		return nil, err
	}
	next = in.relocate(next)
	current, err := os.ReadFile(path)
	isMissing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isMissing {
		return nil, err
	}
	last := in.receipt.Settings
	in.receipt.Settings = digest(next)
	switch {
	case isMissing:
	case bytes.Equal(current, next):
		return config.Load(path, current)
	case digest(next) == last:
		if !in.isEditOf(next, current) {
			return nil, fmt.Errorf("%s names neither this cluster nor its controllers, like the sample of a reinstalled package, which has no security; "+
				"move it away to take %s, or make them equal. Nothing was changed", path, source)
		}
		return config.Load(path, current)
	case last == "":
		if err := in.checkUnused(path, current); err != nil {
			return nil, err
		}
	case digest(current) != last:
		return nil, fmt.Errorf("both %s and %s have been edited since the last installation; make them equal, "+
			"or move the installed one away to take the other. Nothing was changed", source, path)
	}
	if !isMissing {
		in.install(settingsFile+time.Now().UTC().Format(".20060102T150405"), current, 0o600, caller)
	}
	in.install(settingsFile, next, 0o640, owner{-1, in.owner.gid})
	if last == "" {
		in.report("Installed %s.", path)
	} else {
		in.report("Replaced %s. If the node was running, restart it to apply the changes.", path)
	}
	return config.Load(source, next)
}

// isEditOf reports whether installed settings still have the cluster's id from the first comment, or one of the original's controllers.
func (in *installation) isEditOf(original, installed []byte) bool {
	controllers := func(text []byte) []string {
		return strings.Fields(strings.ReplaceAll(property(text, "controller.quorum.bootstrap.servers"), ",", " "))
	}
	isOriginal := func(address string) bool {
		return slices.Contains(controllers(original), address) && !strings.HasPrefix(address, "localhost:") // as in the sample
	}
	return bytes.Contains(config.Editable(installed), []byte(in.clusterID)) || slices.ContainsFunc(controllers(installed), isOriginal)
}

// relocate moves the default paths into the directory of a user without root.
func (in *installation) relocate(text []byte) []byte {
	if in.to == systemDir {
		return text
	}
	text = bytes.ReplaceAll(config.Editable(text), []byte(systemDir+"/"), []byte(in.to+"/"))
	if strings.TrimSpace(property(text, "log.dirs")) == defaultDataDir {
		text = config.SetProperty(text, "log.dirs", in.installed("data"))
	}
	return text
}

func digest(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }

// checkUnused fails if settings from before the first installation, such as the package's sample, belong to a node with data.
func (in *installation) checkUnused(path string, text []byte) error {
	cfg, err := config.Load(path, text)
	if err != nil { // no node runs with them, and they stay in a copy
		return nil
	}
	empty, err := format.Unformatted(in.fsys, cfg, in.clusterID)
	if err != nil {
		return fmt.Errorf("%s belongs to a node with other data: %w. Nothing was changed; stop that node, and move its file and its data away", path, err)
	}
	if !slices.Contains(empty, cfg.MetadataLogDir) {
		return fmt.Errorf("%s belongs to a formatted node, and differs from %s; make them equal, or move the installed one away to take the other. Nothing was changed",
			path, filepath.Join(in.from, settingsFile))
	}
	return nil
}
