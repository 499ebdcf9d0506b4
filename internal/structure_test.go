// Package internal_test holds the picture of the packages as a text, and fails when the code says otherwise.
package internal_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// picture: "a < b" lets b import a and everything that a may import. NONE imports nothing of ours. A package stands on
// the right side once or several times; the rights add up. Names are below internal/ unless they begin with a slash.
// Arrows that are missing here are missing by intent: two packages that want each other lack a third noun, or the
// interface belongs to its consumer. Never loosened to fix a build.
const picture = `
NONE < duration < config, env, protocol, record, cli/command, security/refresh, controller/operation;
duration < moment < cli/command;
NONE < uuid, kerr, structures/tree, config, metadata/acl, logging, logging/logattr, /schemas;
uuid < condition;
NONE < logging/plural < mirror/cutover, backup/archive, cli/command;
logging/logattr, condition < env;
NONE < structures/striped < structures/latency, limits/quota, limits/admission, storage/stall, replica/purgatory;
structures/tree < timeline;
NONE < limits/pattern < config, coordinator, controller/configs, mirror;
NONE < env/awsauth;
env/awsauth, env < env/objectstore < env/real;
env < env/sim;
NONE < env/memnet;
NONE < env/bind < env/real, observe/monitor, observe/console;
/schemas < protocol/gen;

# bytes
metadata/acl < rpc;
env < limits/budget < rpc, storage/producer, coordinator;
limits/budget, uuid < traffic < rpc, cli/admin;
uuid < protocol/wire < protocol, metadata;
protocol, metadata, /schemas < protocol/protocoltest;
kerr < record;
env, protocol < rpc, limits/admission;
config < limits/quota < rpc;

# the log, and the quorum of the metadata log
NONE < storage/absence < storage;
record < storage/compaction;
uuid < storage/layout;
env, storage/layout < storage/filecache < storage/index;
env, config, storage/layout < storage/checkpoint;
record < storage/producer;
env, kerr, storage/layout < storage/space;
record, storage/index, storage/space < storage/segment;
storage/segment, storage/checkpoint, storage/producer < storage/check, storage;
storage/segment, storage/checkpoint < storage/kept < storage/check, storage/logdir;
env < clock < controller;
env < storage/stall, storage/logends;
record < storage/recent < storage;
env, structures/latency, storage/layout < storage/journal < storage/check;
storage/compaction, storage/stall, storage/logends, storage/journal < storage < storage/cleaner, storage/aside < storage/logdir;
env/real, config < storage/storagetest;
config, protocol < raft/voterset;
env, raft/voterset < raft/quorumstate;
env, metadata, protocol, record < raft/codec;
raft/codec, raft/voterset < raft/snapshot;
storage, raft/snapshot < raft/raftlog;
raft/raftlog, raft/quorumstate < raft/recovery;
raft/raftlog, raft/quorumstate, rpc, structures/latency < raft;

# what is in it
metadata/acl, uuid < metadata/mirrorledger < controller/configs, controller/acls, cli/dump;
kerr, protocol < protocol/mirrorapi < controller;
metadata < metadata/registration;
NONE < controller/placement, balance;
metadata/registration < controller/election;
kerr, metadata, protocol, timeline, logging/logattr < controller/operation;
controller/operation < controller/topicname, controller/features, controller/producerids, controller/credentials;
controller/operation, metadata/acl < controller/acls;
controller/operation, rpc < controller/quotas;
controller/operation, config < topicpolicy < controller/configs, mirror, mirror/source, backup/restore, cli/mirror, cli/partition, cli/topic, cli/configs;
controller/features, controller/topicname, config < controller/configs;
controller/features, controller/placement, config < controller/cluster;
controller/cluster, raft < controller/earlyfencing;
protocol < controller/demotion;
controller/cluster, controller/configs, controller/election, controller/demotion < controller/replication;
controller/replication, controller/earlyfencing, controller/producerids < controller;
controller/acls, controller/credentials, controller/quotas < controller;
raft, metadata/registration, structures/tree < image < observe/explain;
image < controller/balancer/ledger;
balance, controller, controller/balancer/ledger < controller/balancer < node;
balance, controller/balancer/ledger, metadata/mirrorledger < observe/explain;

# tiered storage
config, env < remotestore < tiered;
protocol, storage/checkpoint < tiered/catalog < tiered/objects;
storage, tiered/objects < tiered/reader;
image, tiered/catalog < tiered/metalog;
tiered/reader, tiered/metalog < tiered;

# partitions, and the coordinators over them, which get their log as an interface
env < replica/purgatory, replica/throttle;
protocol < replica/flow < replica;
NONE < replica/ackgate < replica;
kerr, uuid < replica/isr, replica/divergence < replica;
metadata/registration < replica/isr < observe/explain;
image, storage < replica/eventlog < replica;
limits/budget, structures/tree < replica/sessioncache < replica;
protocol, record < replica/compacted < replica;
protocol, storage < replica/logcopy;
replica/logcopy < replica/unmirrored < replica;
replica/logcopy, replica/throttle < replica/mover < replica;
storage/logdir, tiered, image, replica/purgatory, replica/throttle < replica < replica/fetcher;
storage < storage/scrub;
replica, storage/scrub < replica/repair < node;
env, record, protocol < coordinator;
coordinator < coordinator/memlog;
coordinator, rpc, config < coordinator/txn, coordinator/share;
protocol < coordinator/group/recordtype;
coordinator, config, coordinator/group/recordtype < coordinator/group/membership < coordinator/group/assignor < coordinator/group/consumer, coordinator/group/streams;
coordinator/group/assignor, coordinator/share < coordinator/group/sharegroup;
coordinator/group/consumer, coordinator/group/streams, coordinator/group/sharegroup < coordinator/group;
record, uuid < coordinator/deadletter < broker/topics;
coordinator/deadletter, coordinator/group/membership, coordinator/share, logging/plural < coordinator/sharepartition;

# TLS and SASL
NONE < security/jaas, security/principal, security/refresh;
security/refresh < security/oauth;
config < security/certs < security/oauth;
config < security/kerberos;
env/awsauth, security/kerberos, security/oauth, security/jaas, security/principal < security/sasl < security;

# mirrors
env < env/task < mirror;
metadata/acl, kerr, record, rpc < mirror/source;
protocol/mirrorapi < mirror/cutover;
metadata/mirrorledger < mirror/aclplan;
replica < mirror/deletions;
mirror/aclplan, mirror/cutover, mirror/deletions, mirror/source, security < mirror < node;

# backups
metadata/acl, uuid, env/task < backup/archive;
backup/archive, record < backup/cut;
backup/cut, mirror/source, metadata/mirrorledger < backup;
backup/archive, mirror/source < backup/upkeep;
backup/archive, metadata/mirrorledger, protocol/mirrorapi, mirror/cutover, mirror/source, storage/space < backup/restore;

# one process
image < telemetry < server;
telemetry < telemetry/otlp < node;
controller < broker/channel < broker/assignments, broker/lifecycle;
image < broker/assignments, broker/lifecycle;
broker/channel, replica < broker/alterpartition;
replica < broker/routing;
replica < broker/report < node;
replica, controller/balancer/ledger < broker/usage < node;
broker/channel, image, coordinator/group, coordinator/txn < broker/topics;
broker/topics, logging < broker/configadmin < server;
broker/topics, broker/routing, coordinator/sharepartition < broker/coordhost;
image < broker/replaced;
broker/alterpartition, broker/replaced, replica/fetcher < node;
limits/admission, security < server;
broker/assignments, broker/lifecycle, broker/coordhost < broker < server/authz < server;
storage, raft/raftlog, controller < format;
server, format < node;

# who makes processes
node, env/sim < sim;
node < observe/inspect < observe/monitor;
NONE < record/jsonline < observe/search, cli/console;
storage < observe/search < observe/inspect;
NONE < observe/amount < observe/order, observe/samples < observe/inspect;
uuid < observe/samples;
backup < observe/monitor;
observe/explain, logging/plural, topicpolicy < observe/diagnosis < observe/survey;
observe/diagnosis < observe/inspect;
observe/inspect, observe/survey, moment < observe/console;
env/real, protocol < env/process;
env/process, kerr < cluster/inject < cluster;
observe/monitor, observe/console, env/memnet, env/process < cluster < /ottlatest;

# the tools
NONE < cli/command, cli/java;
cli/command < cli/progress < cli/partition, cli/quorum;
cli/command, protocol, storage, security/sasl, controller/topicname, metadata/acl < cli/admin;
cli/admin, metadata/acl < cli/access;
cli/admin < cli/perf < cli;
NONE < cli/systemd < cli/serve;
cli/systemd, env/real, node < cli/founding < cli/serve, cli/quorum;
cli/admin, cli/founding < cli/setup < cli;
cli/admin, limits/budget < cli/safestop < cli/serve;
cli/admin < cli/committed < cli/compare, cli/mirror;
cli/admin, cli/progress < cli/compare < cli;
cli/admin, cli/progress, env/real, mirror/cutover, mirror/source, rpc, security < cli/mirror < cli;
cli/admin, cli/progress, balance < cli/rebalance < cli;
cli/admin, cli/progress, cli/serve, env/real, backup/restore, backup/upkeep, observe/monitor, remotestore < cli/backup < cli;
cli/admin < cli/transaction < cli/group;
coordinator < cli/group;
cli/admin, cli/java < cli/topic, cli/configs, cli/group, cli/console;
cli/configs < cli/access;
cli/admin, controller/placement, protocol, metadata/registration < cli/partition;
cli/admin, cli/java, protocol < cli/nodes;
cli/nodes, format, raft/recovery, env/real, storage/check, storage/logdir < cli/quorum;
cli/command, cli/java, metadata, protocol, record, storage/layout, /schemas < cli/dump;
cli/dump < cli/console;
cli/committed, cli/console, coordinator/deadletter, logging/plural < cli/dropped < cli/group;
observe/survey < cli/group < cli/health;
cli/group, topicpolicy < cli/usage < cli/metadatalog;
cli/quorum, cli/dump, cli/group, cli/health < cli/metadatalog;
config < kubeapi;
cli/setup, kubeapi < cli/kubernetes < cli;
broker/lifecycle, config, kubeapi, metadata < strimzi;
cli/nodes, cluster, strimzi, raft/recovery < cli/serve < cli/migrate < cli;
cli/access, cli/transaction, cli/topic, cli/configs, cli/group, cli/console, cli/partition, cli/metadatalog, cli/serve < cli;
sim, cli, /ottlatest < /cmd/ottla;
NONE < /site;
`

