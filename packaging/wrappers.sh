#!/usr/bin/env bash
# Checks the packages for Python, npm and Maven. Needs Go, Python, Node, a JDK and Maven.
#
#   packaging/wrappers.sh lint     linters and type checkers
#   packaging/wrappers.sh test     installs the built files and runs real clients; arguments go to go test
#   packaging/wrappers.sh rehearse publishes to registries on loopback, and installs from them; needs root, crane and gpg
#   packaging/wrappers.sh bench    the start of a fixture beside that of Kafka
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
tools=${XDG_CACHE_HOME:-$HOME/.cache}/ottla-wrappers

install_linters() {
	local version
	version=$(declare -f install_linters | cat - java/linters.xml | cksum)
	[ "$(cat "$tools/installed" 2>/dev/null)" != "$version" ] || return 0
	rm -rf "$tools"/{venv,jars}
	python3 -m venv "$tools/venv"
	"$tools/venv/bin/pip" -q install ruff==0.17.8 mypy==2.5.0 pytest==9.2.0
	npm install --silent --ignore-scripts --prefix "$tools" \
		eslint@9.39.5 @eslint/js@9.39.5 globals@17.15.1 typescript@5.9.3 @types/node@20.19.43
	mvn -q -B -f java/linters.xml dependency:copy-dependencies -DoutputDirectory="$tools/jars"
	echo "$version" >"$tools/installed"
}

install_registries() {
	local dir=$tools/registries
	python3 -m venv "$dir"
	"$dir/bin/pip" -q install twine==7.0.0 pypiserver==2.4.3
	npm install --silent --ignore-scripts --prefix "$dir" verdaccio@6.1.6 publint@0.3.25
	PATH=$PATH:$dir/bin:$dir/node_modules/.bin
}

lint_python() {
	ruff check --quiet --no-cache --config python/ruff.toml python ../examples/python ../examples/shared ../test/clientsuites
	ruff format --quiet --diff --no-cache --config python/ruff.toml python ../examples/python ../examples/shared ../test/clientsuites
	mypy --strict --no-error-summary --python-version 3.10 --cache-dir "$tools/mypy" python/ottla
}

lint_node() {
	(cd .. && NODE_PATH=$tools/node_modules eslint --config packaging/npm/eslint.config.js packaging/npm examples/node examples/shared/node)
	tsc --project npm --typeRoots "$tools/node_modules/@types"
}

lint_java() {
	java -cp "$tools/jars/*" -Dorg.checkstyle.google.severity=error com.puppycrawl.tools.checkstyle.Main \
		-c /google_checks.xml java/src ../examples/java/src ../examples/shared/spring/src
	javac --release 11 -Xlint:all,-path -Xdoclint:all,-missing -Werror -proc:none -cp "$tools/jars/*" -d "$tools/classes" \
		java/src/main/java/io/ottla/*.java
}

lint() {
	install_linters
	PATH=$tools/venv/bin:$tools/node_modules/.bin:$PATH
	local pids=() status=0
	for language in python node java; do
		"lint_$language" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || status=1; done
	return $status
}

case ${1:-} in
lint) lint ;;
test) go test -count=1 -tags interop -timeout 30m -run Wrapper . -tools "$tools" "${@:2}" ;;
rehearse)
	install_registries
	go test -count=1 -tags interop -timeout 30m -run Rehearsal . -tools "$tools" "${@:2}"
	;;
bench)
	KAFKA_LIBS=$(../test/interop/libs.sh)
	export KAFKA_LIBS
	go test -tags interop -run '^$' -v -bench WrapperStart -benchtime 5x . -tools "$tools" "${@:2}"
	;;
*)
	echo "usage: $0 lint|test|rehearse|bench" >&2
	exit 2
	;;
esac
