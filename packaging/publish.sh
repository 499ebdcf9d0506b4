#!/usr/bin/env bash
# Publishes the files of a release. No destination has a default, so nothing is uploaded by mistake.
#
#   packaging/publish.sh npm DIST URL        needs npm and its login for that registry
#   packaging/publish.sh images DIST NAME    needs crane and its login; NAME is HOST/PATH
#   packaging/publish.sh maven DIST DIR      needs Maven and a key of gpg; writes a signed repository to DIR
#
# twine uploads the wheels.
set -euo pipefail
version=$(cat "$(dirname "${BASH_SOURCE[0]}")/../internal/cli/command/VERSION")

# publish_npm publishes the binaries first, so that the package that names them never finds a stranger's.
publish_npm() {
	local dist=$1 registry=$2 file name
	for file in "$dist"/ottla-*-*-"$version".tgz "$dist/ottla_${version}_npm_registry.tgz"; do
		name=$(tar -xOzf "$file" package/package.json | node -p 'JSON.parse(require("fs").readFileSync(0)).name')
		if [ "$(npm view --registry "$registry" "$name@$version" dist.shasum 2>/dev/null)" = "$(sha1sum <"$file" | cut -c-40)" ]; then
			continue # from an earlier attempt
		fi
		npm publish --registry "$registry" --access public "$file"
	done
}

# publish_image FILES_SUFFIX REFERENCE pushes each CPU's image, and an index of them.
publish_image() {
	local suffix=$1 reference=$2 file arch manifests=()
	for arch in amd64 arm64; do
		file=$dist/ottla_${version}_linux_$arch$suffix.oci.tar
		[ -e "$file" ] || continue
		crane push "$file" "$reference-$arch"
		manifests+=(--manifest "$reference-$arch")
	done
	if [ ${#manifests[@]} = 0 ]; then
		echo "$dist has no image ottla_${version}_linux_*$suffix.oci.tar" >&2
		return 1
	fi
	crane index append --docker-empty-base "${manifests[@]}" --tag "$reference"
}

publish_images() {
	local dist=$1 name=$2
	publish_image "" "$name:$version"
	publish_image _shell "$name-shell:$version"
	crane tag "$name:$version" latest
	crane tag "$name-shell:$version" latest
	crane tag "$name-shell:$version" 8.0.0 # see confluentTag
}

publish_maven() {
	local base=$1/ottla-$version
	mvn --batch-mode --quiet org.apache.maven.plugins:maven-gpg-plugin:3.2.8:sign-and-deploy-file \
		"-Durl=file://$(realpath -m "$2")" "-DpomFile=$base.pom" "-Dfile=$base.jar" \
		"-Dsources=$base-sources.jar" "-Djavadoc=$base-javadoc.jar"
}

case $#:${1:-} in
3:npm | 3:images | 3:maven) "publish_$1" "$(realpath "$2")" "$3" ;;
*)
	echo "usage: $0 npm|images|maven DIST DESTINATION" >&2
	exit 2
	;;
esac
