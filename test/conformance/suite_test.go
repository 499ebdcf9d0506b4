//go:build interop && linux

package conformance

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

var (
	quick   = flag.Bool("quick", false, "run only the classes marked quick")
	cases   = flag.String("cases", "", "run only the methods whose CLASS#METHOD has this `regexp`")
	kafka   = flag.Bool("kafka", false, "run against Kafka, where every failure is reported")
	binary  = flag.String("ottla", "", "the `binary` to test; without it, the checkout is built")
	results = flag.String("results", "", "keep logs and results in this `directory`, and skip the methods and classes that it has")
	stop    = flag.Duration("stop-after", 24*time.Hour, "start no method or class after this time; a later run with the same -results resumes")
	lanes   = flag.Int("lanes", 8, "methods that run at once")
)

// serialJVMs run the classes that need a JVM to themselves.
// Connect's get JVMs in which no other test has changed the login, and more of them, because they mostly wait.
const serialJVMs, connectJVMs = 3, 5

// These keep a run from passing although its cases were skipped.
const minPassed, minPassedQuick = 1550, 450

func TestMain(m *testing.M) { servertest.Main(m) }

func TestKafkasSuite(t *testing.T) {
	dir := *results
	if dir == "" {
		dir = t.TempDir()
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, log := range unfinished(dir) { // of an interrupted run: their methods run again
		if err := os.Remove(log); err != nil {
			t.Fatal(err)
		}
	}
	parallel, serial := readClasses(t, *quick)
	classes := slices.Concat(parallel, serial)
	s := suite{classPath: build(t, classes), binary: *binary, cases: *cases, results: dir, deadline: time.Now().Add(*stop)}
	if s.binary == "" && !*kafka {
		s.binary = servertest.Binary(t)
	}
	s.runAll(t, parallel, serial)
	for _, log := range unfinished(dir) {
		t.Errorf("%s did not finish:\n%s", filepath.Base(log), logTail(log))
	}
	passed, unexpected := judge(t, readResults(t, dir))
	s.checkFailures(t, classes, unexpected)
	want := minPassed
	if *quick {
		want = minPassedQuick
	}
	if *cases != "" {
		want = 1
	}
	if passed+len(unexpected) < want { // checkFailures has judged the unexpected ones
		t.Errorf("%d cases passed, and at least %d must", passed, want)
	}
}

// build compiles the harness and rewrites Kafka's classes. It returns the class path.
func build(t *testing.T, testClasses []string) string {
	libs, err := exec.Command("../interop/libs.sh", "conformance").Output()
	if err != nil {
		t.Fatalf("fetch Kafka's test jars: %v", err)
	}
	jars, classes := strings.TrimSpace(string(libs)), t.TempDir()
	resources, _ := filepath.Abs("java/resources")
	classPath := resources + ":" + classes + ":" + filepath.Join(jars, "*")
	sources, _ := filepath.Glob("java/conformance/*.java")
	servertest.Run(t, "", "javac", append([]string{"-J-XX:TieredStopAtLevel=1", "-proc:none", "-Xlint:rawtypes,unchecked", "-cp", classPath, "-d", classes}, sources...)...)
	patcher := []string{"-XX:TieredStopAtLevel=1", "-cp", classPath, "conformance.Patcher", jars, classes}
	servertest.Run(t, "", "java", append(patcher, testClasses...)...)
	return classPath
}

type suite struct {
	classPath, results string
	binary, cases      string // as their flags
	deadline           time.Time
}

func (s suite) runAll(t *testing.T, parallel, serial []string) {
	s.run(t, 1, *lanes, parallel)
	isConnect := func(class string) bool { return strings.HasPrefix(class, "org.apache.kafka.connect.") }
	isOther := func(class string) bool { return !isConnect(class) }
	s.run(t, min(serialJVMs, *lanes), 1, slices.DeleteFunc(slices.Clone(serial), isConnect))
	s.run(t, min(connectJVMs, *lanes), 1, slices.DeleteFunc(slices.Clone(serial), isOther))
}

// run runs classes on several JVMs, which share the work among them.
func (s suite) run(t *testing.T, jvms, lanes int, classes []string) {
	if len(classes) == 0 || time.Now().After(s.deadline) {
		return
	}
	var wg sync.WaitGroup
	for range jvms {
		cmd := s.jvm(t, lanes, classes)
		wg.Go(func() {
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("the JVM of the tests failed: %v\n%s", err, out)
			}
		})
	}
	wg.Wait()
}

// jvm runs in new network and process namespaces: the tests use fixed ports and can reach only their
// own loopback, and no node outlives them.
func (s suite) jvm(t *testing.T, lanes int, classes []string) *exec.Cmd {
	args := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-root-user")
	}
	work := t.TempDir()
	args = append(args, "sh", "-c", `ip link set lo up && exec "$@"`, "sh",
		"java", "-ea", "-da:org.mockito...", "-Xmx3g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Djava.io.tmpdir="+work, "-Dlog4j2.configurationFile=conformance-log4j2.properties",
		"-cp", s.classPath)
	if !*kafka {
		binary, _ := filepath.Abs(s.binary)
		args = append(args, "-Dottla.binary="+binary)
	}
	results, _ := filepath.Abs(s.results)
	args = append(args, "conformance.Runner", results, strconv.Itoa(lanes), fmt.Sprint(int(time.Until(s.deadline).Seconds())), s.cases)
	cmd := exec.CommandContext(t.Context(), "unshare", append(args, classes...)...)
	cmd.Dir = work
	return cmd
}

// unfinished lists the logs of methods and classes that have no result.
func unfinished(dir string) []string {
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	return slices.DeleteFunc(logs, func(log string) bool {
		_, err := os.Stat(strings.TrimSuffix(log, ".log") + ".result")
		return err == nil
	})
}
