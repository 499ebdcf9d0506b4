package metadatalog

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/peterh/liner"
	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// NewMetadataShell makes the command metadata-shell, which stands in for kafka-metadata-shell.
func NewMetadataShell(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "metadata-shell [--snapshot PATH | --bootstrap-server HOST:PORT | --bootstrap-controller HOST:PORT] [COMMAND [ARGUMENT...]]",
		Short: "Browse the cluster's metadata as if it were files",
		Long: `Browse the cluster's current metadata as a tree of directories and files, as kafka-metadata-shell.sh
does. With --snapshot the metadata log is read from PATH: a log directory, its __cluster_metadata-0, or
a snapshot (.checkpoint) or segment (.log) in that. Otherwise it is read from the active controller
of a running cluster, by default that of localhost:9092.

Without a command the shell is interactive: help lists the commands, Tab completes, and the arrow keys
recall earlier input.`,
		Example: `  ottla metadata-shell ls /image
  ottla metadata-shell --bootstrap-server kafka-1:9092 cat /image/topics/byName/orders/0
  ottla metadata-shell --snapshot ottla-data/__cluster_metadata-0 tree /image/features`,
		Annotations: command.ReadAs(command.Argparse4j),
		RunE:        func(cmd *cobra.Command, args []string) error { return metadataShell(cmd.Context(), s, cmd, args) },
	}
	f := cmd.Flags()
	f.StringP("snapshot", "s", "", "a `path`: a log directory, the metadata log's directory, a snapshot, or a segment")
	f.StringP("bootstrap-server", "b", "", "a broker of a running cluster instead, `host:port[,host:port]`")
	f.String("bootstrap-controller", "", "a controller of a running cluster instead, `host:port[,host:port]`")
	f.String("command-config", "", "a properties `file` of client settings")
	f.SetInterspersed(false)
	return command.Declare(cmd, command.Prints)
}

func metadataShell(ctx context.Context, s *command.Streams, cmd *cobra.Command, args []string) error {
	if s.AsKafka && !command.Given(cmd, "snapshot") && !command.Given(cmd, "bootstrap-server") && !command.Given(cmd, "bootstrap-controller") {
		return command.Usage("give --snapshot, --bootstrap-server or --bootstrap-controller")
	}
	from, err := sourceOf(cmd)
	if err != nil {
		return err
	}
	l, err := from.ledger(ctx, s, nil)
	if err != nil {
		return err
	}
	sh := &shell{root: imageTree(l.End), dir: "/", out: s.Out}
	if len(args) > 0 {
		if !sh.run(args) {
			s.MarkIncomplete()
		}
		return nil
	}
	fmt.Fprintln(s.Out, "[ Kafka Metadata Shell ]")
	next := sh.lines(s)
	if in, ok := s.In.(*os.File); ok && in == os.Stdin && command.IsTerminal(in) {
		editor := liner.NewLiner()
		defer editor.Close()
		editor.SetCtrlCAborts(true)
		editor.SetTabCompletionStyle(liner.TabPrints)
		editor.SetWordCompleter(sh.complete)
		next = func() (string, error) {
			line, err := editor.Prompt(">> ")
			if strings.TrimSpace(line) != "" {
				editor.AppendHistory(line)
			}
			return line, err
		}
	}
	return sh.converse(s, next)
}

// lines reads what is typed where nobody edits it.
func (sh *shell) lines(s *command.Streams) func() (string, error) {
	in := bufio.NewScanner(s.In)
	return func() (string, error) {
		fmt.Fprint(s.Out, ">> ")
		if in.Scan() {
			return in.Text(), nil
		}
		fmt.Fprintln(s.Out)
		if err := in.Err(); err != nil {
			return "", err
		}
		return "", io.EOF
	}
}

// converse runs one line after the other. A line that fails counts for the exit code of a script, but not at a terminal.
func (sh *shell) converse(s *command.Streams, next func() (string, error)) error {
	for {
		line, err := next()
		if errors.Is(err, io.EOF) || errors.Is(err, liner.ErrPromptAborted) {
			return nil
		}
		if err != nil {
			return err
		}
		words := splitWords(line)
		if len(words) == 0 {
			continue
		}
		sh.history = append(sh.history, strings.TrimSpace(line))
		if len(words) == 1 && words[0] == "exit" {
			return nil
		}
		if !sh.run(words) && !command.IsTerminal(s.In) {
			s.MarkIncomplete()
		}
	}
}

// splitWords splits a line at blanks that are not in quotes.
func splitWords(line string) (words []string) {
	var word strings.Builder
	quote, begun := rune(0), false
	for _, r := range line + " " {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\''):
			quote, begun = r, true
		case quote == 0 && (r == ' ' || r == '\t'):
			if begun {
				words = append(words, word.String())
			}
			word.Reset()
			begun = false
		default:
			word.WriteRune(r)
			begun = true
		}
	}
	return words
}

// complete offers what the word at the cursor may become: a command, or a path.
func (sh *shell) complete(line string, pos int) (head string, completions []string, tail string) {
	runes := []rune(line)
	before, after := string(runes[:pos]), string(runes[pos:])
	at := strings.LastIndexByte(before, ' ') + 1
	head, word := before[:at], before[at:]
	if first := strings.Fields(head); len(first) == 0 || first[0] == "man" {
		for _, c := range shellCommands() {
			if strings.HasPrefix(c.name, word) {
				completions = append(completions, c.name+" ")
			}
		}
		return head, completions, after
	}
	folder, prefix := path.Split(word)
	e := sh.root.find(sh.absolute(folder))
	if e == nil {
		return head, nil, after
	}
	for _, name := range e.names() {
		if strings.HasPrefix(name, prefix) {
			end := " "
			if e.children[name].children != nil {
				end = "/"
			}
			completions = append(completions, folder+name+end)
		}
	}
	return head, completions, after
}
