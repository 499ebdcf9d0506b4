# shellcheck shell=bash
# Sourced by the scripts that run in the guest.
set -euo pipefail

# is WHAT GOT WANT
is() {
	if [ "$2" != "$3" ]; then
		echo "FAIL: $1: got '$2', want '$3'"
		exit 1
	fi
	echo "ok: $1"
}

# eventually COMMAND... retries the command for two minutes.
eventually() {
	local deadline=$((SECONDS + 120))
	while [ $SECONDS -lt $deadline ]; do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 1
	done
	echo "FAIL: $*"
	exit 1
}

# produce SERVER TOPIC writes 1,000 records, and returns when they are acknowledged.
produce() { seq 1000 | kcat -P -b "$1" -t "$2" -X acks=all -X enable.idempotence=true; }

# count SERVER TOPIC prints the number of records, and nothing after an error.
count() {
	timeout 120 kcat -C -e -q -b "$1" -t "$2" >/run/records && wc -l </run/records
}