// cores run on queues of env: no goroutine and no channel of their own, and nothing of the outside but through env.
var cores = []string{"raft", "balance", "controller", "image", "timeline", "structures/tree", "coordinator", "replica", "storage", "tiered", "record", "metadata", "broker", "sim", "format", "node", "server", "server/authz", "limits/budget", "rpc", "protocol", "mirror"}

// forbidden imports, by path or by a path that ends in /..., in code that is not a test. What may have them is named in the same way.
var forbidden = []struct {
	imports, reason string
	but             []string // packages that may
}{
	{imports: "log", reason: "logs go through the slog.Logger of env"},
	{imports: "io/ioutil", reason: "it is deprecated"},
	{imports: "unsafe", reason: "only raw system calls were measured to need it (env/real/nowait_linux.go)", but: []string{"env/real"}},
	{imports: "C", reason: "the binary is static"},
	{imports: "testing", reason: "test code does not belong into the product", but: []string{"/ottlatest", "protocol/protocoltest", "storage/storagetest"}},
	{imports: "os/exec", reason: "the product starts no processes"},
	{imports: "net/http", reason: "the product speaks Kafka's protocol only", but: []string{"env/awsauth", "env/objectstore", "cli/serve", "observe/monitor", "observe/console", "strimzi", "kubeapi", "cli/kubernetes", "telemetry/otlp", "security/oauth"}},
	{imports: "syscall", reason: "the operating system is behind env", but: []string{"env/real", "env/bind", "env/memnet", "env/sim", "cli", "cli/serve"}},
	{imports: "math/rand", reason: "randomness comes from env, by seed", but: []string{"env/real", "env/sim"}},
	{imports: "math/rand/v2", reason: "randomness comes from env, by seed", but: []string{"env/real", "env/sim", "cli/partition", "cli/perf", "protocol/protocoltest"}},
	{imports: "net", reason: "the network is behind env", but: []string{"limits/admission", "security/certs", "security/kerberos", "config", "env/real", "env/bind", "env/memnet", "observe/monitor", "observe/console", "strimzi", "kubeapi", "cli/...", "/ottlatest"}},
	{imports: "github.com/twmb/franz-go/...", reason: "a client is for the tools; the server has a protocol of its own", but: []string{"cli/...", "security/sasl", "/ottlatest"}},
}

