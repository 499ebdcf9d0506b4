name: Release

# A tag gets a draft release with the packages. A manual run only keeps them as an artifact.
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  packages:
    needs: ci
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
          apt-get install -y --no-install-recommends curl default-jdk-headless iproute2 maven openssl python3-venv rpm umoci
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - name: Build the packages
        run: go -C packaging run .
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
