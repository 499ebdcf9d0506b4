//go:build interop

package kube

import (
	"encoding/base64"
	"fmt"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/interop/storetest"
)

// TestPods is the life of one cluster, whose pods share a host.
func TestPods(t *testing.T) {
	r := newRelease(t, "kafka")
	r.install("--set shareHosts=true --set 'external.addresses={10.99.0.11:30000,10.99.0.11:30001,10.99.0.11:30002,10.99.0.11:30003}'")
	r.sh("ottla cluster list-endpoints", `(?s)(zone-1.*){3}`)
	r.sh(`k get pod ottla-0 -o json | jq -e '[.spec.volumes[] | .projected, .secret.secretName | values] == ["ottla-tls"]'`)
	r.sh(`k get secret ottla-tls -o json | jq -c '.data | keys'`, `^\["ca.crt","tls-combined.pem"\]`)
	r.connectOtherClients()
	r.backUp()

	tr := r.startTraffic()
	tr.planned("An upgrade", r.changeASetting)
	tr.planned("An upgrade while a pod is down", r.upgradeBesideABrokenPod)
	tr.planned("The volumes of pods 0 and 1 are lost in turn", func() {
		for _, id := range []int{0, 1} {
			r.loseVolumes(id)
			r.awaitReady(id)
			r.sh("ottla health", "3 of 3 voters")
		}
	})
	tr.planned("3, 4, 3 and 4 pods", r.resize)
	tr.planned("A shrink is killed, and rolled back", r.abandonAShrink)
	tr.planned("A bad setting, and helm rollback", r.rollBack)
	tr.planned("Three evictions", r.evict)
	tr.planned("A topic with one replica holds the roll", r.holdTheRoll)
	tr.planned("A renewal", r.renew)
	tr.outage("helm uninstall, a lost Secret, and kubectl apply", r.reinstall)
	tr.finish()
}

// connectOtherClients uses Java and librdkafka with the pods' names, as a pod does, and then through the node's ports.
func (r *release) connectOtherClients() {
	java := fmt.Sprintf(`java -Xmx300m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "%s/*" org.apache.kafka.tools.`, servertest.Libs(r.t))
	script, err := filepath.Abs("../manual/testdata/rdkafka_application.py")
	check(r.t, err)
	r.sh(`k get secret ottla-tls -o 'jsonpath={.data.ca\.crt}' | base64 -d >ca.pem`)
	for listener, address := range map[string]string{"CLIENTS": "ottla-0.ottla.kafka.svc:9094", "EXTERNAL": "10.99.0.11:30000"} {
		add := "ottla users add --prefix shop. --listener " + listener + " " + listener
		r.sh(add+"-java >java.properties; cat java.properties", "bootstrap.servers="+address)
		r.sh(add+"-c --client librdkafka | sed s,/etc/ottla/,, >c.conf; cat c.conf", "bootstrap.servers="+address)
		flags := " --command-config java.properties --topic shop.orders --bootstrap-server " + address
		r.sh("echo java-" + listener + " | " + java + "ConsoleProducer" + flags)
		r.sh("python3 "+script+" c.conf shop."+listener+" write", "hello java-.* from-librdkafka")
		r.sh(java+"consumer.ConsoleConsumer"+flags+" --group shop.java-"+listener+" --from-beginning --timeout-ms 30000", "java-"+listener)
	}
}