// dependencies are the modules of others in the product, each with where it may be used and why.
var dependencies = map[string]struct {
	by  []string
	why string
}{
	"github.com/klauspost/compress":         {[]string{"record", "backup/archive"}, "gzip, snappy and zstd, faster than the standard library's and with levels"},
	"github.com/pierrec/lz4/v4":             {[]string{"record"}, "lz4 frames"},
	"github.com/magiconair/properties":      {[]string{"config"}, "Java's properties files"},
	"golang.org/x/text":                     {[]string{"config", "security/certs", "security/principal"}, "case mapping, normalization and UTF-8 repair as Java has them"},
	"golang.org/x/term":                     {[]string{"cli/backup"}, "whether a person can answer a question"},
	"golang.org/x/sys":                      {[]string{"env/real"}, "fallocate, sendfile, flock"},
	"github.com/KimMachineGun/automemlimit": {[]string{"cli/serve"}, "the memory limit of cgroups v1 and v2"},
	"google.golang.org/protobuf":            {[]string{"telemetry/otlp"}, "the wire format of OTLP"},
	"github.com/coreos/go-systemd/v22":      {[]string{"cli/systemd"}, "readiness notifications, and detecting the journal"},
	"github.com/spf13/cobra":                {[]string{"cli/..."}, "sub-commands and help"},
	"github.com/go-json-experiment/json":    {[]string{"cli/console", "cli/setup", "record/jsonline"}, "JSON, read strictly and quickly; encoding/json takes doubled fields and changes invalid text"},
	"github.com/spf13/pflag":                {[]string{"cli/command"}, "flags as cobra has them"},
	"github.com/schollz/progressbar/v3":     {[]string{"cli/progress"}, "progress bars"},
	"github.com/peterh/liner":               {[]string{"cli/metadatalog"}, "editing, history and completion in the metadata shell"},
	"github.com/twmb/franz-go":              {[]string{"cli/...", "/ottlatest", "security/sasl"}, "the client of the tools, and the SCRAM client"},

	"github.com/prometheus/client_golang": {[]string{"observe/monitor"}, "the metrics endpoint, and the metrics of runtime and process"},
	"github.com/prometheus/client_model":  {[]string{"observe/monitor"}, "the samples that client_golang encodes"},
	"golang.org/x/net":                    {[]string{"observe/console", "observe/monitor", "strimzi", "/site"}, "a listener with a connection limit; parsing the built site"},
	"github.com/prometheus/procfs":        {[]string{"observe/monitor"}, "disk I/O of the process"},

	"github.com/pavlo-v-chernykh/keystore-go/v4":           {[]string{"security/certs"}, "JKS stores"},
	"github.com/minio/minio-go/v7":                         {[]string{"env/objectstore", "env/awsauth"}, "S3 requests, signatures and credentials"},
	"github.com/aws/smithy-go/aws-http-auth":               {[]string{"env/awsauth"}, "signatures for Amazon MSK, without further dependencies"},
	"github.com/Azure/azure-sdk-for-go/sdk/azcore":         {[]string{"env/objectstore"}, "the request pipeline of Azure's SDK"},
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity":     {[]string{"env/objectstore"}, "Azure's workload and managed identities"},
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob": {[]string{"env/objectstore"}, "Azure Blob requests; 1.8.4 would add Apache Arrow"},
	"golang.org/x/crypto":                                  {[]string{"security/certs"}, "checking the lengths in a JKS store; Kerberos needs the module anyway"},
	"golang.org/x/oauth2":                                  {[]string{"env/objectstore"}, "Google's credentials, without its storage SDK of 28 MB"},
	"github.com/xdg-go/scram":                              {[]string{"security/sasl"}, "the SCRAM server"},
	"github.com/go-jose/go-jose/v4":                        {[]string{"security/oauth"}, "JWT signatures and key sets, without further dependencies"},
	"github.com/jcmturner/gokrb5/v8":                       {[]string{"security/sasl", "security/kerberos"}, "Kerberos"},
	"github.com/jcmturner/gofork":                          {[]string{"security/sasl"}, "the ASN.1 dialect of the Kerberos library"},
}

