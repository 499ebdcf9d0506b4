#!/usr/bin/env bash
# Compares the CPU time of console-producer --json and console-consumer --json with kcat's, for a million records with
# a key and 100 bytes. kcat cannot read JSON, so it gets the same records as plain lines. Needs kcat and GNU time.
#
#   bench/tools/records.sh OTTLA_BINARY BOOTSTRAP
set -euo pipefail
ottla=$1
at=$2
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

# measure NAME COMMAND... prints the command's CPU time and its peak memory.
measure() {
	command time -o "$work/time" -f '%U %S %M' "${@:2}" >/dev/null 2>&1
	awk -v name="$1" '{ printf "%-10s %.2f CPU s %4d MB\n", name, $1 + $2, $3 / 1024 }' "$work/time"
}

seq 1000000 | awk '{ printf "key-%d:%0100d\n", $1, $1 }' >"$work/plain"
awk -F: '{ printf "{\"key\":\"%s\",\"value\":\"%s\"}\n", $1, $2 }' "$work/plain" >"$work/json"
for round in 1 2 3; do
	topic=records-$$-$round
	"$ottla" topics -b "$at" --create --topic "$topic" --partitions 3 >/dev/null
	measure "ottla in" "$ottla" console-producer -b "$at" --topic "$topic" --json <"$work/json"
	measure "ottla out" "$ottla" console-consumer -b "$at" --topic "$topic" --json --from-beginning --exit-at-end
	measure "kcat out" kcat -C -b "$at" -t "$topic" -J -e
	"$ottla" console-consumer -b "$at" --topic "$topic" --json --from-beginning --exit-at-end >"$work/full" 2>/dev/null
	measure "ottla copy" "$ottla" console-producer -b "$at" --topic "$topic" --json <"$work/full" # lines with all seven fields
	measure "kcat in" kcat -P -b "$at" -t "$topic" -K: <"$work/plain"
	"$ottla" topics -b "$at" --delete --topic "$topic" >/dev/null
done
