package main

import (
	"os/exec"
	"regexp"
	"testing"
)

func TestRunScriptsExportTheirArguments(t *testing.T) {
	const show = `echo "$(printenv KAFKA_A), $*"`
	for script, want := range map[string]string{
		"etc/kafka/docker/run":     "x = y, --override listeners=L\n",
		"etc/confluent/docker/run": "x = y, --override listeners=L\n",
	} {
		upToTheStart := regexp.MustCompile(`(?m)^(exec ottla|/etc/confluent).*`).ReplaceAllLiteralString(imageScripts[script], show)
		out, err := exec.Command("bash", "-c", upToTheStart, "run", "KAFKA_A=x = y", "B=", "--override", "listeners=L").CombinedOutput()
		if string(out) != want {
			t.Errorf("%s: %q, want %q: %v", script, out, want, err)
		}
	}
}
