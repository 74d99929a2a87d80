# Builds a release for each platform, and keeps it as an artifact of the run. It publishes nothing.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      fail-fast: false
      # These are the platforms of dist/release.py. A Linux program needs a glibc as new as its builder's, so those are
      # built in containers with the glibc that dist/release.py and docs/installing.md name.
      matrix:
        include:
          - { platform: linux-x64, runner: ubuntu-24.04, image: quay.io/pypa/manylinux_2_28_x86_64 }
          - { platform: linux-arm64, runner: ubuntu-24.04-arm, image: quay.io/pypa/manylinux_2_28_aarch64 }
          - { platform: darwin-arm64, runner: macos-15 }
          - { platform: darwin-x64, runner: macos-15-intel }
          - { platform: win32-x64, runner: windows-2025 }
    runs-on: ${{ matrix.runner }}
    # Without an image, the job runs on the runner itself.
    container: ${{ matrix.image }}
    timeout-minutes: 180
    steps:
      # On Windows, git would change the line ends of the launcher and the adapters, and turn the licences' links into text.
      - run: |
          git config --global core.autocrlf false
          git config --global core.symlinks true
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-python@v6
        if: ${{ !matrix.image }}
        with:
          python-version: '3.11'
      # The Python of setup-python needs the runner's glibc, so a container uses its own. It has no Rust.
      - name: Set up Python and rustup in the container
        if: ${{ matrix.image }}
        run: |
          curl --proto '=https' --tlsv1.2 -fsS https://sh.rustup.rs | sh -s -- -y --no-modify-path --profile minimal --default-toolchain none
          printf '%s\n' "$HOME/.cargo/bin" /opt/python/cp313-cp313/bin >>"$GITHUB_PATH"
          # The checkout belongs to the runner's user, and the container runs as root.
          git config --global --add safe.directory '*'
      - uses: actions/setup-java@v5
        if: ${{ runner.os != 'Windows' }}
        with:
          distribution: temurin
          java-version: 17
      # The scripts in native/kotlin install the Kotlin compiler with micromamba, and fetch JNA with Maven.
      - uses: mamba-org/setup-micromamba@v3
        if: ${{ runner.os != 'Windows' }}
        with:
          init-shell: none
      # The runners have Maven, but the containers do not.
      - name: Set up Maven in the container
        if: ${{ matrix.image }}
        run: |
          micromamba create -q -y -p "$RUNNER_TEMP/maven" --override-channels -c conda-forge --no-deps maven
          echo "$RUNNER_TEMP/maven/bin" >>"$GITHUB_PATH"
      - name: Check that the tag names the version
        run: |
          version=$(node -p "require('./js/package.json').version")
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but the version is $version"
            exit 1
          fi
      - run: rustup default 1.100
      - run: python dist/release.py --portable --out release
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.platform }}
          path: release
          if-no-files-found: error

  # The Swift package with an XCFramework. The script adds its own Rust targets.
  apple:
    runs-on: macos-15
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup default 1.100
      - run: bash native/swift/build-xcframework release "$(jq -r .version js/package.json)"
      - uses: actions/upload-artifact@v7
        with:
          name: apple
          path: release
          if-no-files-found: error

  # The Android library. The runner has an NDK, and names it in ANDROID_NDK_HOME.
  android:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 17
      # The scripts in native/kotlin install the Kotlin compiler with micromamba, and fetch JNA with Maven.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: rustup default 1.100
      - run: rustup target add aarch64-linux-android x86_64-linux-android
      - run: bash native/kotlin/build-android release "$(jq -r .version js/package.json)"
      - uses: actions/upload-artifact@v7
        with:
          name: android
          path: release
          if-no-files-found: error

  install:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # This image has no Rust, and the script installs its tools as root on Debian.
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: linux-x64
          path: release
      - run: bash .ci/install --release release archive app npx_fuzz wheel python
