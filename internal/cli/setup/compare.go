package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
)

// compareTimeout is how long a broker may be silent. It does not limit the handshake with a distant one.
const compareTimeout = 5 * time.Second

// compareWithCluster keeps an empty broker from joining with settings that the others have only in their installed files.
// A value that any running broker has passes, so that a change can be rolled out.
func (in *installation) compareWithCluster(ctx context.Context, cfg *config.Node) error {
	text, err := os.ReadFile(filepath.Join(in.from, brokersFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s lacks the file %s, as after an older ottla init, so this broker cannot be compared with the others; "+
			"run ottla init in the cluster's directory, and copy this one again. Nothing was changed", in.from, brokersFile)
	}
	addresses := strings.Fields(string(text))
	if err != nil || len(addresses) == 0 {
		return err
	}
	running, err := in.askBrokers(ctx, addresses)
	if err != nil {
		return err
	}
	lines := missingLines(cfg.Alike(), running)
	switch {
	case len(running) == 0:
		in.report("No other broker has told its settings, so this one's are not compared with them.")
	case len(lines) == 0:
	case in.mayDiffer:
		in.report("This broker differs from the running ones, which have:\n%s", strings.Join(lines, "\n"))
	default:
		return fmt.Errorf("this broker's settings differ from those of all running brokers, so it could delete or refuse records that they keep. "+
			"Nothing was changed. Add these lines to %s/%s in the directory of ottla init, and copy it again; "+
			"if the difference is meant, add --different-settings.\n%s", in.host, settingsFile, strings.Join(lines, "\n"))
	}
	return nil
}

// askBrokers returns the settings of the brokers that respond, in the order of the addresses. It logs in with the host's own key.
func (in *installation) askBrokers(ctx context.Context, addresses []string) ([]map[string]string, error) {
	client, err := admin.New(&command.Streams{Out: io.Discard, Err: io.Discard}, strings.Join(addresses, ","), map[string]string{
		"security.protocol": config.SSL,
		"ssl.keystore.type": "PEM", "ssl.keystore.location": filepath.Join(in.from, keyStoreFile),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": filepath.Join(in.from, caFile),
	})
	if err != nil {
		return nil, fmt.Errorf("ask the brokers in %s for their settings: %w", filepath.Join(in.from, brokersFile), err)
	}
	defer client.Close()
	all := make([]map[string]string, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			if report, err := admin.AskForReport(ctx, client.At(address, compareTimeout), condition.Query{}); err == nil {
				all[i] = report.Alike
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(all, func(values map[string]string) bool { return len(values) == 0 }), nil
}

// missingLines returns a line of a properties file for each own value that no running broker has. If those disagree, their
// further values follow as comments.
func missingLines(own map[string]string, running []map[string]string) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(own)) {
		var theirs []string
		for _, values := range running {
			if value, isTold := values[key]; isTold {
				theirs = append(theirs, value)
			}
		}
		if slices.Contains(theirs, own[key]) {
			continue
		}
		for i, value := range withoutRepeats(theirs) {
			line := key + "=" + command.Printable(strings.ReplaceAll(value, `\`, `\\`))
			if i > 0 {
				line = "# Another broker has " + line
			}
			lines = append(lines, line)
		}
	}
	return lines
}
