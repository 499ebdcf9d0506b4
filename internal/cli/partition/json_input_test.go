package partition

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// everyField is a file that all tools accept.
const everyField = `{
"version": 1
,"topics": [{"topic":"t"}]
,"partitions": [{"x":0
,"topic": "t"
,"partition": 2
,"offset": 5
,"replicas": [1]
,"log_dirs": ["/d"]
}]}`

// readWith reads a file as a tool does and describes the result.
func readWith(t *testing.T, tool, text string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input.json")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := withFiles(path)
	switch tool {
	case "delete":
		offsets, err := deletionOffsets(path)
		return fmt.Sprint(offsets), err
	case "elect":
		partitions, err := electionPartitions(cmd)
		return fmt.Sprint(partitions), err
	case "generate":
		_, topics, err := (&reassignment{cmd: cmd}).generateArguments()
		return fmt.Sprint(topics), err
	}
	p, err := (&reassignment{cmd: cmd}).readPlan()
	return fmt.Sprint(p), err
}

func withFiles(path string) *cobra.Command {
	cmd := &cobra.Command{}
	cmd.Flags().String("broker-list", "1", "")
	cmd.Flags().String("topic", "", "")
	for _, name := range []string{"path-to-json-file", "topics-to-move-json-file", "reassignment-json-file"} {
		cmd.Flags().String(name, path, "")
		cmd.Flags().Lookup(name).Changed = true
	}
	return cmd
}

func TestABadFieldIsAnErrorThatNamesIt(t *testing.T) {
	bad := []string{"null", "true", `""`, "1.5", "-2", "99999999999999999999", "{}", "[null]", "[1.5]", "[-1]", "[4294967297]"}
	for tool, fields := range map[string][]string{
		"delete": {"version", "topic", "partition", "offset"}, "elect": {"topic", "partition"},
		"reassign": {"version", "topic", "partition", "replicas", "log_dirs"}, "generate": {"version", "topics"},
	} {
		expect := func(field, text string) {
			if got, err := readWith(t, tool, text); err == nil || !strings.Contains(err.Error(), field) || strings.Contains(err.Error(), "not valid JSON") {
				t.Errorf("%s: %s, %v from\n%s", tool, got, err, text)
			}
		}
		for _, field := range fields {
			line := regexp.MustCompile(`("` + field + `": ).*`)
			for _, value := range bad {
				expect(field, line.ReplaceAllString(everyField, "${1}"+value))
			}
			expect(field, line.ReplaceAllString(everyField, "$0,$0"))
			if field != "version" && field != "log_dirs" {
				expect(field, line.ReplaceAllString(everyField, `"other":0`))
			}
		}
		if tool != "generate" {
			expect("partitions", `{}`)
			expect("partitions", `{"partitions":null}`)
		}
	}
}

func TestWindowsEncodingsReadLikeTheCleanFile(t *testing.T) {
	utf16 := "\xff\xfe" + strings.Join(strings.Split(everyField, ""), "\x00") + "\x00"
	for _, tool := range []string{"delete", "elect", "generate", "reassign"} {
		want, _ := readWith(t, tool, everyField)
		for _, text := range []string{"\ufeff" + everyField, utf16} {
			if got, err := readWith(t, tool, text); err != nil || got != want {
				t.Errorf("%s: %s, %v; want %s", tool, got, err, want)
			}
		}
	}
}

// An unset shell variable must not turn an unclean election of some partitions into one of all.
func TestAnEmptyFileNameDoesNotMeanAllPartitions(t *testing.T) {
	if _, err := electionPartitions(withFiles("")); err == nil {
		t.Error("no error")
	}
}
