# shellcheck shell=bash
# Sourced by .ci/run and .ci/release in the root of the checkout: their environment, and the installation of what
# they need besides Go, Java, Maven, Node and micromamba.
export CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath" # as in the packages, so that all steps share the build cache
cache=${XDG_CACHE_HOME:-$HOME/.cache}
export PYTHONPATH=$cache/ottla-python${PYTHONPATH:+:$PYTHONPATH}
export PATH=$PATH:$cache/ottla-seaweedfs/bin:$cache/ottla-emulators/bin:$cache/ottla-emulators/node_modules/.bin

quiet_apt() { DEBIAN_FRONTEND=noninteractive apt-get "$@" >/dev/null; }

# debian PACKAGE... installs those that are missing, and starts none of their services.
debian() (
	missing=()
	for package in "$@"; do
		[ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
	done
	[ ${#missing[@]} -gt 0 ] || return 0
	policy=/usr/sbin/policy-rc.d
	if [ ! -e $policy ]; then
		trap 'rm $policy' EXIT
		printf '#!/bin/sh\nexit 101\n' >$policy && chmod +x $policy
	fi
	quiet_apt update
	quiet_apt install -y --no-install-recommends "${missing[@]}"
)

# store_emulators installs the emulators of Azure Blob Storage and Google Cloud Storage.
store_emulators() {
	local dir=$cache/ottla-emulators
	command -v azurite-blob >/dev/null || npm install --loglevel=error --no-audit --no-fund --ignore-scripts --prefix "$dir" azurite@3.37.0
	command -v fake-gcs-server >/dev/null || GOBIN=$dir/bin go install github.com/fsouza/fake-gcs-server@v1.56.1
}

# install_tools installs what the interop tests and the packages need.
install_tools() {
	debian kcat openssl krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit prometheus chromium iproute2 rpm umoci curl
	if ! python3 -c 'import confluent_kafka' 2>/dev/null; then # it has a newer librdkafka than kcat
		python3 -m pip --version >/dev/null || debian python3-pip
		python3 -m pip install --quiet --upgrade --target "$cache/ottla-python" confluent-kafka==2.16.2
	fi
	command -v weed >/dev/null || micromamba create -q -y -p "$cache/ottla-seaweedfs" -c conda-forge seaweedfs=4.18
	[ -x "$cache/ottla-actionlint/bin/actionlint" ] || micromamba create -q -y -p "$cache/ottla-actionlint" -c conda-forge actionlint=1.7.12
	store_emulators
	test/interop/libs.sh >/dev/null
	test/interop/libs.sh conformance >/dev/null
}

# kafka_jars fetches Kafka 4.4.0 and exports KAFKA_LIBS.
kafka_jars() {
	KAFKA_LIBS=$(test/interop/libs.sh)
	export KAFKA_LIBS
}

# These packages of test/interop take minutes each, so .ci/release runs them.
# shellcheck disable=SC2034
long_interop='/(compaction|folders|mirror|raft|rebalance|zookeeper)$'
