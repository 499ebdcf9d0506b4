package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/kubeapi"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// model stands for Kubernetes and for the tools that the Job runs, so that a Job can be killed after each of its changes.
// test/kube has the real ones.
type model struct {
	t   *testing.T
	api api

	mu sync.Mutex
	modelState
}

type modelState struct {
	pods     int
	brokers  map[int]modelBroker // the registered ones
	notes    map[string]string   // by claim, its cordonAnnotation
	removing []string            // the brokers of an unfinished rebalance
	changes  int                 // that the Job may still make before it is killed; negative for any number
	isSafe   bool                // what safe-to-stop says
	deleted  []string
}

type modelBroker struct{ isCordoned, isEmpty bool }

func newModel(t *testing.T) *model {
	m := &model{t: t}
	server := httptest.NewTLSServer(m)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	for name, text := range map[string][]byte{"token": []byte("token"), "ca.crt": certs.EncodeCertificates(server.Certificate())} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m.api = api{kubeapi.Account{Address: server.Listener.Addr().String(), Dir: dir}, shop.namespace}
	return m
}

func (m *model) newJob(replicas int) *job {
	return &job{Streams: &command.Streams{Out: io.Discard, RunTool: m.runTool}, release: shop, api: m.api, goal: goal{Replicas: replicas}}
}

// with runs a function under the lock.
func (m *model) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (s *modelState) mayChange() bool {
	if s.changes == 0 {
		return false
	}
	s.changes--
	return true
}

func (m *model) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var object struct {
		claim
		scale
	}
	_ = json.NewDecoder(r.Body).Decode(&object) // a GET has no body
	switch name := path.Base(r.URL.Path); {
	case r.Method == http.MethodGet && strings.HasPrefix(name, "data-"):
		fmt.Fprintf(w, `{"metadata": {"uid": "u", "annotations": {%q: %q}}}`, cordonAnnotation, m.notes[name])
	case r.Method == http.MethodGet: // a pod that was scaled away
		http.NotFound(w, r)
	case !m.mayChange():
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodDelete:
		m.deleted = append(m.deleted, name)
	case name == "scale":
		m.scaleTo(object.Spec.Replicas)
	default:
		m.notes[name] = object.Metadata.Annotations[cordonAnnotation]
	}
}

func (m *model) scaleTo(pods int) {
	for id := pods; id < m.pods; id++ {
		if !m.brokers[id].isEmpty {
			m.t.Errorf("pod %d is scaled away with its replicas", id)
		}
	}
	for id := m.pods; id < pods; id++ {
		if _, isRegistered := m.brokers[id]; !isRegistered {
			m.brokers[id] = modelBroker{}
		}
	}
	m.pods = pods
}

func (m *model) runTool(_ context.Context, args ...string) (output string, code int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	args = args[:len(args)-2] // without the login
	switch line := strings.Join(args, " "); {
	case strings.HasPrefix(line, "cluster list-endpoints"):
		for id := range m.brokers {
			output += fmt.Sprintln(id, shop.host(id))
		}
	case strings.HasPrefix(line, "cluster safe-to-stop") && m.isSafe, line == "rebalance" && m.removing == nil:
	case line == "rebalance":
		output = "To resume it: ottla rebalance --remove-brokers " + strings.Join(m.removing, ",") + " --execute"
	case strings.HasPrefix(line, "cluster safe-to-stop"), !m.mayChange():
		return "", 1
	case line == "rebalance --cancel":
		m.removing = nil
	case strings.HasPrefix(line, "rebalance --remove-brokers"):
		m.removing = strings.Split(args[2], ",")
		m.edit(m.removing, func(b *modelBroker) { b.isCordoned = true })
		if !m.mayChange() {
			return "", 1
		}
		m.edit(m.removing, func(b *modelBroker) { b.isEmpty = true })
		m.removing = nil
	case strings.HasSuffix(line, "--delete-config cordoned.log.dirs"):
		m.edit(args[3:4], func(b *modelBroker) { *b = modelBroker{} }) // and it gets replicas again
	case strings.HasPrefix(line, "cluster unregister"):
		id, _ := strconv.Atoi(args[3])
		delete(m.brokers, id)
	default:
		m.t.Errorf("the model lacks ottla %s", line)
	}
	return output, 0
}

func (m *model) edit(ids []string, change func(*modelBroker)) {
	for _, text := range ids {
		id, _ := strconv.Atoi(text)
		b := m.brokers[id]
		change(&b)
		m.brokers[id] = b
	}
}

// resize takes the steps of a Job whose pods are all ready, and reports whether it was done before it was killed.
func (m *model) resize(replicas, changes int) (isDone bool) {
	j := m.newJob(replicas)
	m.with(func() { m.changes = changes })
	for range 3 { // a step ends when it has scaled
		m.with(func() { j.set.Spec.Replicas = m.pods })
		step := j.resize
		if j.set.Spec.Replicas < replicas {
			step = j.scale
		}
		if step(m.t.Context()) == nil {
			return true
		}
	}
	return false
}

func TestAShrinkCanBeReplacedAfterEachOfItsChanges(t *testing.T) {
	const pods = 5
	m := newModel(t)
	for second := voterCount; second <= pods; second++ {
		for changes, isDone := 0, false; !isDone && !t.Failed(); changes++ {
			m.with(func() {
				m.modelState = modelState{brokers: map[int]modelBroker{}, notes: map[string]string{}}
				m.scaleTo(pods)
			})
			isDone = m.resize(voterCount, changes)
			hasEnded := m.resize(second, -1)
			m.with(func() {
				isCordoned := slices.ContainsFunc(slices.Collect(maps.Values(m.brokers)), func(b modelBroker) bool { return b.isCordoned })
				if !hasEnded || m.pods != second || len(m.brokers) != second || isCordoned || m.removing != nil {
					t.Errorf("after %d changes of a shrink, a Job for %d pods leaves %+v; done: %t", changes, second, m.modelState, hasEnded)
				}
			})
		}
	}
}

func TestOnlyAPodThatCertainlyServesNobodyGoesWithoutSafeToStop(t *testing.T) {
	const podIP = "127.90.95.1"
	m := newModel(t)
	for name, c := range map[string]struct {
		status   int // of the probe; with 0, the connection closes
		mayServe bool
	}{
		"it serves": {http.StatusOK, true}, "it says that it does not": {http.StatusServiceUnavailable, false},
		"a proxy responds": {http.StatusBadGateway, true}, "it is silent": {0, true},
	} {
		listener, err := net.Listen("tcp", net.JoinHostPort(podIP, httpPort))
		if err != nil {
			thorough.Lacks(t, "this test needs the pods' port on a second loopback address: %v", err)
		}
		node := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(c.status)
		})}}
		node.Start()
		for _, isSafe := range []bool{false, true} {
			m.with(func() { m.modelState = modelState{changes: -1, isSafe: isSafe} })
			j, pods := m.newJob(voterCount), podsOf(t, "old:ready old:waiting old:ready")
			j.set.Status.UpdateRevision = "new"
			pods[1].Status.PodIP = podIP
			wait := j.replaceBroken(t.Context(), pods)
			m.with(func() {
				if slices.Equal(m.deleted, []string{"ottla-1"}) != (isSafe || !c.mayServe) {
					t.Errorf("%s, and safe-to-stop says %t: the Job has deleted %v: %v", name, isSafe, m.deleted, wait)
				}
			})
		}
		node.Close()
	}
}
