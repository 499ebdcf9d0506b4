package cli

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// A server that is told to end while it begins does end. Its configuration comes through a pipe here, so that it is known where it is.
func TestSignalWhileServerBegins(t *testing.T) {
	dir := t.TempDir()
	text := fmt.Sprintf("process.roles=controller\nnode.id=1\nlisteners=CONTROLLER://127.0.0.1:0\ncontroller.listener.names=CONTROLLER\n"+
		"controller.quorum.bootstrap.servers=127.0.0.1:1\nlog.dirs=%s\n", filepath.Join(dir, "data"))
	properties, pipe := filepath.Join(dir, "server.properties"), filepath.Join(dir, "pipe")
	if err := os.WriteFile(properties, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if code := run(t.Context(), []string{"ottla", "storage", "format", "--standalone", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", properties}, nil, io.Discard, os.Stderr); code != 0 {
		t.Fatalf("format exits with %d", code)
	}
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}

	arrived := make(chan os.Signal, 1) // so that the signal ends no process
	signal.Notify(arrived, syscall.SIGTERM)
	defer signal.Stop(arrived)
	ended := make(chan int)
	go func() { ended <- run(t.Context(), []string{"ottla", "server", pipe}, nil, io.Discard, os.Stderr) }()
	f, err := os.OpenFile(pipe, os.O_WRONLY, 0) // when the server reads it
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-arrived
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	select {
	case code := <-ended:
		if code != 128+int(syscall.SIGTERM) {
			t.Errorf("the server exits with %d", code)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the server goes on though it was told to end")
	}
}
