#!/usr/bin/env bash
# Writes the archives of this directory: the data of nodes that were stopped in the middle of their work.
# The committed ones come from a binary built at commit ca2a542. Do not renew them with a later one.
# Usage: write.sh /path/to/ottla [journal|aborted|move|recopy|rebalance]...
set -euo pipefail
ottla=$1 here=$(cd "$(dirname "$0")" && pwd)
shift
declare -A pids

# await runs a command until it succeeds, for at most 30 seconds.
await() {
  for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return || sleep 0.1; done
  echo "$PWD: timed out waiting for: $*" >&2
  return 1
}
tool() { "$ottla" "$@" --bootstrap-server "127.0.0.1:$((port + 1))"; }

# format ID ROLES [SETTING]... prepares a node. The quorum is static, so the data holds no address of a voter.
format() {
  local id=$1 roles=$2 listeners=()
  shift 2
  [[ $roles != *broker* ]] || listeners+=("PLAINTEXT://127.0.0.1:$((port + id))")
  [[ $roles != *controller* ]] || listeners+=("CONTROLLER://127.0.0.1:$port") voter=$id
  printf '%s\n' "node.id=$id" "process.roles=$roles" "listeners=$(IFS=, && echo "${listeners[*]}")" "log.dirs=$PWD/$id/data" \
    "controller.quorum.voters=$voter@127.0.0.1:$port" controller.listener.names=CONTROLLER \
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT \
    broker.session.timeout.ms=3000 broker.heartbeat.interval.ms=300 log.retention.ms=-1 log.index.size.max.bytes=4096 \
    replica.fetch.max.bytes=20000 ottla.log.disk.reserve.enable=false "$@" >"$id.properties"
  "$ottla" storage format -t AAAAAAAAAAAAAAAAAAAAAQ -c "$id.properties" >/dev/null
}
start() {
  "$ottla" server "$1.properties" >"$1.log" 2>&1 &
  pids[$1]=$!
  await grep 'Kafka Server started' "$1.log"
}
stop() {
  kill "-$1" "${pids[$2]}"
  wait "${pids[$2]}" || true
  unset "pids[$2]"
}
cluster() {
  format 101 controller
  format 1 broker "$@"
  format 2 broker "$@"
  for id in 101 1 2; do start $id; done
}

# produce FROM TO writes records of 1 kB to the topic orders, in batches of up to ten.
produce() {
  for first in $(seq "$1" 10 $(($2 - 1))); do
    for key in $(seq "$first" $((first + 10 < $2 ? first + 9 : $2 - 1))); do printf 'key-%d\tvalue-%01000d\n' "$key" "$key"; done |
      tool console-producer --topic orders --compression-codec none --reader-property parse.key=true
  done
}
is_partial() { (($(cat "$1"/*.log | wc -c) < 200000)); }
has_records() { find . -path "$1/*.log" -size +0 | grep .; }

# The node is killed, and the segment loses what only the journal has made durable.
journal() {
  format 1 broker,controller ottla.log.journal.enable=true ottla.log.journal.bytes=1048576
  start 1
  tool topics --create --topic orders --config flush.messages=1
  produce 0 50
  stop KILL 1
  truncate -s 15000 1/data/orders-0/00000000000000000000.log
}

# A sealed segment has an aborted transaction. Ten committed records follow it.
aborted() {
  format 1 broker,controller transaction.state.log.{replication.factor,min.isr,num.partitions}=1
  start 1
  tool topics --create --topic orders --config segment.ms=3000
  local load=(producer-perf-test --topic orders --payload-monotonic --transactional-id writer --transaction-duration-ms 50000)
  "$ottla" "${load[@]}" --num-records 1000 --throughput 10 --bootstrap-server "127.0.0.1:$((port + 1))" &
  pids[writer]=$!
  await has_records ./1/data/orders-0
  stop KILL writer
  tool "${load[@]}" --num-records 10 --throughput -1
  sleep 4
  produce 0 1
  stop TERM 1
  ls 1/data/orders-0/ottla-aborted-counts
}

# The node is killed during a throttled move to its second log directory.
move() {
  format 1 broker,controller "log.dirs=$PWD/1/data,$PWD/1/second"
  start 1
  tool topics --create --topic orders
  produce 0 400
  local target=second
  [[ -d 1/data/orders-0 ]] || target=data
  echo '{"partitions":[{"topic":"orders","partition":0,"replicas":[1],"log_dirs":["'"$PWD/1/$target"'"]}]}' >plan.json
  tool reassign-partitions --execute --reassignment-json-file plan.json --replica-alter-log-dirs-throttle 5000
  await has_records './1/*-future'
  stop KILL 1
  is_partial 1/*/*-future
}

# Broker 2 has the keys 0 to 399 and misses the deletion of key 0. It is killed while it copies the log again.
recopy() {
  cluster ottla.compaction.hold.ms=0 log.cleaner.backoff.ms=100 log.initial.task.delay.ms=0 log.segment.delete.delay.ms=0
  tool topics --create --topic orders --replica-assignment 1:2 --config cleanup.policy=compact --config segment.ms=500 \
    --config delete.retention.ms=1 --config min.cleanable.dirty.ratio=0 --config 'leader.replication.throttled.replicas=*'
  produce 0 400
  stop TERM 2
  printf 'key-0\tNULL\n' | tool console-producer --topic orders --reader-property parse.key=true --reader-property null.marker=NULL
  for i in 400 401 402 403 404; do sleep 1 && produce $i $((i + 1)); done
  await grep '^401 ' 1/data/orders-0/ottla-compaction-history
  tool configs --alter --entity-type brokers --entity-name 1 --add-config leader.replication.throttled.rate=5000
  start 2
  await has_records './2/data/*-stray'
  await has_records ./2/data/orders-0
  stop KILL 2
  is_partial 2/data/orders-0
  sleep 4 # until the controller has fenced it
  stop TERM 1
  stop TERM 101
}

# ottla rebalance is killed while it adds a replica.
rebalance() {
  cluster
  tool topics --create --topic orders --replica-assignment 1
  produce 0 400
  "$ottla" rebalance --topic orders --replication-factor 2 --execute --throttle 5000 --max-disk-use 100 \
    --bootstrap-server "127.0.0.1:$((port + 1))" &
  pids[tool]=$!
  await has_records ./2/data/orders-0
  stop KILL tool
  for id in 2 1 101; do stop TERM $id; done
  is_partial 2/data/orders-0
}

write() {
  work=$(mktemp -d)
  cd "$work"
  trap 'for id in "${!pids[@]}"; do stop KILL "$id"; done' EXIT
  "$1"
  rm -f "$here/$1.zip"
  python3 -m zipfile -c "$here/$1.zip" $(basename -s .properties ./*.properties)
  rm -r "$work"
}

port=27300 writers=()
for name in ${*:-journal aborted move recopy rebalance}; do
  port=$((port + 10))
  write "$name" &
  writers+=($!)
done
for pid in "${writers[@]}"; do wait "$pid"; done
