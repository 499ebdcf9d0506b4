//go:build interop

package kube

import (
	"os"
	"path/filepath"
	"testing"
)

// everyOption sets each value, some to texts that YAML would read as something else.
const everyOption = `
image: {repository: localhost/ottla, tag: "1.10", pullSecrets: ["true"]}
replicas: 4
storage: {size: 1.5Ti, class: "123"}
shareHosts: true
settings: {log.retention.bytes: 10000000000, ottla.balancer.enable: true, removed: null, ottla.topic.protected.regex: "a: \\d+ #\n$(POD_INDEX)"}
restart: 1799505900
ignoreTopics: 'scratch-"\d+'
external:
  type: LoadBalancer
  addresses: ["a.example:9094", "192.0.2.1:9094", "[2001:db8::1]:9094", "a.example:9095"]
  annotations: {a: "true"}
certManager: true
networkPolicy: {clients: [{podSelector: {}}], metrics: [{namespaceSelector: {matchLabels: {a: b}}}]}
monitoring: {enabled: true, labels: {release: prometheus}}
backup: {store: "s3://backups/prod", flags: ["--topics=a|b"]}
annotations: {a: "1"}
envFrom: [{secretRef: {name: tier}}]
priorityClassName: high
nodeSelector: {disk: ssd}
tolerations: [{key: kafka, operator: Exists}]
securityContext: {fsGroup: null}
`

// TestObjects lets the API server check the chart's objects. It refuses unknown fields, and warns of pods that are not restricted.
func TestObjects(t *testing.T) {
	r := newRelease(t, "123")
	check(t, os.WriteFile(filepath.Join(r.dir, "all.yaml"), []byte(everyOption), 0o600))
	r.sh(`kubectl create -f "$KUBE_DEFINITIONS"; kubectl wait --for=condition=Established crd --all`)
	for values, kinds := range map[string][]string{
		"": {"statefulset", "cronjob.batch/no-renew", "networkpolicy"},
		"--set 'external.addresses={a:30000,a:30001,a:30002}' --set networkPolicy.enabled=false": {"service/no-2"},
		"-f all.yaml": {"deployment.apps/no-backup", "certificate.cert-manager.io/no-node", "podmonitor", "prometheusrule"},
	} {
		render := `h template no "$KUBE_CHART" ` + values
		r.sh(`h lint --strict "$KUBE_CHART" ` + values)
		r.sh(render+" >a.yaml; "+render+" | cmp - a.yaml; kubectl create -f a.yaml --dry-run=server --validate=strict --warnings-as-errors", kinds...)
	}
	r.sh(`h template no "$KUBE_CHART" -f all.yaml`, `ipAddresses: \["192.0.2.1","2001:db8::1"\]`, `restart":"1799505900"`,
		`bytes\\":\\"10000000000`, "alert: OttlaNodeDown")
	r.sh(`h template no "$KUBE_CHART" -f all.yaml | grep -c '\\"removed' || true`, `(?m)^0$`)
}

func TestObjectsOfBadValues(t *testing.T) {
	r := newRelease(t, "bad")
	for arguments, message := range map[string]string{
		"a --set replicas=2":                     "replicas",
		"a --set replica=4":                      "replica",
		"a --set storage.size=10":                "size",
		"a --set settings.log.retention.hours=1": "settings",
		`a --set 'settings.log\.dirs=/tmp'`:      "The chart sets log.dirs",
		"a --set 'external.addresses={a:1,a:2}'": "2 addresses for 3 pods",
		"a --set 'external.addresses={a,b,c}'":   "addresses",
		"a --set monitoring.enabled=true":        "lock Prometheus out",
		"a.b":                                    "host names",
		"a --kube-version 1.27.0":                "1.28",
	} {
		r.sh(`! h template `+arguments+` "$KUBE_CHART" >/dev/null`, "(?s)Error: .*"+message)
	}
}
