# shellcheck shell=bash
# Sourced by .ci/run, .ci/release and .ci/search: declares, lists and runs their steps.

steps=()
declare -A about

# step NAME TEXT declares a step, whose code is the function step_NAME.
step() {
	steps+=("$1")
	about[$1]=$2
}

# select_steps [--list | --help | NAME...] sets the array selected, to all steps by default.
select_steps() {
	local name
	case ${1:-} in
	--list)
		for name in "${steps[@]}"; do printf '%-12s %s\n' "$name" "${about[$name]}"; done
		exit
		;;
	-h | --help)
		usage
		exit
		;;
	'') set -- "${steps[@]}" ;;
	esac
	for name in "$@"; do
		if [ -z "${about[$name]:-}" ]; then
			echo "There is no step $name; .ci/${0##*/} --list names the steps." >&2
			exit 2
		fi
	done
	selected=("$@")
}

# usage prints the script's first comment.
usage() { sed -n '/^#!\|^# shellcheck/d; /^#/!q; s/^# \?//p' ".ci/${0##*/}"; }

# skip ends a step that has checked nothing.
skip() {
	echo "Skipped: $1"
	touch "$work/skipped"
	exit 0
}

# note TEXT prints a line, and repeats it after the summary.
note() { echo "$1" | tee -a "$work/notes"; }

# A script may replace these. before_step may name a file in $log, which gets a copy of the step's output.
log=''
before_step() { :; }
after_step() { :; }

run_step() (
	set -e
	"step_$current"
)

# run_steps runs the selected steps, also after a failure, prints a summary and exits. The steps share the directory $work.
run_steps() {
	local start code result commit summary='' status=0
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	trap 'exit 130' INT
	for position in "${!selected[@]}"; do
		current=${selected[position]}
		printf '\n== %s: %s\n' "$current" "${about[$current]}"
		start=$SECONDS
		before_step
		set +e # on the left of ||, bash would ignore the step's own set -e
		if [ -z "$log" ]; then
			run_step
		else
			run_step 2>&1 | tee "$log"
		fi
		code=$?
		set -e
		result=passed
		if [ $code != 0 ]; then
			result=FAILED
			status=1
		elif [ -e "$work/skipped" ]; then
			result=skipped
			rm "$work/skipped"
		fi
		after_step $result $((SECONDS - start))
		summary+=$(printf '%-12s %-7s %5d s' "$current" $result $((SECONDS - start)))$'\n'
	done
	commit=$(git describe --always)
	git diff --quiet HEAD -- . ':!test/release.tsv' || commit+=-dirty
	printf '\n== Summary of %s\n%s%-20s %5d s\n' "$commit" "$summary" total $SECONDS
	[ ! -e "$work/notes" ] || cat "$work/notes"
	exit $status
}
