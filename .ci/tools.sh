# shellcheck shell=bash
# Sourced by .ci/run, .ci/release and .ci/search in the root of the checkout: their environment, and the installation
# of what they need besides Go, Java, Maven, Node and micromamba.
# All steps build as the packages do, so that they share the build cache. The packages hold no debug information either.
export CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath -gcflags=all=-dwarf=false"
unset OTTLA_BOOTSTRAP_SERVER OTTLA_COMMAND_CONFIG # they may name a real cluster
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

# conda PACKAGE VERSION installs a program from conda-forge into $cache/ottla-PACKAGE/bin.
conda() {
	compgen -G "$cache/ottla-$1/conda-meta/$1-$2-*" >/dev/null || micromamba create -q -y -p "$cache/ottla-$1" -c conda-forge "$1=$2"
}

# object_stores installs SeaweedFS, and the emulators of Azure Blob Storage and Google Cloud Storage.
object_stores() {
	local dir=$cache/ottla-emulators
	conda seaweedfs 4.18
	command -v azurite-blob >/dev/null || npm install --loglevel=error --no-audit --no-fund --ignore-scripts --prefix "$dir" azurite@3.37.0
	command -v fake-gcs-server >/dev/null || GOBIN=$dir/bin go install github.com/fsouza/fake-gcs-server@v1.56.1
}

# kafka_and_clients installs Kafka 4.4.0 and two versions of librdkafka, and exports KAFKA_LIBS.
kafka_and_clients() {
	debian kcat openssl iproute2 curl
	if ! python3 -c 'import confluent_kafka' 2>/dev/null; then # it has a newer librdkafka than kcat
		python3 -m pip --version >/dev/null || debian python3-pip
		python3 -m pip install --quiet --upgrade --target "$cache/ottla-python" confluent-kafka==2.16.2
	fi
	KAFKA_LIBS=$(test/interop/libs.sh)
	export KAFKA_LIBS
}

# test_names FILE... prints the names of their tests, as a pattern.
test_names() { grep -ho '^func Test[A-Za-z0-9_]*' "$@" | cut -d' ' -f2 | paste -sd '|'; }

# simulated_packages have tests that run whole nodes in the simulator.
simulated_packages=(internal/{sim,backup,coordinator,mirror,tiered})

# seed_families prints the package and the name of each such test that takes seeds.
seed_families() {
	local package
	for package in "${simulated_packages[@]}"; do
		go test "./$package" -list '^Test.*Seeds$' | sed -n "s|^Test|$package Test|p"
	done
}
