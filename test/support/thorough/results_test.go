package thorough

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// toyRelease has two steps, of which code fails while the file broken exists.
const toyRelease = `set -euo pipefail
cache=$PWD/../cache
source .ci/steps.sh
source .ci/results.sh
step code "code"
reads[code]='test/code'
step_code() { echo ran code; test ! -e broken; echo after the check; }
step pages "pages"
reads[pages]='docs'
step_pages() { echo ran pages; }
case ${1:-} in
--status) print_status ;;
'') select_due ;;
*) select_steps "$@" ;;
esac
run_steps
`

func TestTheReleaseScriptRepeatsOnlyWhatIsOutdated(t *testing.T) {
	if err := exec.CommandContext(t.Context(), "bash", "-c", "declare -A a && git --version").Run(); err != nil {
		Lacks(t, "this test needs git and bash 4: %v", err)
	}
	clone := filepath.Join(t.TempDir(), "clone")
	if err := os.CopyFS(filepath.Join(clone, ".ci"), os.DirFS("../../../.ci")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(clone, ".ci", "toy"), []byte(toyRelease), 0o600); err != nil {
		t.Fatal(err)
	}
	const functions = `toy() { bash .ci/toy "$@"; }
		commit() { git add -A && git -c user.name=t -c user.email=t@example.com commit -qm change; }
		add() { for file; do mkdir -p "${file%/*}" && echo "$file" >"$file"; done && commit; }
		`
	for _, step := range []struct {
		commands, ran, want string
		passes              bool
	}{
		{"git init -q && mkdir test && commit && toy --status", "", `code +never run`, false},
		{"toy", "code pages", `total`, true},
		{"commit && toy", "", `code +passed +\w{12}\n`, true},
		{"echo text >page.md && commit && toy --status", "", `code +passed +\w+\npages +passed +\w+, changed since: page.md`, false},
		{"toy", "pages", `total`, true},
		{"touch broken && toy", "code pages", `code: the result is not recorded`, false},
		{"commit && toy", "code pages", `code +FAILED`, false},
		{"toy || cat ../cache/ottla-release/code.log test/release.tsv", "code code", `ran code\ncode\tFAILED\t`, true},
		{"rm broken && commit && toy code && toy --status", "code", `pages +passed +\w+, changed since: broken`, false},
		{"toy && toy --status", "pages", `pages +passed +\w+\n`, true},
		{"add test/other/a_test.go test/code2/a.go internal/a_test.go internal/testdata/a test/support/a_test.go && toy", "", `code +passed`, true},
		{"add test/code/testdata/a && toy", "code", `total`, true},
		{"add test/code/README.md docs/a.png && toy", "pages", `total`, true},
		{"add test/support/a.go && toy", "code pages", `total`, true},
		{"add internal/a.go && toy", "code pages", `total`, true},
		{"git mv internal/a.go test/other && commit && toy", "code pages", `total`, true},
		{"sed -i.old 's/after the check/done/' .ci/toy && commit && toy", "code", `total`, true},
		{"sed -i.old 's/-euo/-ueo/' .ci/toy && commit && toy", "code pages", `total`, true},
	} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", functions+step.commands)
		cmd.Dir = clone
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull)
		out, err := cmd.CombinedOutput()
		var ran []string
		for _, match := range regexp.MustCompile(`(?m)^ran (\w+)`).FindAllSubmatch(out, -1) {
			ran = append(ran, string(match[1]))
		}
		if strings.Join(ran, " ") != step.ran || (err == nil) != step.passes || !regexp.MustCompile(step.want).Match(out) {
			t.Fatalf("%s: %v, after the steps %v:\n%s", step.commands, err, ran, out)
		}
	}
}
