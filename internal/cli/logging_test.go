package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestControllerLogFileAndPprof(t *testing.T) {
	t.Parallel()
	for enable, want := range map[string]int{"false": http.StatusNotFound, "true": http.StatusOK} {
		path := filepath.Join(t.TempDir(), "controller.log")
		c := startCluster(t, "--brokers", "1", "--controllers", "0", "--override", "ottla.log.format=json",
			"--override", "ottla.log.files=org.apache.kafka.controller="+path, "--override", "ottla.log.levels=org.apache.kafka.controller=info",
			"--override", "ottla.http.listener=127.0.0.1:0", "--override", "ottla.http.pprof.enable="+enable)
		_, addr, _ := strings.Cut(c.lines[0], "HTTP at ")
		for route, want := range map[string]int{"/debug/pprof/heap": want, "/debug/pprof/cmdline": http.StatusNotFound, "/": http.StatusNotFound} {
			resp, err := http.Get("http://" + addr + route)
			if err != nil {
				t.Fatal(err)
			}
			if resp.Body.Close(); resp.StatusCode != want {
				t.Errorf("pprof=%s: %s has status %d", enable, route, resp.StatusCode)
			}
		}
		c.stop() // fails if a line went to stderr
		text, _ := os.ReadFile(path)
		if n := strings.Count(string(text), "\n"); n == 0 || n != strings.Count(string(text), `"logger":"org.apache.kafka.controller"`) {
			t.Errorf("the controller's file has:\n%s", text)
		}
	}
}
