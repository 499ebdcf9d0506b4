package main

import (
	"bufio"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// newShellContainer unpacks the shell image, and adds the files that an engine provides.
func newShellContainer(t testing.TB, env ...string) container {
	t.Helper()
	c := unpack(t, shellImageSuffix, env)
	hostname, err := os.Hostname()
	check(t, err)
	c.write("etc/hosts", "127.0.0.1 localhost kafka "+hostname+"\n")
	c.write("dev/null", "")
	check(t, os.Chmod(c.path("dev/null"), 0o666))
	return c
}

// shell turns a command line into one that is looked up on the image's PATH.
func shell(args ...string) []string { return append([]string{"/usr/bin/env"}, args...) }

// await repeats a health check until it passes.
func (m machine) await(args ...string) {
	m.t.Helper()
	m.run(append([]string{"/usr/bin/timeout", "120", "sh", "-c", `until "$@"; do sleep 0.05; done`, "sh"}, args...)...)
}

// refuses runs a command that must fail with one line, and returns that line.
func (m machine) refuses(args ...string) string {
	m.t.Helper()
	var stderr strings.Builder
	cmd := m.command(append([]string{"/usr/bin/timeout", "60"}, args...))
	cmd.Stderr = &stderr
	out, _ := cmd.Output()
	if cmd.ProcessState.ExitCode() != 1 || strings.Count(stderr.String(), "\n") != 1 {
		m.t.Errorf("%s: %s, want status 1 and one line:\n%s%s", args, cmd.ProcessState, out, &stderr)
	}
	m.t.Log(&stderr)
	return stderr.String()
}

func TestShellImageFiles(t *testing.T) {
	setUpImageTest(t)
	info, err := os.Stat(artifactPath(t, shellImageSuffix))
	check(t, err)
	if info.Size() > 40e6 {
		t.Errorf("the image has %d bytes, want at most 40 MB", info.Size())
	}
	c := newShellContainer(t)
	for _, name := range debianPackages {
		c.run(shell("test", "-s", "/usr/share/doc/"+name+"/copyright")...)
	}
	contains(t, c.run(shell("ls", "/usr/share/common-licenses")...), "GPL-2", "GPL-3", "LGPL-2.1")
	provided := strings.Fields(c.run(shell("busybox", "--list")...))
	for name := range strings.FieldsSeq(applets) {
		contains(t, " "+strings.Join(provided, " ")+" ", " "+name+" ")
	}
}

func TestShellImageHasOtherImagesPaths(t *testing.T) {
	setUpImageTest(t)
	c := newShellContainer(t)
	c.run(shell("touch", "/opt/kafka/testcontainers_start.sh")...)
	c.run(shell("touch", "/bitnami/kafka/data/file")...) // a new volume gets the owner of its directory
	contains(t, c.run(shell("bin/kafka-topics.sh", "--version")...), "4.4.0")
}

func TestComposeFilesOfOtherImages(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"apache", "confluent", "bitnami"} {
		t.Run(name, func(t *testing.T) {
			setUpImageTest(t)
			var file struct {
				Services map[string]struct {
					Environment map[string]string
					Command     []string
					Healthcheck struct{ Test []string }
				}
			}
			check(t, yaml.Unmarshal([]byte(readFile(t, "../test/containers/compose/"+name+".yaml")), &file))
			service, broker := file.Services["kafka"], newShellContainer(t)
			for name, value := range service.Environment {
				broker.env = append(broker.env, name+"="+value)
			}
			if service.Command != nil {
				broker.cmd = service.Command
			}
			stop := broker.start(broker.cmd...)
			broker.await("/bin/sh", "-c", service.Healthcheck.Test[1])
			contains(t, newShellContainer(t).run(file.Services["init"].Command...), "Created topic payments")
			broker.roundTrip(installed, "kafka:9092")
			stop()
			broker.start(broker.cmd...)
			broker.consume(installed, "kafka:9092")
		})
	}
}

func TestShellImageKeepsTheMinimalImagesVolume(t *testing.T) {
	setUpImageTest(t)
	c := newShellContainer(t, "KAFKA_CFG_NUM_PARTITIONS=1")
	check(t, os.Rename(c.path("bitnami"), c.path("hidden"))) // as in the minimal image
	stop := c.start(c.cmd...)
	c.roundTrip(installed, "localhost:9092")
	stop()
	check(t, os.Rename(c.path("hidden"), c.path("bitnami")))
	c.start(c.cmd...)
	c.consume(installed, "localhost:9092")
}

func TestShellImageRefusesBadInput(t *testing.T) {
	setUpImageTest(t)
	c := newShellContainer(t)
	check(t, os.Chown(c.path("var/lib/kafka/data"), 0, 0))
	for _, script := range []string{"/etc/kafka/docker/run", "/etc/confluent/docker/run"} {
		contains(t, c.refuses("env", "KAFKA_ZOOKEEPER_CONNECT=localhost:2181", script), "KAFKA_ZOOKEEPER_CONNECT", "KAFKA_PROCESS_ROLES")
		contains(t, c.refuses(script), "/var/lib/kafka/data", "chown")
	}
	contains(t, c.refuses("env", "KAFKA_CFG_ZOOKEEPER_CONNECT=localhost:2181", "ottla", "server"), "KAFKA_CFG_PROCESS_ROLES")
}

// BenchmarkShellImageStart measures the time from a script's start to the line that Testcontainers
// waits for, with an empty volume.
func BenchmarkShellImageStart(b *testing.B) {
	for name, script := range map[string]string{"apache": "/etc/kafka/docker/run", "confluent": "/etc/confluent/docker/run"} {
		b.Run(name, func(b *testing.B) {
			check(b, buildArtifacts())
			isolate(b)
			c := newShellContainer(b)
			for b.Loop() {
				cmd := c.command([]string{script})
				out, err := cmd.StdoutPipe()
				check(b, err)
				check(b, cmd.Start())
				for lines := bufio.NewScanner(out); !strings.Contains(lines.Text(), "Kafka Server started"); {
					if !lines.Scan() {
						b.Fatal("the node did not start")
					}
				}
				b.StopTimer()
				_, _ = cmd.Process.Kill(), cmd.Wait()
				c.run("/bin/sh", "-c", "cd /var/lib/kafka/data && rm -rf * .lock .kafka*")
				b.StartTimer()
			}
		})
	}
}
