#!/bin/sh
# The ottla command. The binary is in this package, or else in the package of the platform.
bin=$(dirname "$(readlink -f "$0")")
os=$(uname -s | tr '[:upper:]' '[:lower:]')
cpu=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
binary=$bin/$os-$cpu/ottla
if [ ! -e "$binary" ]; then
	binary=$(node -e 'try { console.log(require(process.argv[1]).findBinary()) } catch (e) { console.error("ottla:", e.message); process.exit(1) }' \
		"$bin/../cluster.js") || exit
fi
exec "$binary" "$@"
