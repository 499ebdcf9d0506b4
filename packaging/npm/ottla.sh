#!/bin/sh
# The ottla command of the package that has the binaries of all platforms.
os=$(uname -s | tr '[:upper:]' '[:lower:]')
cpu=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
exec "$(dirname "$(readlink -f "$0")")/$os-$cpu/ottla" "$@"
