//go:build interop

package kube

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

const patience = 15 * time.Minute // an emulated node is slow

// release is the chart in a namespace of its own, which enforces the restricted Pod Security Standard.
type release struct {
	t              *testing.T
	dir, namespace string
	job            string // of the last change
}

func newRelease(t *testing.T, namespace string) *release {
	if os.Getenv("KUBE_DIR") == "" {
		thorough.Lacks(t, "test/kube/run starts the Kubernetes for this test")
	}
	r := &release{t: t, dir: t.TempDir(), namespace: namespace}
	r.sh("kubectl create namespace $NAMESPACE")
	r.sh("kubectl label namespace $NAMESPACE pod-security.kubernetes.io/{enforce,warn}=restricted")
	t.Cleanup(func() {
		if t.Failed() {
			state, _ := r.try(`k get pods,pvc,jobs -o wide; k logs --prefix --tail 60 -l ottla.io/job; k logs --prefix --tail 60 -l ottla.io/cluster`)
			t.Log(state)
		}
	})
	return r
}

// try runs a script, in which k is kubectl, h is helm, and ottla runs in a pod. It returns all output.
func (r *release) try(script string) (string, error) {
	const prelude = `set -eo pipefail
k() { kubectl -n $NAMESPACE "$@"; }
h() { helm -n $NAMESPACE "$@"; }
ottla() { k exec -i ottla-${POD:-0} -- ottla "$@"; }
`
	cmd := exec.Command("bash", "-c", prelude+script)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "NAMESPACE="+r.namespace)
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// sh runs a script once. It must succeed, and print all patterns.
func (r *release) sh(script string, patterns ...string) string {
	r.t.Helper()
	output, err := r.try(script)
	if err == nil {
		err = match(output, patterns)
	}
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return output
}

// await repeats a script that changes nothing, until it succeeds and prints all patterns.
func (r *release) await(script string, patterns ...string) (output string) {
	r.t.Helper()
	poll.UntilSuccess(r.t, patience, script, func() (err error) {
		if output, err = r.try(script); err == nil {
			err = match(output, patterns)
		}
		if err != nil {
			<-time.After(3 * time.Second) // kubectl is expensive
			return fmt.Errorf("%w\n%s", err, output)
		}
		return nil
	})
	return output
}

func match(output string, patterns []string) error {
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(output) {
			return fmt.Errorf("the output lacks %q", pattern)
		}
	}
	return nil
}

// change runs a command that changes the release, and notes the Job that the StatefulSet then names.
func (r *release) change(script string) string {
	r.t.Helper()
	output := r.sh(script)
	r.job = r.sh(`k get statefulset ottla -o 'jsonpath={.metadata.annotations.ottla\.io/job}'`)
	return output
}

func (r *release) upgrade(flags string) {
	r.t.Helper()
	r.change(`h upgrade ottla "$KUBE_CHART" --reset-then-reuse-values ` + flags)
}

func (r *release) jobSays(patterns ...string) {
	r.t.Helper()
	r.await("k logs --tail -1 -l batch.kubernetes.io/job-name="+r.job, patterns...)
}

func (r *release) awaitJob() {
	r.t.Helper()
	r.sh(fmt.Sprintf("k wait --for=condition=Complete --timeout=%v job/%s", patience, r.job))
	r.t.Log("\n" + r.sh("k logs --tail -1 -l batch.kubernetes.io/job-name="+r.job))
}

// lives returns for each of some pods what changes when it is replaced or restarted.
func (r *release) lives(ids ...int) (all []string) {
	r.t.Helper()
	for _, id := range ids {
		all = append(all, r.sh(fmt.Sprintf("k get pod ottla-%d -o 'jsonpath={.metadata.uid} {.status.containerStatuses[0].restartCount}'", id)))
	}
	return all
}

func (r *release) expectUntouched(before []string, ids ...int) {
	r.t.Helper()
	if now := r.lives(ids...); strings.Join(now, ",") != strings.Join(before, ",") {
		r.t.Errorf("one of the pods %v has restarted: %q, and before %q", ids, now, before)
	}
}

func (r *release) awaitReady(ids ...int) {
	r.t.Helper()
	for _, id := range ids {
		r.await(fmt.Sprintf(`k get pod ottla-%d -o json | jq -e '.metadata.deletionTimestamp == null and
			any(.status.conditions[]; .type == "Ready" and .status == "True")'`, id))
	}
}

// install runs the commands that the chart's notes print, up to an application's first record.
func (r *release) install(flags string) {
	r.t.Helper()
	notes := r.change(`h install ottla "$KUBE_CHART" ` + flags)
	commands := regexp.MustCompile(`(?m)^  .*kubectl.*$`).FindAllString(notes, -1)
	r.t.Log("\n" + r.sh(strings.Join(commands, "\n"), "Done: all 3 pods", "Healthy", `(?m)^hello$`))
}
