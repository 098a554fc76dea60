# Runs one command as root on Debian 12, whose packages the system tests use.
name: Debian
on:
  workflow_call:
    inputs:
      command: { type: string, required: true }
permissions: { contents: read }

jobs:
  run:
    name: ${{ inputs.command }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: debian:12
      # The tests create cgroups, namespaces and containers. Docker's data cannot be on an overlay, and the guest
      # keeps its memory in /dev/shm.
      options: --privileged --init --cgroupns=host --volume=/var/lib/docker --shm-size=4g
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v4
        # The upgrade drill builds an earlier release.
        with: { fetch-depth: 0 }
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/debian-host
      # The fuzzer runs system tests, but does not install their prerequisites.
      - run: apt-get install -y --no-install-recommends curl openssl procps python3
      - run: ${{ inputs.command }}
