package security

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

const (
	authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	// matrixFile is what Kafka 4.4.0 responds. TestMatrixOfKafka checks it, and rewrites it with -rewrite.
	matrixFile = "testdata/matrix.txt"
)

var resourceLetters = map[byte]int8{
	'T': acl.ResourceTopic, 'G': acl.ResourceGroup, 'C': acl.ResourceCluster, 'X': acl.ResourceTransactionalID,
	'U': acl.ResourceUser, 'K': acl.ResourceDelegationToken,
}

// matrixUsers are named after their ACLs: GRead_TRead may read groups and topics, and a leading "no"
// denies. There is one user for each single ACL and for each combination that some API needs.
var matrixUsers = strings.Fields(`nobody describer everything denied
	TRead TWrite TCreate TDelete TAlter TDescribe TDescribeConfigs TAlterConfigs
	GRead GDelete GDescribe GDescribeConfigs GAlterConfigs XWrite XDescribe UCreateTokens UDescribeTokens KDescribe
	CCreate CAlter CDescribe CClusterAction CDescribeConfigs CAlterConfigs CIdempotentWrite
	GRead_TRead GRead_TDescribe GDelete_TRead XWrite_TWrite XWrite_GRead XWrite_GRead_TRead TAll_noTDescribe TAll_noTRead`)

func aclsOf(user string) (list []protocol.CreateAclsRequestAclCreation) {
	const everything = "TAll_GAll_CAll_XAll_UAll_KAll"
	grants := strings.NewReplacer("nobody", "", "describer", "TDescribe_GDescribe_CDescribe_XDescribe", "everything", everything,
		"denied", everything+"_no"+strings.ReplaceAll(everything, "_", "_no")).Replace(user)
	for grant := range strings.FieldsSeq(strings.ReplaceAll(grants, "_", " ")) {
		grant, deny := strings.CutPrefix(grant, "no")
		c := protocol.CreateAclsRequestAclCreation{
			ResourceType: resourceLetters[grant[0]], ResourceName: "a-", ResourcePatternType: acl.Prefixed,
			Principal: "User:" + user, Host: "127.0.0.1", Operation: acl.ParseOperation(grant[1:]), PermissionType: acl.Allow,
		}
		if name, ok := map[byte]string{'C': acl.ClusterName, 'U': "User:a-owner", 'K': "*"}[grant[0]]; ok {
			c.ResourceName, c.ResourcePatternType = name, acl.Literal
		}
		if deny {
			c.PermissionType, c.Host = acl.Deny, "127.0.0.0/8"
		}
		list = append(list, c)
	}
	return list
}

func matrixSettings() []string {
	module := "plain." + plainModule + ` username=admin password="` + secret + `"`
	for _, user := range append([]string{"admin"}, matrixUsers...) {
		module += fmt.Sprintf(" user_%s=%q", user, secret)
	}
	settings := []string{
		authorizer, "super.users=User:admin", "delegation.token.secret.key=key", "inter.broker.listener.name=PLAINTEXT",
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN", "log.retention.ms=-1",
		"listener.name.plaintext." + module + ";", "listener.name.controller." + module + ";",
		"controller.quorum.append.linger.ms=0", "transaction.state.log.min.isr=1", "share.coordinator.state.topic.min.isr=1",
	}
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		settings = append(settings, topic+".replication.factor=1", topic+".num.partitions=1")
	}
	return settings
}

// Every API, as every user, gives Kafka's authorization errors and shows what Kafka shows: on a
// combined node, and where the broker forwards in envelopes.
func TestMatrix(t *testing.T) {
	t.Parallel()
	t.Run("combined", func(t *testing.T) {
		t.Parallel()
		c := servertest.New(t, matrixSettings()...)
		c.Format(t)
		c.Start(t)
		compareMatrix(t, runMatrix(t, c.Bootstrap, c.Controller))
	})
	t.Run("separate", func(t *testing.T) {
		t.Parallel()
		controllers, brokers := servertest.Nodes(t, 1, 1, matrixSettings()...)
		for _, n := range append(controllers, brokers...) {
			n.Format(t)
			n.Start(t)
		}
		compareMatrix(t, runMatrix(t, brokers[0].Bootstrap, controllers[0].Bootstrap))
	})
}