const module = "github.com/ottla-io/ottla"

// source is a package as its files say.
type source struct {
	name      string // as in the picture
	dir       string
	doc       bool
	saysNever bool
	imports   map[string][]string // import path to the files, tests not counted
	threads   []string            // places of go statements and channels
}

func TestPackages(t *testing.T) {
	may := parsePicture(t)
	for _, p := range load(t) {
		if !p.doc {
			t.Errorf("%s has no package comment: say what it owns, who calls it and what it never does", p.dir)
		}
		if !p.saysNever && !strings.HasPrefix(p.name, "/") && !among(p.name, "protocol/gen", "protocol/protocoltest") {
			t.Errorf("the comment of %s does not say what the package never does", p.dir)
		}
		if strings.HasPrefix(p.name, "/test/") || strings.HasPrefix(p.name, "/bench") || strings.HasPrefix(p.name, "/examples") || p.name == "/packaging" {
			continue
		}
		if _, ok := may[p.name]; !ok && p.name != "" {
			t.Errorf("%s is not in the picture at the head of internal/structure_test.go: give it its place", p.dir)
			continue
		}
		for what, files := range p.imports {
			if own, ok := ours(what); ok && !may[p.name][own] {
				t.Errorf("%s imports %s: the picture has no arrow from %s down to %s", files[0], what, p.name, own)
			}
			for _, reason := range complaints(p.name, what) {
				t.Errorf("%s imports %s: %s", files[0], what, reason)
			}
		}
		if isCore(p.name) {
			for _, place := range p.threads {
				t.Errorf("%s: a core has no goroutine and no channel: it posts to a queue of env", place)
			}
		}
	}
}

