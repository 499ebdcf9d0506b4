//go:build interop

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

const (
	apiHost        = "10.77.0.1"
	accountDir     = "var/run/secrets/kubernetes.io/serviceaccount/"
	serverConfig   = "opt/kafka/custom-config/server.config"
	strimziRun     = "/opt/kafka/kafka_run.sh"
	strimziPodName = "shop-pool-%d"
)

func podHost(id int) string { return fmt.Sprintf(strimziPodName+".shop-kafka-brokers.kafka.svc", id) }
func podIP(id int) string   { return fmt.Sprint("10.77.0.", 10+id) }

// kubernetes is an API server with etcd, on a bridge in the test's own network namespace.
type kubernetes struct {
	machine
	network network
}

func startKubernetes(t *testing.T) kubernetes {
	t.Helper()
	k := kubernetes{newWorkspace(t, "../test/containers/compose"), currentNetwork(t)}
	k.run("sh", "-ec", `
		ip link add bridge0 type bridge; ip address add `+apiHost+`/24 dev bridge0; ip link set bridge0 up
		new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
		$new -keyout ca.key -out ca.crt -subj /CN=ca
		$new -keyout stranger.key -out stranger.crt -subj /CN=stranger
		issue() { $new -CA ca.crt -CAkey ca.key -keyout $1.key -out $1.crt -subj /O=io.strimzi/CN=$1 -addext subjectAltName=$2; }
		issue api IP:`+apiHost+`; issue operator DNS:operator
		for i in 0 1 2; do issue shop-pool-$i DNS:shop-pool-$i.shop-kafka-brokers.kafka.svc,IP:10.77.0.1$i; done
		echo admin-token,admin,1,system:masters >tokens.csv`)
	k.start(*tools+"/conda/bin/etcd", "--data-dir=etcd", "--log-level=error", "--unsafe-no-fsync",
		"--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
	k.start(*tools+"/conda/bin/kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address="+apiHost,
		"--advertise-address="+apiHost, "--tls-cert-file=api.crt", "--tls-private-key-file=api.key", "--token-auth-file=tokens.csv",
		"--authorization-mode=RBAC", "--service-account-issuer=test", "--service-account-key-file=api.crt",
		"--service-account-signing-key-file=api.key", "--service-cluster-ip-range=10.78.0.0/24")
	k.await("curl", "-sf", "--cacert", "ca.crt", "--oauth2-bearer", "admin-token", "https://"+apiHost+":6443/readyz")
	return k
}

// create posts an object, and returns the response.
func (k kubernetes) create(collection, name string, body object) string {
	k.t.Helper()
	body["metadata"] = object{"name": name}
	text, err := json.Marshal(body)
	check(k.t, err)
	return k.pipe(string(text), "curl", "-sS", "--fail-with-body", "--cacert", "ca.crt", "--oauth2-bearer", "admin-token",
		"--json", "@-", "https://"+apiHost+":6443"+collection)
}

func (k kubernetes) createSecret(name string, files ...string) {
	k.t.Helper()
	data := object{}
	for _, file := range files {
		data[file] = readFile(k.t, k.path(file))
	}
	k.create("/api/v1/namespaces/kafka/secrets", name, object{"stringData": data})
}

// createResources creates what the operator would, and returns the token of the pods' account.
func (k kubernetes) createResources() string {
	k.t.Helper()
	const core, rbac = "/api/v1/namespaces/kafka/", "/apis/rbac.authorization.k8s.io/v1/namespaces/kafka/"
	k.create("/api/v1/namespaces", "kafka", object{})
	k.create(core+"configmaps", "tuning", object{"data": object{"replicas": "3"}})
	k.createSecret("shop-cluster-ca-cert", "ca.crt")
	k.createSecret("shop-cluster-ca", "ca.key")
	readable := []string{"tuning", "shop-cluster-ca-cert", "absent"}
	for id := range 3 {
		name := fmt.Sprintf(strimziPodName, id)
		k.createSecret(name, name+".crt", name+".key")
		readable = append(readable, name)
	}
	k.create(core+"serviceaccounts", "shop-kafka", object{})
	k.create(rbac+"roles", "shop-kafka", object{"rules": []object{
		{"apiGroups": []string{""}, "resources": []string{"secrets", "configmaps"}, "resourceNames": readable, "verbs": []string{"get"}},
	}})
	k.create(rbac+"rolebindings", "shop-kafka", object{
		"roleRef":  object{"kind": "Role", "name": "shop-kafka"},
		"subjects": []object{{"kind": "ServiceAccount", "name": "shop-kafka", "namespace": "kafka"}},
	})
	var response struct{ Status struct{ Token string } }
	check(k.t, json.Unmarshal([]byte(k.create(core+"serviceaccounts/shop-kafka/token", "shop-kafka", object{})), &response))
	k.await("curl", "-sf", "--cacert", "ca.crt", "--oauth2-bearer", response.Status.Token, "https://"+apiHost+":6443"+core+"configmaps/tuning")
	return response.Status.Token
}

// pod is a container with Strimzi's mounts, and a network namespace on the bridge.
type pod struct {
	container
	network network
	stop    func() string
}

func (k kubernetes) newPod(t *testing.T, id int, token string) *pod {
	t.Helper()
	isolate(t)
	p := &pod{network: currentNetwork(t)}
	k.run("sh", "-ec", fmt.Sprintf("ip link add eth0 type veth peer name pod%d netns /proc/%d/fd/%d\n"+
		"ip address add %s/24 dev eth0; ip link set eth0 up",
		id, os.Getpid(), k.network.Fd(), podIP(id)))
	check(t, k.network.enter())
	k.run("ip", "link", "set", fmt.Sprint("pod", id), "master", "bridge0", "up")
	p.container = newShellContainer(t, "KUBERNETES_SERVICE_HOST="+apiHost, "KUBERNETES_SERVICE_PORT=6443",
		"KAFKA_JMX_EXPORTER_ENABLED=true", "KAFKA_HEAP_OPTS=-Xms128M", "KAFKA_NODE_ID=set-by-a-service",
		"KAFKA_CLUSTER_NAME=shop", fmt.Sprintf("HOSTNAME="+strimziPodName, id))
	p.user.Uid, p.user.Gid = 1001, 0
	hosts := "127.0.0.1 localhost\n"
	for id := range 3 {
		hosts += podIP(id) + " " + podHost(id) + "\n"
	}
	for name, text := range map[string]string{
		"etc/hosts":           hosts,
		accountDir + "token":  token,
		accountDir + "ca.crt": readFile(t, k.path("ca.crt")),
		serverConfig:          strings.ReplaceAll(readFile(t, "../test/containers/strimzi.config"), "@ID@", strconv.Itoa(id)),

		"opt/kafka/custom-config/cluster.id":       "q1Sh-9_ISia_zwGINzRvyQ",
		"opt/kafka/custom-config/metadata.version": "4.1-IV1",
	} {
		p.write(name, text)
	}
	p.write(accountDir+"namespace", "kafka")
	if id == 2 { // the others are as the releases 1.0.0 to 1.2.0 make them
		p.write("opt/kafka/custom-config/agent.config", fmt.Sprintf(
			"namespace=kafka\nsslTrustStoreSecretName=shop-cluster-ca-cert\nsslKeyStoreSecretName="+strimziPodName, id))
	}
	return p
}

// inside moves the test into the pod's network.
func (p *pod) inside() container {
	check(p.t, p.network.enter())
	return p.container
}

func (p *pod) awaitProbes() {
	p.inside().await("/opt/kafka/kafka_readiness.sh")
	p.run("/opt/kafka/kafka_liveness.sh")
}

func TestStrimzi(t *testing.T) {
	setUpImageTest(t)
	k := startKubernetes(t)
	token := k.createResources()
	pods := []*pod{k.newPod(t, 0, token), k.newPod(t, 1, token), k.newPod(t, 2, token)}
	log := refuseBadPods(t, pods[0].inside())

	pods[0].stop = pods[0].inside().start(strimziRun)
	pods[0].await("/opt/kafka/kafka_liveness.sh")
	contains(t, pods[0].refuses("/opt/kafka/kafka_readiness.sh"), "503") // there is no quorum yet
	for _, p := range pods[1:] {
		p.stop = p.inside().start(strimziRun)
	}
	for _, p := range pods {
		p.awaitProbes()
	}
	const server = "localhost:9092"
	pods[2].run(shell("cub", "kafka-ready", "-b", server, "3", "120")...)
	pods[2].roundTrip(installed, server)
	contains(t, pods[2].run(installed, "features", "--bootstrap-server", server, "describe"), "FinalizedVersionLevel: 4.1-IV1")
	for id, p := range pods {
		log += p.stop()
		pods[(id+1)%3].inside().pipe("while-rolling\n", installed, "console-producer", "--bootstrap-server", server, "--topic", "orders")
		p.stop = p.inside().start(strimziRun)
		p.awaitProbes()
		p.await("sh", "-c", "kafka-topics --bootstrap-server "+server+" --describe --topic orders | grep -E 'Isr: .,.,.'")
	}
	records := pods[2].run(installed, "console-consumer", "--bootstrap-server", server, "--topic", "orders",
		"--from-beginning", "--max-messages", "4", "--timeout-ms", "60000")
	contains(t, records, "first-order"+strings.Repeat("\nwhile-rolling", 3))

	check(t, k.network.enter())
	contains(t, k.run("curl", "-sSf", "http://"+podIP(1)+":9404/metrics"), "go_goroutines")
	state := []string{"curl", "-sSf", "--cacert", "ca.crt", "https://" + podIP(1) + ":8443/v1/broker-state"}
	contains(t, k.run(append(state, "--cert", "operator.crt", "--key", "operator.key")...), `{"brokerState":3}`)
	for _, identity := range [][]string{nil, {"--cert", "stranger.crt", "--key", "stranger.key"}} {
		if k.command(append(state, identity...)).Run() == nil {
			t.Errorf("the agent answers a client with the identity %v", identity)
		}
	}
	key := strings.Split(readFile(t, k.path("shop-pool-0.key")), "\n")[2]
	if strings.Contains(log, token) || strings.Contains(log, key) {
		t.Error("the log has a secret")
	}
}

// refuseBadPods returns what the pod printed.
func refuseBadPods(t *testing.T, c container) (log string) {
	t.Helper()
	valid := readFile(t, c.path(serverConfig))
	for _, bad := range []struct{ old, replacement, cause, remedy string }{
		{"kafka/shop-pool-0:", "kafka/absent:", "Secret kafka/absent", "create it"},
		{"kafka/shop-pool-0:", "kafka/shop-cluster-ca:", "forbidden", "Role"},
		{"shop-pool-0.key", "other.key", "no key other.key", "add the key"},
		{"min.insync.replicas=2", "metric.reporters=com.linkedin.CruiseControlMetricsReporter", "com.linkedin", "spec.cruiseControl"},
		{"min.insync.replicas=2", "authorizer.class.name=com.example.Authorizer", "com.example.Authorizer", "StandardAuthorizer"},
		{"/var/lib/kafka/data", "/opt", "/opt/kafka-log0", "fsGroup"},
	} {
		c.write(serverConfig, strings.ReplaceAll(valid, bad.old, bad.replacement))
		line := c.refuses(strimziRun)
		contains(t, line, bad.cause, bad.remedy)
		log += line
	}
	c.write(serverConfig, valid)
	return log
}