// compareMatrix compares the lines of the APIs that the node advertises. Each must be in the file.
func compareMatrix(t *testing.T, got []string) {
	t.Helper()
	text, err := os.ReadFile(matrixFile)
	check(t, err)
	want := map[string]string{}
	for line := range strings.Lines(string(text)) {
		request, outcomes, _ := strings.Cut(strings.TrimSpace(line), ": ")
		want[request] = outcomes
	}
	for _, line := range got {
		if request, outcomes, _ := strings.Cut(line, ": "); outcomes != want[request] {
			t.Errorf("%s\n got %s\nwant %s", request, outcomes, want[request])
		}
	}
	if t.Logf("%d of Kafka's %d requests, as %d users", len(got), len(want), len(matrixUsers)); len(got) < len(want) {
		t.Error("too few requests were compared")
	}
}

// runMatrix returns a line for each request, in the lowest and the highest version of each API.
func runMatrix(t *testing.T, brokerAddr, controllerAddr string) (lines []string) {
	t.Helper()
	w := newWorld(t, brokerAddr, controllerAddr)
	for _, listener := range []string{"broker", "controller"} {
		apis := w.send(listener, "admin", protocol.NewApiVersionsRequest(), 0).(*protocol.ApiVersionsResponse).ApiKeys
		slices.SortFunc(apis, func(a, b protocol.ApiVersionsResponseApiVersion) int { return cmp.Compare(a.ApiKey, b.ApiKey) })
		for _, served := range apis {
			api := protocol.Lookup(served.ApiKey)
			w.prepareAPI(api.Key)
			for _, version := range slices.Compact([]int16{api.Min, served.MaxVersion}) {
				seen := map[string]bool{}
				for _, v := range variantsOf(api.Key) {
					if body := string(w.encode(w.request(api.Key, version, v), version)); !seen[body] {
						seen[body] = true
						lines = append(lines, fmt.Sprintf("%s %s v%d %s: %s", listener, api.Name, version, v.name, w.askAll(listener, api.Key, version, v)))
					}
				}
			}
		}
	}
	return lines
}

// askAll returns the outcome of a user without ACLs, and the users with other outcomes.
func (w *world) askAll(listener string, key, version int16, v variant) string {
	var order []string
	users := map[string][]string{}
	for _, user := range matrixUsers {
		req := w.request(key, version, w.prepareRequest(listener, user, key, v))
		result := w.outcome(req, w.send(listener, user, req, version), version)
		if users[result] == nil {
			order = append(order, result)
		}
		users[result] = append(users[result], user)
	}
	for i, result := range order[1:] {
		order[i+1] = strings.Join(users[result], ",") + " " + result
	}
	return strings.Join(order, "; ")
}

// outcome sums up a response: all its error codes if one is about authorization, its authorized
// operations, and the resources that it shows beyond those of the request.
func (w *world) outcome(req protocol.Request, resp protocol.Response, version int16) string {
	if resp == nil {
		return "[closed]"
	}
	var codes, facts []string
	walk(reflect.ValueOf(resp), func(field string, n int64) {
		if strings.HasSuffix(field, "ErrorCode") && n != 0 {
			codes = append(codes, strings.Replace(kerr.Name(int16(n)), "_AUTHORIZATION_FAILED", "!", 1))
		} else if strings.HasSuffix(field, "AuthorizedOperations") && n != math.MinInt32 {
			facts = append(facts, fmt.Sprintf("ops=%x", n))
		}
	})
	if strings.Contains(strings.Join(codes, ""), "!") {
		facts = append(facts, codes...)
	}
	asked, shown := w.encode(req, version), w.encode(resp, version)
	for _, name := range []string{"a-topic", "z-topic", "a-doomed", "a-group", "z-group", "a-txn", "z-txn", "a-owner"} {
		if bytes.Contains(shown, []byte(name)) && !bytes.Contains(asked, []byte(name)) {
			facts = append(facts, name)
		}
		// In this one API Kafka shows the id of a denied topic, and Ottla does not.
		if id, ok := w.ids[name]; ok && req.APIKey() != protocol.KeyAlterShareGroupOffsets && bytes.Contains(shown, id[:]) && !bytes.Contains(asked, id[:]) {
			facts = append(facts, name+"-id")
		}
	}
	slices.Sort(facts)
	return fmt.Sprint(facts)
}

// walk visits the integer fields of a message.
func walk(v reflect.Value, visit func(field string, n int64)) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			walk(v.Index(i), visit)
		}
	case reflect.Struct:
		for field, x := range v.Fields() {
			if x.CanInt() {
				visit(field.Name, x.Int())
			}
			walk(x, visit)
		}
	}
}