// complaints says what is wrong with the import of something that is not ours.
func complaints(name, what string) (reasons []string) {
	for _, f := range forbidden {
		if among(what, f.imports) && !among(name, f.but...) {
			reasons = append(reasons, f.reason)
		}
	}
	first, _, _ := strings.Cut(what, "/")
	if _, own := ours(what); own || !strings.Contains(first, ".") {
		return reasons
	}
	for m, d := range dependencies {
		if what == m || strings.HasPrefix(what, m+"/") {
			if !among(name, d.by...) {
				reasons = append(reasons, fmt.Sprintf("%s is only for %s (%s)", m, strings.Join(d.by, ", "), d.why))
			}
			return reasons
		}
	}
	return append(reasons, "a new dependency needs a line with its reason in internal/structure_test.go")
}

// among says whether a path is one of a list, or below one that ends in /...
func among(name string, list ...string) bool {
	return slices.ContainsFunc(list, func(item string) bool {
		top, tree := strings.CutSuffix(item, "/...")
		return name == top || tree && strings.HasPrefix(name, top+"/")
	})
}

// The rules of this file can fail.
func TestComplaints(t *testing.T) {
	for _, c := range []struct {
		name, what string
		want       int
	}{
		{"raft", "net", 1}, {"config", "net", 0}, {"raft", "github.com/twmb/franz-go/pkg/kgo", 2}, {"cli", "github.com/twmb/franz-go/pkg/kgo", 0},
		{"cli/topic", "github.com/twmb/franz-go/pkg/kgo", 0}, {"client", "github.com/twmb/franz-go/pkg/kgo", 2}, {"cli/topic", "net/http", 1},
		{"record", "github.com/klauspost/compress/zstd", 0}, {"raft", "github.com/klauspost/compress/zstd", 1}, {"raft", "example.com/new", 1}, {"raft", "fmt", 0},
	} {
		if got := complaints(c.name, c.what); len(got) != c.want {
			t.Errorf("%s imports %s: %v", c.name, c.what, got)
		}
	}
	may := parsePicture(t)
	for _, c := range []struct {
		upper, lower string
		want         bool
	}{
		{"raft", "storage", true}, {"storage", "raft", false}, {"raft", "uuid", true}, {"image", "controller", false}, {"replica", "broker", false}, {"/cmd/ottla", "uuid", true},
	} {
		if may[c.upper][c.lower] != c.want {
			t.Errorf("%s may import %s: %t", c.upper, c.lower, !c.want)
		}
	}
}

