#!/usr/bin/env bash
# Writes clean.zip and killed.zip: a data directory after a clean shutdown and after kill -9.
# The committed ones come from a binary built at commit a0b874e. Do not renew them with a later one.
# Usage: write.sh /path/to/ottla
set -euo pipefail
ottla=$1 here=$(cd "$(dirname "$0")" && pwd)
tool() { "$ottla" "$@" --bootstrap-server 127.0.0.1:27292; }
for run in clean:TERM killed:KILL; do
  work=$(mktemp -d)
  cd "$work"
  "$ottla" server --override listeners=PLAINTEXT://127.0.0.1:27292,CONTROLLER://127.0.0.1:27293 \
    --override controller.quorum.bootstrap.servers=127.0.0.1:27293 \
    --override offsets.topic.num.partitions=5 --override log.index.size.max.bytes=4096 >server.log &
  trap 'kill $!' ERR
  tool topics --create --topic forever --config retention.ms=-1 --config segment.ms=1
  tool topics --create --topic compacted --config cleanup.policy=compact --config max.message.bytes=50000
  tool configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=-1
  tool topics --create --topic trimmed
  for topic in forever compacted trimmed; do
    first=0
    for codec in none gzip snappy lz4 zstd; do
      for i in $(seq $first $((first + 19))); do printf 'key-%d\tvalue-%d\n' "$i" "$i"; done |
        tool console-producer --topic $topic --compression-codec $codec --reader-property parse.key=true
      first=$((first + 20))
    done
  done
  echo '{"partitions":[{"topic":"trimmed","partition":0,"offset":30}]}' >offsets.json
  tool delete-records --offset-json-file offsets.json
  sleep 31 # until the log start offset is checkpointed
  tool console-consumer --topic forever --group billing --from-beginning --max-messages 42 >/dev/null
  tool console-consumer --topic compacted --group audit --from-beginning --max-messages 100 >/dev/null
  kill "-${run#*:}" $!
  wait || true
  python3 -m zipfile -c "$here/${run%:*}.zip" ottla-data
  cd "$here"
  rm -r "$work"
done
