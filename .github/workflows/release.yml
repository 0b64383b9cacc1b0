# Publishes the version of a tag: its files as a release, its image in the repository's registry, and the APT repository
# as its site. docs/development/releasing.md lists the settings that this needs.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

# The APT repository of each release includes the packages of the previous one.
concurrency: release

defaults:
  run:
    shell: bash

env:
  GH_REPO: ${{ github.repository }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of mixed versions check out earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: .ci/run
        uses: ./.github/actions/ci

  # This job runs the installation scripts of dependencies, so it must have no secret. It names the action of a third
  # party by its commit.
  build:
    needs: test
    runs-on: ubuntu-24.04
    container: node:24-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the tools
        run: |
          git config --global --add safe.directory "$PWD"
          apt-get update
          apt-get install --yes --no-install-recommends binutils dpkg-dev g++ libradospp-dev
          # The client of Debian 12 is too old for the runner's Docker daemon.
          micromamba create --yes --prefix /opt/tools --override-channels -c conda-forge docker-cli kubernetes-helm=4.2
          ln -s /opt/tools/bin/{docker,helm} /usr/local/bin
          npm ci
      - run: npm run release -- --unsigned --image "ghcr.io/${GH_REPO,,}" --output dist/unsigned
      - uses: actions/upload-artifact@v4
        with:
          name: unsigned
          path: dist/unsigned
          compression-level: 0
          if-no-files-found: error

  # Only this job has the signing key. It installs no package, restores no cache and runs nothing that `build` has
  # produced: the runner has gh, GnuPG and apt-ftparchive. test/workflows.test.ts checks this.
  sign:
    needs: build
    runs-on: ubuntu-24.04
    environment: release
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          package-manager-cache: false
      - uses: actions/download-artifact@v5
        with:
          name: unsigned
          path: dist/unsigned
      # A site may have 1 GB, which limits their number.
      - name: Download the packages of the last ten releases
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          signed='map(select((.draft | not) and any(.assets[]; .name == "SHA256SUMS.asc")))'
          gh api "repos/$GH_REPO/releases" --jq "${signed}[:10][].tag_name" | while read -r tag; do
            gh release download "$tag" --dir "dist/earlier/$tag" --pattern '*.deb' --pattern 'SHA256SUMS*'
          done
      - name: Sign the release
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          FINGERPRINT: ${{ vars.SIGNING_FINGERPRINT }}
          EARLIER_FINGERPRINTS: ${{ vars.EARLIER_FINGERPRINTS }}
        run: |
          export GNUPGHOME="$RUNNER_TEMP/keyring"
          mkdir -m 700 "$GNUPGHOME"
          gpg --batch --import <<<"${SIGNING_KEY:?the environment release has no secret SIGNING_KEY}"
          unset SIGNING_KEY
          shopt -s nullglob
          earlier=(dist/earlier/*)
          read -ra keys <<<"$EARLIER_FINGERPRINTS"
          node scripts/sign-release.ts --unsigned dist/unsigned --output dist/release \
            --key "${FINGERPRINT:?the environment release has no variable SIGNING_FINGERPRINT}" \
            "${earlier[@]/#/--keep=}" "${keys[@]/#/--earlier-key=}"
      - uses: actions/upload-artifact@v4
        with:
          name: files
          path: |
            dist/release
            !dist/release/apt
          compression-level: 0
          if-no-files-found: error
      - uses: actions/upload-pages-artifact@v4
        with:
          path: dist/release/apt
          retention-days: 7

  # The image comes first, because the chart refers to it.
  image:
    needs: sign
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: files
      - env:
          TOKEN: ${{ github.token }}
        run: |
          docker load --input archipelago-image-*.tar.gz
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker push "ghcr.io/${GH_REPO,,}:${GITHUB_REF_NAME#v}"

  files:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: files
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum --check SHA256SUMS
          # The page exists already if the tag was created with it. Files that it has are not replaced.
          if gh release view "$GITHUB_REF_NAME" >/dev/null; then
            gh release upload "$GITHUB_REF_NAME" ./*
          else
            gh release create "$GITHUB_REF_NAME" ./* --verify-tag --title "Archipelago ${GITHUB_REF_NAME#v}" \
              --notes "See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
          fi

  apt:
    needs: files
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v4
