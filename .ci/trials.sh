# shellcheck shell=bash disable=SC2154 # .ci/search and steps.sh set the variables
# Sourced by .ci/search: divides its time among the steps, and runs their trials.

# share has each step's weight in that division.
declare -A share

# take_time sets the step's deadline to its share of the time that is left.
take_time() {
	local name shares=0
	for name in "${selected[@]:position}"; do shares=$((shares + share[$name])); done
	deadline=$((SECONDS + (end - SECONDS) * share[$current] / shares))
	[ $deadline -gt $SECONDS ] || skip "the earlier steps have used the time"
}

# pick N ITEM... prints the item of trial N. The trials go round the items, from one that the seed chooses.
pick() {
	shift $((1 + (seed + $1) % ($# - 1)))
	echo "$1"
}

# repeat LANES FUNCTION [LIMIT] calls the function with 0, 1, 2 and so on, in parallel lanes, until the deadline or the limit.
repeat() {
	local lanes=$1 lane pid pids=() status=0
	for ((lane = 0; lane < lanes; lane++)); do
		run_lane $lane "$@" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || status=1; done
	note "$current: $(wc -l <"$work/$current.trials") trials from seed $seed"
	return $status
}

# run_lane FIRST LANES FUNCTION [LIMIT] ends after five failures, because a shallow fault fails most trials.
run_lane() {
	local n failures=0
	for ((n = $1; n < ${4:-n + 1} && failures < 5; n += $2)); do
		"$3" "$n" || failures=$((failures + 1))
		[ -d "$work" ] || break # the search was interrupted
		echo "$n" >>"$work/$current.trials"
		[ $SECONDS -lt "$deadline" ] || break
	done
	[ $failures = 0 ]
}

# try COMMAND... prints the output of a command that fails, and notes how to replay it: by $replay, or else by itself.
try() {
	local output
	output=$("$@" 2>&1) && return
	echo "$output"
	note "Replay: ${replay:-$(printf '%q ' "$@")}"
	return 1
}

# compile PACKAGE builds the test binary for try_seed.
compile() { go test -c -o "$work/${1##*/}.test" "./$1"; }

# try_seed PACKAGE TEST [VARIABLE=VALUE | -FLAG]... runs one seed, and keeps it for the package's TestFindings if it fails.
try_seed() {
	local package=$1 test=$2 word variables=() flags=()
	for word in "${@:3}"; do
		if [[ $word == -* ]]; then flags+=("$word"); else variables+=("$word"); fi
	done
	local words=("${variables[@]}" go test "./$package" -run "'^$test\$'" "${flags[@]}")
	replay=${words[*]} \
		try env -C "$package" "${variables[@]}" "$work/${package##*/}.test" -test.run "^$test\$" -test.timeout 10m "${flags[@]}" && return
	[ -d "$work" ] && echo "${*:2}" >>"$package/testdata/findings.txt"
	return 1
}
