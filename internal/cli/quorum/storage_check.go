package quorum

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/storage/check"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
)

func newStorageCheck(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check DIR...",
		Short: "Check every file in log directories for damage",
		Long: `Check the log directories of a stopped Ottla or Apache Kafka node: batches, CRCs, records, indexes,
leader epochs, producer snapshots, checkpoints, quorum-state and metadata snapshots. Nothing is
changed. Each line names a file, a position and the problem. "note:" marks what a crash can leave and
the next start repairs, and missing records that may have been compacted. Any other finding makes the
exit code 1.`,
		Example: "  ottla storage check /var/lib/kafka/data",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return command.Usage("name at least one log directory to check")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			var sum check.Totals
			bar := newCheckProgress(s.Err, args)
			for _, dir := range args {
				done, err := checkDirectory(s, real.New(real.Options{}).FS(), dir, bar)
				if err != nil {
					return err
				}
				sum.Logs, sum.Files, sum.Batches, sum.Records = sum.Logs+done.Logs, sum.Files+done.Files, sum.Batches+done.Batches, sum.Records+done.Records
				sum.Bytes, sum.Problems, sum.Gaps = sum.Bytes+done.Bytes, sum.Problems+done.Problems, sum.Gaps+done.Gaps
			}
			return conclude(s.Out, sum)
		},
	}
	return command.Declare(cmd, command.Checks)
}

// conclude says what all findings come to.
func conclude(out io.Writer, sum check.Totals) error {
	fmt.Fprintf(out, "Checked %d logs in %d files: %d batches with %d records, %d bytes.\n", sum.Logs, sum.Files, sum.Batches, sum.Records, sum.Bytes)
	switch {
	case sum.Problems == 1:
		return fmt.Errorf("1 problem was found")
	case sum.Problems > 0:
		return fmt.Errorf("%d problems were found", sum.Problems)
	case sum.Gaps > 0: // who knows that nothing was compacted has lost something
		fmt.Fprintln(out, "Records are missing, see the notes. Nothing else is wrong.")
	default:
		fmt.Fprintln(out, "Nothing is wrong.")
	}
	return nil
}

// checkDirectory checks one directory, if nobody uses it.
func checkDirectory(s *command.Streams, fsys env.FS, dir string, bar *checkProgress) (check.Totals, error) {
	defer bar.Clear()
	if _, err := fsys.Stat(filepath.Join(dir, layout.LockFile)); err == nil { // a check makes no file
		lock, err := logdir.LockDirectory(fsys, dir)
		if err != nil {
			return check.Totals{}, err
		}
		defer lock.Close()
	}
	return check.Directory(fsys, dir, check.Options{
		Progress: bar.add,
		Found: func(f check.Finding) {
			bar.Clear()
			note, at := "", ""
			if f.Harmless {
				note = "note: "
			}
			if f.Position >= 0 {
				at = fmt.Sprintf(" at %d", f.Position)
			}
			fmt.Fprintf(s.Out, "%s%s%s: %s\n", note, f.Path, at, f.Problem)
		},
		Other: func(path string) (bool, error) { return checkQuorumFile(fsys, path) },
	})
}

// checkQuorumFile checks a file that only the metadata log has.
func checkQuorumFile(fsys env.FS, path string) (known bool, err error) {
	dir, name := filepath.Split(path)
	dir = filepath.Clean(dir)
	if name == quorumstate.FileName {
		_, err := quorumstate.Read(fsys, dir)
		return true, err
	}
	id, ok := snapshot.ParseName(name)
	if !ok {
		return name == raftlog.HighWatermarkName || strings.HasSuffix(name, ".checkpoint.part"), nil
	}
	r, err := snapshot.Open(fsys, dir, id)
	if err != nil {
		return true, err
	}
	defer r.Close()
	for {
		if _, more, err := r.Next(); err != nil || !more {
			return true, err
		}
	}
}