// backUp runs the chart's backup and its expiry against SeaweedFS, which the pods reach through a proxy on the tests' bridge.
func (r *release) backUp() {
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(storetest.StartSeaweed(r.t).EndpointURL()))
	check(r.t, proxy.Listener.Close())
	var err error
	proxy.Listener, err = net.Listen("tcp", "10.99.0.1:0")
	check(r.t, err)
	proxy.Start()
	defer proxy.Close()
	store := fmt.Sprintf("s3.endpoint.url=%s\ns3.region=%s\naws.access.key.id=%s\naws.secret.access.key=%s\n",
		proxy.URL, storetest.Region, storetest.AccessKey, storetest.SecretKey)
	check(r.t, os.WriteFile(filepath.Join(r.dir, "store.properties"), []byte(store), 0o600))
	r.sh(`ottla users add backup --listener CLIENTS --read-only --allow 'Read,DescribeConfigs:topic:*' --allow 'Describe,DescribeConfigs:group:*' \
			--allow Describe,DescribeConfigs:cluster --allow 'Describe:transactional-id:*' >client.properties
		k create secret generic ottla-backup-login --from-file=client.properties
		k create secret generic ottla-backup-writer --from-file=store.properties
		k create secret generic ottla-backup-expiry --from-file=store.properties`)
	before := r.lives(0, 1, 2)
	r.upgrade("--set backup.store=s3://" + storetest.Bucket + "/prod")
	r.await("ottla backup list --store s3://"+storetest.Bucket+"/prod --store-config /dev/stdin <store.properties", "shop.orders")
	r.sh("k create job expire --from=cronjob/ottla-backup-expire")
	r.await("k logs job/expire", "No checkpoint is old enough")
	r.upgrade("--set backup.store=")
	r.awaitJob()
	r.expectUntouched(before, 0, 1, 2)
}

func (r *release) changeASetting() {
	r.upgrade(`--set-json 'settings={"log.retention.bytes": 10000000000}'`)
	r.awaitJob()
	for id := range 3 {
		r.sh(fmt.Sprint("ottla configs --describe --all --broker ", id), "log.retention.bytes=10000000000 ", "log.flush.interval.messages=1 ")
	}
}

func (r *release) upgradeBesideABrokenPod() {
	r.sh("k set image pod/ottla-1 ottla=localhost/missing:1")
	r.await("k get pod ottla-1", "ErrImagePull|ImagePullBackOff")
	r.upgrade("--set restart=2")
	r.awaitJob()
	r.jobSays(`(?s)^[^\n]*Replacing pod ottla-1, which is not ready.*Replacing pod ottla-2.*Replacing pod ottla-0`)
}

func (r *release) loseVolumes(ids ...int) {
	for _, id := range ids {
		r.sh(fmt.Sprintf("k delete pvc data-ottla-%d --wait=false; k delete pod ottla-%[1]d", id))
	}
}

// resize reuses the id and the volume of broker 3, which must get replicas again.
func (r *release) resize() {
	before := r.lives(0, 1, 2)
	grow := func() {
		r.upgrade("--set replicas=4")
		r.awaitJob()
		r.sh("ottla rebalance --execute; ottla topics --describe --topic "+topic, `Replicas: [0-9,]*3`)
	}
	grow()
	r.upgrade("--set replicas=3")
	r.awaitJob()
	r.sh("k get pvc data-ottla-3; ottla health", "3 of 3 brokers")
	grow()
	r.expectUntouched(before, 0, 1, 2)
}

// abandonAShrink kills the Job while a throttle keeps a move going, so that the Job cannot cancel it.
func (r *release) abandonAShrink() {
	const rates = "ottla configs --alter --entity-type brokers --entity-default "
	r.sh(`ottla topics --create --topic bulk --replica-assignment 3
		head -c 30000000 /dev/urandom | base64 -w 1000 | ottla console-producer --topic bulk
		` + rates + "--add-config leader.replication.throttled.rate=100000,follower.replication.throttled.rate=100000")
	r.upgrade("--set replicas=3")
	r.await("ottla reassign-partitions --list", "bulk-0")
	r.sh("k delete job --cascade=orphan " + r.job + `; on-node 1 'kill -9 $(pgrep -f "^ottla kubernetes apply")'`)
	r.change("h rollback ottla")
	r.awaitJob()
	r.jobSays("Cancelled the moves off broker 3")
	r.sh("ottla reassign-partitions --list; ottla get-offsets --topic bulk", "No partition reassignments", "bulk:0:40000")
	r.sh("ottla topics --delete --topic bulk; " + rates + "--delete-config leader.replication.throttled.rate,follower.replication.throttled.rate")
}

