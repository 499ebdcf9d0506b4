//go:build interop

package main

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// network is a network namespace.
type network struct{ *os.File }

func currentNetwork(t *testing.T) network {
	t.Helper()
	f, err := os.Open("/proc/thread-self/ns/net")
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return network{f}
}

// enter moves the calling goroutine into the namespace for good.
func (n network) enter() error {
	runtime.LockOSThread()
	return unix.Setns(int(n.Fd()), unix.CLONE_NEWNET)
}

type object = map[string]any

// engine is a stand-in for the part of the Docker API that Testcontainers uses. It runs the
// library's commands and files in unpacked roots. They share the test's network, so each port is
// published under its own number.
type engine struct {
	t       *testing.T
	network network

	mu        sync.Mutex
	changed   *sync.Cond
	unused    []container
	processes map[string]*process // of containers and of execs, by id
}

// process is a command in a container. The engine's lock guards it.
type process struct {
	engine    *engine
	container container
	request   createRequest
	cmd       *exec.Cmd
	output    []byte // in Docker's multiplexed format
	exited    bool
}

type createRequest struct {
	Image                string
	Env, Cmd, Entrypoint []string
	ExposedPorts         object
	Labels               object
}

func (p *process) Write(data []byte) (int, error) {
	p.engine.mu.Lock()
	defer p.engine.mu.Unlock()
	p.output = append(binary.BigEndian.AppendUint32(append(p.output, 1, 0, 0, 0), uint32(len(data))), data...)
	p.engine.changed.Broadcast()
	return len(data), nil
}

// startEngine returns the path of the socket of an engine that can create a number of containers.
func startEngine(t *testing.T, containers int) string {
	t.Helper()
	e := &engine{t: t, network: currentNetwork(t), processes: map[string]*process{}}
	e.changed = sync.NewCond(&e.mu)
	for range containers {
		e.unused = append(e.unused, newShellContainer(t))
	}
	socket := filepath.Join(t.TempDir(), "engine")
	l, err := net.Listen("unix", socket)
	check(t, err)
	server := &http.Server{Handler: e}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() {
		_ = server.Close()
		e.mu.Lock()
		defer e.mu.Unlock()
		for _, p := range e.processes {
			if p.kill(); t.Failed() {
				t.Logf("%s:\n%s", p.request.Cmd, p.output)
			}
		}
	})
	return socket
}

var apiPath = regexp.MustCompile(`^(?:/v[0-9.]+)?/([^/]+)(?:/([0-9]{64}))?(.*)$`)

func (e *engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	m := apiPath.FindStringSubmatch(r.URL.Path)
	w.Header().Set("Api-Version", "1.44")
	w.Header().Set("Content-Type", "application/json")
	var response any
	var err error
	if p := e.processes[m[2]]; p != nil {
		response, err = p.handle(w, r, m[2], m[1]+m[3])
	} else {
		response, err = e.handle(w, r, m[1]+m[3])
	}
	if err != nil {
		e.t.Errorf("%s %s: %v", r.Method, r.URL, err)
		http.Error(w, err.Error(), http.StatusNotImplemented)
	} else if response != nil {
		_ = json.NewEncoder(w).Encode(response) // the client reports a broken connection
	}
}

func (e *engine) handle(w http.ResponseWriter, r *http.Request, route string) (any, error) {
	switch {
	case route == "_ping":
		return nil, nil
	case route == "version", route == "info":
		return object{
			"ApiVersion": "1.44", "Version": "25.0.0", "ServerVersion": "25.0.0", "Os": "linux", "OSType": "linux",
			"OperatingSystem": "stand-in", "Arch": host.arch, "MemTotal": 1 << 30, "Labels": []string{}, "Runtimes": object{},
		}, nil
	case route == "images/json", route == "containers/json":
		return []object{}, nil
	case route == "networks":
		return []object{{"Name": "bridge"}}, nil
	case strings.HasSuffix(route, "/prune"):
		return object{}, nil
	case route == "images/"+shellImage+"/json":
		return object{"Id": "sha256:0", "Os": "linux", "Architecture": host.arch, "Created": "2026-01-01T00:00:00Z", "Config": object{}}, nil
	case route == "containers/create" && len(e.unused) > 0:
		c := e.unused[0]
		e.unused = e.unused[1:]
		return e.create(w, r, c)
	}
	return nil, errUnsupported
}

var errUnsupported = errors.New("the stand-in does not support this request")

func (e *engine) create(w http.ResponseWriter, r *http.Request, c container) (any, error) {
	id, p := fmt.Sprintf("%064d", len(e.processes)), &process{engine: e, container: c}
	if err := json.NewDecoder(r.Body).Decode(&p.request); err != nil {
		return nil, err
	}
	p.container.env = slices.Concat(c.env, p.request.Env)
	e.processes[id] = p
	w.WriteHeader(http.StatusCreated)
	return object{"Id": id}, nil
}