func isCore(name string) bool {
	return slices.ContainsFunc(cores, func(c string) bool { return name == c || strings.HasPrefix(name, c+"/") })
}

// ours is the name in the picture of an import path of this module.
func ours(importPath string) (string, bool) {
	if importPath != module && !strings.HasPrefix(importPath, module+"/") {
		return "", false
	}
	return nameOf(strings.TrimPrefix(strings.TrimPrefix(importPath, module), "/")), true
}

func nameOf(dir string) string {
	if inner, ok := strings.CutPrefix(dir, "internal/"); ok {
		return inner
	}
	return "/" + dir
}

// parsePicture gives, for each package, what it may import: all that is below it.
func parsePicture(t *testing.T) map[string]map[string]bool {
	t.Helper()
	var lines []string
	for line := range strings.Lines(picture) {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	may := map[string]map[string]bool{}
	for rule := range strings.SplitSeq(strings.Join(lines, " "), ";") {
		levels := strings.Split(rule, "<")
		for i := 1; i < len(levels); i++ {
			for _, upper := range names(levels[i]) {
				if may[upper] == nil {
					may[upper] = map[string]bool{}
				}
				for _, lower := range names(levels[i-1]) {
					if lower == "NONE" {
						continue
					}
					if may[lower] == nil {
						t.Fatalf("the picture uses %q before it says what that may import", lower)
					}
					may[upper][lower] = true
					for below := range may[lower] {
						may[upper][below] = true
					}
				}
				if may[upper][upper] {
					t.Fatalf("the picture lets %q import itself", upper)
				}
			}
		}
	}
	return may
}

func names(list string) []string {
	var out []string
	for n := range strings.SplitSeq(list, ",") {
		if n = strings.TrimSpace(n); n != "" {
			out = append(out, n)
		}
	}
	return out
}

// load reads all packages of the module.
func load(t *testing.T) []*source {
	t.Helper()
	root := ".."
	packages := map[string]*source{}
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		base := d.Name()
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != root && (base == "testdata" || base == "tools" || strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_")):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(base, ".go"):
			return nil
		}
		rel, err := filepath.Rel(root, name)
		if err != nil {
			return err
		}
		dir := path.Dir(filepath.ToSlash(rel))
		p := packages[dir]
		if p == nil {
			p = &source{name: nameOf(dir), dir: dir, imports: map[string][]string{}}
			packages[dir] = p
		}
		return p.add(name, filepath.ToSlash(rel))
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(packages) < 20 {
		t.Fatalf("only %d packages found", len(packages))
	}
	delete(packages, "internal") // this test
	var all []*source
	for _, p := range packages {
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b *source) int { return strings.Compare(a.dir, b.dir) })
	return all
}

func (p *source) add(name, rel string) error {
	files := token.NewFileSet()
	f, err := parser.ParseFile(files, name, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	p.doc = p.doc || f.Doc != nil && len(strings.TrimSpace(f.Doc.Text())) > 20
	p.saysNever = p.saysNever || strings.Contains(strings.ToLower(f.Doc.Text()), "never")
	if strings.HasSuffix(rel, "_test.go") {
		return nil
	}
	for _, i := range f.Imports {
		what, err := strconv.Unquote(i.Path.Value)
		if err != nil {
			return err
		}
		p.imports[what] = append(p.imports[what], rel)
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.GoStmt, *ast.ChanType, *ast.SelectStmt:
			p.threads = append(p.threads, fmt.Sprintf("%s:%d", rel, files.Position(n.Pos()).Line))
		}
		return true
	})
	return nil
}
