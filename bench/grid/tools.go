package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// tool runs one of Ottla's commands with the saved login. The error has what it wrote to standard error.
func (c *cluster) tool(ctx context.Context, args ...string) ([]byte, error) {
	if !slices.Contains(args, "--bootstrap-controller") {
		args = append(slices.Clip(args), "--bootstrap-server", c.addr(leader, securePort))
	}
	var complaint bytes.Buffer
	cmd := c.command(ctx, c.build.ottla.Tool(args...).Args...)
	cmd.Env = append(os.Environ(), "OTTLA_COMMAND_CONFIG="+loginFile, "OTTLA_BOOTSTRAP_SERVER=")
	cmd.Stderr = &complaint
	output, err := cmd.Output()
	if err != nil {
		return output, fmt.Errorf("%w: %s", err, &complaint)
	}
	return output, nil
}

// health succeeds if the tool reports on the cluster, well or not. Its findings other than notes are signs.
func health(args ...string) func(context.Context, *cluster) (attempt, error) {
	return func(_ context.Context, c *cluster) (attempt, error) {
		return func(ctx context.Context) error {
			output, errTool := c.tool(ctx, append([]string{"health", "--json"}, args...)...)
			var report struct {
				ClusterID string
				Findings  []struct{ Severity, Kind, Title string }
			}
			if err := json.Unmarshal(output, &report); err != nil || report.ClusterID == "" {
				return errors.Join(errTool, fmt.Errorf("no report on the cluster: %s", output))
			}
			for _, f := range report.Findings {
				if f.Severity != "note" {
					c.cell.Findings = append(c.cell.Findings, f.Severity+" "+f.Kind)
				}
			}
			return nil
		}, nil
	}
}

func healthOfController(ctx context.Context, c *cluster) (attempt, error) {
	return health("--bootstrap-controller", c.addr(leader, controllerPort))(ctx, c)
}

// findings first lets the nodes' conditions clear, which takes them a heartbeat.
func findings(ctx context.Context, c *cluster) (attempt, error) {
	check, err := health("--wait", "5s")(ctx, c)
	return func(ctx context.Context) error {
		time.Sleep(3 * time.Second)
		return check(ctx)
	}, err
}

// severity matches the start of a finding in text, which does not name its kind.
var severity = regexp.MustCompile(`(?m)^(OUTAGE|DEGRADED|UNKNOWN|FAILING|RISK)\b`)

func explain(_ context.Context, c *cluster) (attempt, error) {
	return func(ctx context.Context) error {
		output, err := c.tool(ctx, "explain", "problems")
		if len(output) == 0 || ctx.Err() != nil {
			return errors.Join(errors.New("no explanation"), err)
		}
		c.cell.Findings = append(c.cell.Findings, severity.FindAllString(string(output), -1)...)
		return nil
	}, nil
}

// listing is a command whose output must have a name.
func listing(name string, args ...string) func(context.Context, *cluster) (attempt, error) {
	return func(ctx context.Context, c *cluster) (attempt, error) {
		return func(ctx context.Context) error {
			output, err := c.tool(ctx, args...)
			if err == nil && !bytes.Contains(output, []byte(name)) {
				return fmt.Errorf("the list lacks %s", name)
			}
			return err
		}, commit(ctx, c.admin, groupIn(0, "listed"))
	}
}

func (c *cluster) logSizes() map[string]int64 {
	sizes := map[string]int64{}
	for _, n := range c.Nodes() {
		if info, err := os.Stat(n.Log); err == nil {
			sizes[n.Log] = info.Size()
		}
	}
	return sizes
}

func warnings(_ context.Context, c *cluster) (attempt, error) {
	return func(context.Context) error {
		for _, n := range c.Nodes() {
			text, err := os.ReadFile(n.Log)
			if err != nil {
				return err
			}
			c.cell.Warnings = append(c.cell.Warnings, warningsIn(string(text[c.logsFrom[n.Log]:]))...)
			if state := n.State(); !strings.HasSuffix(state, "runs") {
				return errors.New(state)
			}
		}
		return nil
	}, nil
}

// warningsIn returns the messages of a log's warnings and errors, which are constant. An election and a fencing
// count too, because a trouble must not cause a needless one. So does a panic, which may have ended a shutdown.
func warningsIn(log string) (messages []string) {
	for line := range strings.Lines(log) {
		var event struct{ Level, Msg, Reason string }
		_ = json.Unmarshal([]byte(line), &event) // a line of another form has no level
		if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
			messages = append(messages, "panic")
		}
		isFencing := event.Msg == "Fenced broker" && event.Reason != "clean shutdown"
		isWarning := event.Level == "WARN" || event.Level == "ERROR" || event.Level == "FATAL"
		if isWarning || isFencing || event.Msg == "Became quorum leader" {
			messages = append(messages, event.Msg)
		}
	}
	return messages
}
