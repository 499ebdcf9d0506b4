name: Release

# A tag gets a draft release with the packages, and is published wherever a variable PUBLISH_* is true; see
# docs/maintaining.md. A manual run only keeps the packages as an artifact.
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  checks:
    # The steps of .ci/release but vm, kubernetes and kubepower, which each build a machine, and search, which runs every night.
    strategy:
      fail-fast: false
      matrix:
        steps:
          - vet upgrade power recipes thorough coverage
          - interop applications security mirror
          - conformance migrations
          - suites
          - manual year
          - stores containers browser zones
          - grid
          - growth
          - publish
    runs-on: ubuntu-24.04
    continue-on-error: ${{ matrix.steps == 'grid' || matrix.steps == 'growth' }} # they compare times, which a shared runner disturbs
    timeout-minutes: 180
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --cgroupns=host # the grid limits a disk's rate with a cgroup
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      - name: Install Java, Maven and Python
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends bzip2 default-jdk-headless maven python3-pip python3-venv
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/release ${{ matrix.steps }}

  packages:
    needs: [ci, checks]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      # The image with a shell is made of Debian's packages, and the tests create namespaces.
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the build compares the tag with the version
          persist-credentials: false
      - name: Install the tools of the build and the tests
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends curl default-jdk-headless iproute2 maven openssl python3-pip python3-venv rpm umoci
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - name: Build the packages
        run: go -C packaging run . -release
      - name: Test those of this platform
        run: |
          go -C packaging test -count=1 . -dist "$GITHUB_WORKSPACE/dist"
          packaging/wrappers.sh test -dist "$GITHUB_WORKSPACE/dist"
      - name: Take the notes from the changelog
        run: |
          version=$(cat internal/cli/command/VERSION)
          awk -v version="$version" '/^## / { wanted = $2 == version; next } wanted' CHANGELOG.md >notes.md
          test -s notes.md
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: |
            dist
            notes.md
          if-no-files-found: error

  draft:
    if: github.ref_type == 'tag'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Ottla $GITHUB_REF_NAME" --notes-file notes.md dist/*

  archives:
    if: github.ref_type == 'tag' && vars.PUBLISH_ARCHIVES == 'true'
    needs: draft
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/SHA256SUMS
      - name: Publish the draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release edit "$GITHUB_REF_NAME" --draft=false

  images:
    if: github.ref_type == 'tag' && vars.PUBLISH_IMAGES == 'true'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      attestations: write
      contents: read
      id-token: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: crane
          create-args: -c conda-forge crane=0.21.6
      - name: Push both images for both CPUs
        id: push
        shell: bash -el {0}
        env:
          TOKEN: ${{ github.token }}
          IMAGE: ${{ vars.IMAGE_NAME }}
        run: |
          crane auth login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          packaging/publish.sh images dist "$IMAGE"
          minimal=$(crane digest "$IMAGE:${GITHUB_REF_NAME#v}")
          shell=$(crane digest "$IMAGE-shell:${GITHUB_REF_NAME#v}")
          printf 'minimal=%s\nshell=%s\n' "$minimal" "$shell" >>"$GITHUB_OUTPUT"
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ vars.IMAGE_NAME }}
          subject-digest: ${{ steps.push.outputs.minimal }}
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ vars.IMAGE_NAME }}-shell
          subject-digest: ${{ steps.push.outputs.shell }}

  pypi:
    if: github.ref_type == 'tag' && vars.PUBLISH_PYPI == 'true'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: mkdir wheels && mv dist/*.whl wheels
      - uses: pypa/gh-action-pypi-publish@release/v1 # twine, with attestations
        with:
          packages-dir: wheels
          skip-existing: true

  npm:
    if: github.ref_type == 'tag' && vars.PUBLISH_NPM == 'true'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - name: Publish the binaries' packages, and then the code
        env:
          NPM_CONFIG_PROVENANCE: true
        run: packaging/publish.sh npm dist "$(npm config get registry)" # as a trusted publisher

  maven:
    if: github.ref_type == 'tag' && vars.PUBLISH_MAVEN == 'true'
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Sign the artifact
        env:
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}
        run: |
          gpg --batch --import <<<"$MAVEN_GPG_KEY"
          packaging/publish.sh maven dist repository
      - name: Upload it to the publisher portal of Maven Central
        env:
          PORTAL: ${{ vars.MAVEN_PORTAL }}
          TOKEN: ${{ secrets.MAVEN_TOKEN }}
        run: |
          (cd repository && zip -r ../bundle.zip "io/ottla/ottla/${GITHUB_REF_NAME#v}")
          curl --fail-with-body --header "Authorization: Bearer $(printf %s "$TOKEN" | base64 -w0)" --form bundle=@bundle.zip \
            "$PORTAL/api/v1/publisher/upload?publishingType=AUTOMATIC"
