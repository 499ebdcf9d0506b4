// Package findings replays the seeds on which .ci/search has found a fault. The tests of the
// simulations call it. It never writes the list: the search appends to it.
package findings

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Replay runs each line of testdata/findings.txt in a new process of the running test binary. A line
// has the name of a test, and then the variables and flags that select its seed. # starts a comment.
func Replay(t *testing.T) {
	text, err := os.ReadFile("testdata/findings.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			t.Run(strings.Join(words, " "), func(t *testing.T) { replay(t, words[0], words[1:]) })
		}
	}
}

func replay(t *testing.T, test string, words []string) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+test+"$")
	cmd.Env = os.Environ()
	for _, word := range words {
		if strings.HasPrefix(word, "-") {
			cmd.Args = append(cmd.Args, word)
		} else {
			cmd.Env = append(cmd.Env, word)
		}
	}
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+test+" ") {
		t.Errorf("%s did not pass: %v\n%s", test, err, out)
	}
}
