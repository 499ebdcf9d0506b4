package cli

import (
	"crypto/rand"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

func main() { os.Exit(Main(os.Args, os.Stdin, os.Stdout, os.Stderr)) }

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){
		"ottla": main, "kafka-topics.sh": main, "kafka-metadata-quorum.sh": main, "kafka-storage.sh": main,
		"kafka-server-start.sh": main, "kafka-server-stop.sh": main, "kafka-jmx.sh": main,
		"kafka-metadata-shell.sh": main,
	})
}

// eventually is exec, again and again until it succeeds: a broker learns a moment later than the controller of what was changed.
func eventually(ts *testscript.TestScript, _ bool, args []string) {
	for began := time.Now(); ts.Exec(args[0], args[1:]...) != nil; {
		if time.Since(began) > time.Minute {
			ts.Fatalf("%v does not succeed", args)
		}
	}
}

// settle waits until the broker at an address has applied all earlier changes: it makes one more, and waits for that.
func settle(ts *testscript.TestScript, _ bool, args []string) {
	configs := []string{"configs", "--bootstrap-server", args[0], "--client", rand.Text()}
	ts.Check(ts.Exec("ottla", append(configs, "--alter", "--add-config", "producer_byte_rate=1")...))
	for began := time.Now(); !strings.Contains(ts.ReadFile("stdout"), "producer_byte_rate"); {
		ts.Check(ts.Exec("ottla", append(configs, "--describe")...))
		if time.Since(began) > time.Minute {
			ts.Fatalf("the broker at %s does not apply a change", args[0])
		}
	}
}

// docs is the folder of the manual.
var docs, _ = filepath.Abs("../../docs")

// The stories in testdata/script show the tools as a user meets them.
func TestScripts(t *testing.T) {
	dump, err := filepath.Abs("testdata/dump")
	if err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"doc":        readDoc,
			"eventually": eventually,
			"settle":     settle,
			// envsubst puts the values of variables into files.
			"envsubst": func(ts *testscript.TestScript, _ bool, args []string) {
				for _, name := range args {
					ts.Check(os.WriteFile(ts.MkAbs(name), []byte(os.Expand(ts.ReadFile(name), ts.Getenv)), 0o644))
				}
			},
		},
		Setup: func(env *testscript.Env) error {
			env.Setenv("DUMP", dump)
			for _, name := range []string{"PORT", "CONTROLLER_PORT", "OTHER_PORT"} {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					return err
				}
				_, port, _ := net.SplitHostPort(l.Addr().String())
				env.Setenv(name, port)
				env.Defer(func() { l.Close() })
				if name != "OTHER_PORT" { // which is in use while the story runs
					l.Close()
				}
			}
			return nil
		},
	})
}
