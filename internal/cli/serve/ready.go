package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/observe/monitor"
)

// NewReady makes the command ready.
func NewReady(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ready [server.properties] [flags]",
		Short: "Tell scripts and health checks whether a node is ready",
		Long: `Ask a node on this machine whether it is ready: a broker is when it is registered, has caught up with the metadata and is not
fenced, a controller when it knows who leads. The exit code is 0 then, else 1, and the reason is on standard error.

The node is found as ottla server would find it: by the same file, KAFKA_* variables and --override. It needs an HTTP listener,
such as ottla.http.listener=127.0.0.1:9095, which serves /readyz, /healthz and /metrics too.`,
		Example: `  ottla ready server.properties
  ottla ready server.properties --wait 30s && ottla topics --list
  ottla ready --override ottla.http.listener=127.0.0.1:9095`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return ready(cmd.Context(), s, cmd, args) },
	}
	f := cmd.Flags()
	f.String("config", "", "the configuration of the node, a `file` of properties")
	f.StringArray("override", nil, "a setting that wins over the file, `key=value`; may be repeated")
	command.DurationFlag(f, "wait", 0, "the `duration` to wait until the node is ready, such as 30s (default: not at all)")
	f.Bool("in-sync", false, "also require that the node's replicas have caught up since its start, as /insyncz does")
	return command.Declare(cmd, command.Checks)
}

// ready asks until the node is ready or the time is over.
func ready(ctx context.Context, s *command.Streams, cmd *cobra.Command, args []string) error {
	addr, err := httpAddress(cmd, args)
	if err != nil {
		return fmt.Errorf("ottla ready: %w", err)
	}
	wait, _ := cmd.Flags().GetDuration("wait")
	url := "http://" + addr + monitor.ReadyPath
	if command.Given(cmd, "in-sync") {
		url = "http://" + addr + monitor.InSyncPath + "?" + monitor.StrictParameter
	}
	for began := time.Now(); ; {
		if err = askReady(ctx, url); err == nil {
			fmt.Fprintln(s.Out, "ready")
			return nil
		}
		if time.Since(began) >= wait || admin.Sleep(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("ottla ready: %w", err)
		}
	}
}

// httpAddress is where the node that the configuration describes listens for HTTP.
func httpAddress(cmd *cobra.Command, args []string) (string, error) {
	settings, err := readSettings(cmd, args)
	if err != nil {
		return "", err
	}
	cfg, err := config.Load(settings.path, settings.text, settings.more...)
	if err != nil {
		return "", err
	}
	addr := cfg.String("ottla.http.listener")
	if addr == "" {
		return "", errors.New("this command asks the node over HTTP, but the configuration has no ottla.http.listener. " +
			"Use ottla health instead, or give both ottla server and ottla ready --override ottla.http.listener=127.0.0.1:9095")
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("ottla.http.listener: %w", err)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	return net.JoinHostPort(host, port), nil
}

// askReady says why the node is not ready.
func askReady(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // the default one would obey HTTP_PROXY
	resp, err := direct.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err != nil || resp.StatusCode == http.StatusOK {
		return err
	}
	return errors.New(strings.TrimSpace(string(text)))
}
