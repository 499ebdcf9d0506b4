#!/usr/bin/env bash
# Runs franz-go's own tests against three brokers. Arguments go to the test binary (-test.v), and
# KGO_TEST_RECORDS shortens the run. Some of the tests dial fixed ports, so everything runs in a new
# network namespace, which needs Linux, unshare and ip.
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
go build -o "$dir/ottla" ./cmd/ottla
go test -c -o "$dir/kgo.test" github.com/twmb/franz-go/pkg/kgo
KGO_SOURCE=$(go list -f '{{.Dir}}' github.com/twmb/franz-go/pkg/kgo)
export KGO_SOURCE
cd "$dir"

# The authentication tests get a node of their own.
cat >sasl.properties <<'END'
process.roles=broker,controller
node.id=1
log.dirs=sasl
listeners=PLAINTEXT://localhost:9192,CONTROLLER://localhost:9193,SASL_PLAINTEXT://localhost:9194
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=localhost:9193
sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="admin";
END
./ottla storage format -c sasl.properties -t AAAAAAAAAAAAAAAAAAAAAQ --standalone --add-scram 'SCRAM-SHA-256=[name=test,password=test]'
export KGO_SEEDS=localhost:9092 KGO_TEST_SCRAM=test:test KGO_TEST_SCRAM_SEEDS=localhost:9194 KGO_TEST_OAUTH_SEEDS=localhost:9194

unshare --map-root-user --net bash -es -- "$@" <<'END'
ip link set lo up
./ottla cluster --controllers 1 --data data --override group.share.delivery.count.limit=10 &
./ottla server sasl.properties &
trap 'kill $(jobs -p); wait' EXIT
for port in 9092 9093 9094 9192; do ./ottla topics --list --bootstrap-server "localhost:$port"; done
cd "$KGO_SOURCE"
"$OLDPWD/kgo.test" "$@"
END
