# shellcheck shell=bash disable=SC2154 # tools.sh and steps.sh set the variables
# Sourced by .ci/release: records each step's result, and tells which results still hold.

# results has a line for each step that has run: its name, result, commit and seconds.
results=test/release.tsv
logs=$cache/ottla-release

# A step's inputs are the product, the tests' common code, its own part of the script, and the paths that reads has for it.
# Each file that matches of_some is an input only if it matches of_all too, or begins with one of those paths.
of_some='^(\.ci|\.github|bench|docs|examples|site|test|tools)/|^\.golangci'
of_all='^(\.ci/tools\.sh|bench/(beside|zones)/|test/(support|chaos/lab|console/shop)/|test/interop/(servertest/|storetest/|libs\.sh|pom))'
# Tests and their data are inputs only by reads. So is Markdown, which the path docs stands for.
of_tests='_test\.go$|/testdata/'
declare -A reads

# is_input STEP FILE
is_input() {
	local file=$2 path
	[[ $file != *.md ]] || file=docs
	for path in ${reads[$1]:-}; do
		[[ $file != "$path" && $file != "$path"/* ]] || return 0
	done
	[[ $file != docs && ! $file =~ $of_tests ]] && [[ ! $file =~ $of_some || $file =~ $of_all ]]
}

# part_of_script STEP prints what stands before the first step, and the step itself, from standard input.
part_of_script() { awk -v step="$1" '$1 == "step" { is_other = $2 != step } !is_other'; }

# changes STEP COMMIT prints the step's inputs that differ from that commit, committed or not.
changes() {
	local file script=.ci/${0##*/}
	cmp -s <(git show "$2:$script" | part_of_script "$1") <(part_of_script "$1" <"$script") || echo "$script"
	{
		git diff --name-only --no-renames "$2" -- . ":!$results"
		git ls-files --others --exclude-standard -- . ":!$results"
	} | while read -r file; do
		! is_input "$1" "$file" || echo "$file"
	done
}

# state STEP prints the step's last result and commit, and why it must run again. It fails if the step must.
state() {
	local result commit changed
	read -r _ result commit _ < <(grep -s "^$1"$'\t' $results) || { echo "never run" && return 1; }
	printf '%-7s %s' "$result" "$commit"
	git cat-file -e "$commit^{commit}" 2>/dev/null || { echo ", which this clone lacks" && return 1; }
	mapfile -t changed < <(changes "$1" "$commit")
	case ${#changed[@]} in
	0) echo && [ "$result" = passed ] ;;
	1 | 2 | 3) echo ", changed since: ${changed[*]}" && return 1 ;;
	*) echo ", changed since: ${changed[*]:0:3} and $((${#changed[@]} - 3)) more" && return 1 ;;
	esac
}

# print_status exits with 0 only if every step has passed on the present inputs.
print_status() {
	local name status=0
	for name in "${steps[@]}"; do
		printf '%-12s ' "$name"
		state "$name" || status=1
	done
	exit $status
}

# select_due sets the array selected to the steps that must run.
select_due() {
	local name
	selected=()
	for name in "${steps[@]}"; do
		state "$name" >/dev/null || selected+=("$name")
	done
	[ ${#selected[@]} -gt 0 ] || print_status
}

# before_step notes the commit that the step is about to check, if the inputs are that commit's.
before_step() {
	checked=$(git rev-parse --short=12 HEAD)
	[ -z "$(changes "$current" HEAD)" ] || checked=''
	mkdir -p "$logs"
	log=$logs/$current.log
}

# after_step RESULT SECONDS replaces the step's line.
after_step() {
	[ "$1" = passed ] || note "$current: its log is $log"
	if [ -z "$checked" ] || [ -n "$(changes "$current" "$checked")" ]; then
		note "$current: the result is not recorded, because its inputs have uncommitted changes"
		return
	fi
	{
		grep -sv "^$current"$'\t' $results || true
		printf '%s\t%s\t%s\t%s\n' "$current" "$1" "$checked" "$2"
	} | LC_ALL=C sort >"$work/results"
	cp "$work/results" $results
}