func (p *process) handle(w http.ResponseWriter, r *http.Request, id, route string) (any, error) {
	switch route {
	case "containers/json":
		return p.inspect(id), nil
	case "containers/start":
		w.WriteHeader(http.StatusNoContent)
		return nil, p.start()
	case "containers/archive":
		return nil, p.extract(r.URL.Query().Get("path"), r.Body)
	case "containers/logs":
		w.Header().Set("Content-Type", "application/vnd.docker.multiplexed-stream")
		follow := slices.Contains([]string{"1", "true"}, r.URL.Query().Get("follow"))
		p.stream(w, follow, http.NewResponseController(w).Flush)
	case "containers", "containers/stop", "containers/kill":
		p.kill()
		w.WriteHeader(http.StatusNoContent)
	case "containers/exec":
		return p.engine.create(w, r, p.container)
	case "exec/start":
		return nil, p.attach(w, r)
	case "exec/json":
		if !p.exited {
			return object{"Running": true}, nil
		}
		return object{"Running": false, "ExitCode": p.cmd.ProcessState.ExitCode()}, nil
	default:
		return nil, errUnsupported
	}
	return nil, nil
}

func (p *process) inspect(id string) object {
	ports := object{}
	for port := range p.request.ExposedPorts {
		number, _, _ := strings.Cut(port, "/")
		ports[number+"/tcp"] = []object{{"HostIp": "0.0.0.0", "HostPort": number}}
	}
	running := p.cmd != nil && !p.exited
	return object{
		"Id": id, "Name": "/kafka",
		"Config": object{
			"Hostname": "kafka", "Image": p.request.Image, "Env": p.container.env, "Tty": false,
			"Labels": p.request.Labels, "ExposedPorts": p.request.ExposedPorts,
		},
		"HostConfig": object{"NetworkMode": "bridge", "PortBindings": ports},
		"State": object{
			"Running": running, "Status": map[bool]string{true: "running", false: "exited"}[running],
			"StartedAt": "2026-01-01T00:00:00Z", "FinishedAt": "0001-01-01T00:00:00Z",
		},
		"NetworkSettings": object{"Ports": ports, "Networks": object{"bridge": object{"IPAddress": "127.0.0.1", "Gateway": "127.0.0.1"}}},
	}
}

// start runs the command from a thread that is in the test's network and lives as long as the command.
func (p *process) start() error {
	cmd := p.container.command(shell(slices.Concat(p.request.Entrypoint, p.request.Cmd)...))
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Setpgid = p, p, true
	started := make(chan error)
	go func() {
		err := p.engine.network.enter()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		_ = cmd.Wait() // exec/json reports the status
		p.engine.mu.Lock()
		defer p.engine.mu.Unlock()
		p.exited = true
		p.engine.changed.Broadcast()
	}()
	p.cmd = cmd
	return <-started
}

func (p *process) kill() {
	for p.cmd != nil && p.cmd.Process != nil && !p.exited {
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // the group may have just ended
		p.engine.changed.Wait()
	}
}

func (p *process) stream(w io.Writer, follow bool, flush func() error) {
	for sent := 0; ; p.engine.changed.Wait() {
		n, err := w.Write(p.output[sent:])
		sent += n
		if err != nil || flush() != nil || !follow || p.exited {
			return
		}
	}
}

func (p *process) attach(w http.ResponseWriter, r *http.Request) error {
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		return err
	}
	if err := p.start(); err != nil {
		return err
	}
	conn, out, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	status := "200 OK"
	if r.Header.Get("Upgrade") != "" {
		status = "101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp"
	}
	fmt.Fprintf(out, "HTTP/1.1 %s\r\nContent-Type: application/vnd.docker.raw-stream\r\n\r\n", status)
	p.stream(out, true, out.Flush)
	return conn.Close()
}

// extract renames each file into place, because the container polls for its start script.
func (p *process) extract(dir string, body io.Reader) error {
	body, err := decompressed(body)
	if err != nil {
		return err
	}
	for archive := tar.NewReader(body); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		data, err := io.ReadAll(archive)
		if err != nil {
			return err
		}
		path := p.container.path(filepath.Join("/", dir, h.Name))
		syscall.ForkLock.RLock() // a child that inherits the descriptor would make the script busy
		err = os.WriteFile(path+".new", data, h.FileInfo().Mode())
		syscall.ForkLock.RUnlock()
		if err != nil {
			return err
		}
		if err := os.Rename(path+".new", path); err != nil {
			return err
		}
	}
}

func decompressed(r io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(r)
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" {
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}
