#!/usr/bin/env bash
# Prints the directory that has a client's test suite, which it fetches and builds on first use.
#
#   test/clientsuites/fetch.sh librdkafka | franz-go | sarama | kafka-python
set -euo pipefail

# Each function builds one suite in the current directory.

build_librdkafka() { # 2.16.0, whose sources Confluent ships in its package for JavaScript
	tar -xf "$(npm pack --silent @confluentinc/kafka-javascript@1.11.1)" --strip-components 3 package/deps/librdkafka
	./configure --disable-optimization --disable-debug-symbols --disable-curl --disable-gssapi --enable-ssl --enable-zlib --enable-zstd
	make -j "$(nproc)" libs
	make -j "$(nproc)" -C tests build
	make -C tests/java KAFKA_JARS="$KAFKA_LIBS"
}

build_franz-go() {
	copy_module github.com/twmb/franz-go@v1.22.4
	go test -c -o suite.test ./pkg/kgo
}

build_sarama() {
	copy_module github.com/IBM/sarama@v1.61.1
	go test -c -o suite.test -tags functional .
	GOBIN=$PWD/toxiproxy go install github.com/Shopify/toxiproxy/v2/cmd/server@v2.12.0
}

build_kafka-python() {
	python3 -m venv venv
	venv/bin/pip download --no-deps --no-binary kafka-python kafka-python==3.0.13
	tar -xf kafka_python-*.tar.gz --strip-components 1
	touch test/__init__.py # the archive lacks it, so Python would import its own package "test"
	venv/bin/pip install pytest==8.4.2 pytest-mock==3.15.1 pytest-timeout==2.4.0 crc32c==2.7.1 lz4==4.4.4 python-snappy==0.7.3 zstandard==0.25.0
}

copy_module() {
	go mod download "$1"
	cp -r --no-preserve=mode "$(go list -m -f '{{.Dir}}' "$1")/." .
}

# A changed recipe gets a new directory.
recipe=$(declare -f "build_$1" | cksum | cut -d' ' -f1)
dir=${XDG_CACHE_HOME:-$HOME/.cache}/ottla-suites/$1-$recipe
if [ ! -e "$dir/.complete" ]; then
	rm -rf "$dir"
	mkdir -p "$dir"
	cd "$dir"
	"build_$1" >&2
	touch .complete
fi
echo "$dir"
