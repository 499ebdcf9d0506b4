//go:build interop && linux

package clientsuites

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"regexp"
)

// kafkaPythonDamage matches only the check of testdata/service.py. The tests compare records in plain
// assertions, which look like any other.
var kafkaPythonDamage = regexp.MustCompile(`(?s)AssertionError: the node has crashed.{0,1000}`)

func pytestPattern(test string) string { return test }

// kafkaPython runs the integration tests. They start their own nodes, with the stand-ins in testdata.
func kafkaPython(b *bed) runner {
	output(b.t, "cp", "testdata/service.py", filepath.Join(b.sources, "test"))
	return b.pytest
}

func (b *bed) pytest(pattern string) results {
	report := filepath.Join(b.logs, "report.xml")
	// With the suite's own method, a test that hangs would end pytest without a report.
	cmd := b.command("venv/bin/python", "-m", "pytest", "-p", "no:cacheprovider", "--timeout-method=signal", "--junit-xml="+report, "-k", pattern, "test/integration")
	return b.record("suite", cmd, func(out string) results {
		text, err := os.ReadFile(report)
		if err != nil {
			b.t.Fatalf("%v\n%s", err, tail(out))
		}
		var parsed junitReport
		b.must(xml.Unmarshal(text, &parsed))
		return parsed.results()
	})
}