func (r *release) rollBack() {
	before := r.lives(0, 1, 2)
	for _, key := range []string{"num.io.threads", "log.retention.hour"} {
		r.upgrade(`--set-json 'settings={"` + key + `": "many"}'`)
		r.jobSays(`(?s)Waiting for pod ottla-3: it has exited.*helm rollback.*` + key)
		r.change("h rollback ottla")
		r.awaitJob()
	}
	r.expectUntouched(before, 0, 1, 2)
}

// evict asks as kubectl drain does, until the disruption budget allows it.
func (r *release) evict() {
	for id := range 3 {
		eviction := fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "ottla-%d"}}' |
			kubectl create -f - --raw /api/v1/namespaces/$NAMESPACE/pods/ottla-%[1]d/eviction`, id)
		if id > 0 {
			r.sh("! { "+eviction+"; }", "disruption budget")
		}
		r.await("k get pdb ottla -o 'jsonpath={.status.disruptionsAllowed}'", "^1$")
		r.sh(eviction)
	}
	r.awaitReady(2)
}

func (r *release) holdTheRoll() {
	before := r.lives(0, 1, 2, 3)
	r.sh("ottla topics --create --topic scratch --replica-assignment 3")
	r.upgrade("--set restart=3")
	r.jobSays(`(?s)Pod ottla-3 may not stop yet.*scratch.*ignoreTopics`)
	r.expectUntouched(before, 0, 1, 2, 3)
	r.upgrade("--set ignoreTopics=scratch")
	r.awaitJob()
	r.sh("ottla topics --delete --topic scratch")
}

// renew gives the nodes a certificate with a month left, as after eleven months, and runs the CronJob.
func (r *release) renew() {
	before := r.lives(0, 1, 2, 3)
	field := func(key string) []byte {
		return []byte(r.sh(`k get secret ottla-identity -o json | jq -j '.data["` + key + `"] | @base64d'`))
	}
	authority, err := certs.LoadAuthority(field("ca.crt"), field("ca.key"))
	check(r.t, err)
	hosts := r.sh(`k get statefulset ottla -o json | jq -r '.metadata.annotations["ottla.io/goal"] | fromjson | .hosts[]'`)
	old, err := authority.Issue("ottla-node", time.Now().AddDate(0, 1, 0), strings.Fields(hosts)...)
	check(r.t, err)
	r.sh(fmt.Sprintf(`k patch secret ottla-tls -p '{"data": {"tls-combined.pem": %q}}'`, base64.StdEncoding.EncodeToString(old)))
	awaitAll := func(verdict string) {
		for id := range 4 {
			r.await(fmt.Sprintf("openssl s_client -connect ottla-%d.ottla.kafka.svc:9094 </dev/null | openssl x509 -checkend 20000000 || true", id), verdict)
		}
	}
	awaitAll("will expire")
	r.sh("k create job renewal --from=cronjob/ottla-renew")
	r.await("k logs job/renewal", "Issued the nodes' certificate", "Done")
	awaitAll("will not expire")
	r.expectUntouched(before, 0, 1, 2, 3)
}

// reinstall does without Helm's release, as Argo CD does.
func (r *release) reinstall() {
	claims := r.sh("k get pvc -o 'jsonpath={.items[*].metadata.uid}'")
	r.sh(`h get values ottla -o yaml >values.yaml; h uninstall ottla
		k wait --for=delete pod -l ottla.io/cluster --timeout=10m
		k get secret ottla-tls; k delete secret ottla-identity`)
	r.change(`h template ottla "$KUBE_CHART" -f values.yaml | kubectl apply -f -`)
	r.jobSays("The Secret ottla-identity is missing: the claim data-ottla-0 has data", "kubectl create -f ottla-identity.yaml")
	r.sh("! k get secret ottla-identity && k get pods -l ottla.io/cluster", `ottla-0 +0/1`)
	r.sh("kubectl create -f ottla-identity.yaml")
	r.awaitJob()
	r.sh("k get pvc -o 'jsonpath={.items[*].metadata.uid}'", "^"+claims+"$")
	r.sh("ottla health", "4 of 4 brokers")
}
