package cli

import (
	"io"
	"runtime"
	"strings"
	"testing"
	"weak"
)

func TestAShellCompletesFixedValues(t *testing.T) {
	for line, first := range map[string]string{
		"acls --resource-pattern-type p":       "literal",
		"users add --client j":                 "java",
		"configs --entity-type b":              "broker-loggers",
		"console-consumer --isolation-level r": "read_uncommitted",
		"leader-election --election-type p":    "preferred",
		"server --log-level d":                 "debug",
	} {
		expectResult(t, "ottla __complete "+line, 0, "^"+first+`\n.*:4`)
		expectResult(t, "ottla __completeNoDesc "+line, 0, "^"+first+`\n.*:4`)
	}
}

func TestACommandLineLeavesNoCommandsInMemory(t *testing.T) {
	stdin := strings.NewReader("") // every command refers to it
	reference := weak.Make(stdin)
	if code := run(t.Context(), []string{"ottla", "version"}, stdin, io.Discard, io.Discard); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	runtime.GC()
	if reference.Value() != nil {
		t.Error("the commands are still reachable")
	}
}
