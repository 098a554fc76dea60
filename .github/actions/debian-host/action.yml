name: Debian host
description: Installs what .ci/run expects of a Debian 12 host.
runs:
  using: composite
  steps:
    - name: Install the library that Node needs
      shell: bash
      run: apt-get install -y --no-install-recommends libatomic1
    - uses: actions/setup-node@v4
      with: { node-version: 26 }
    - uses: actions/setup-go@v5
      with: { go-version: stable, cache: false }
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - name: Install Python 3.15, 3.14 for Parsl and Ray, and 3.10 with a compiler for pymesos
      shell: bash
      run: |
        apt-get install -y --no-install-recommends gcc libc6-dev
        for version in 3.10 3.14 3.15; do
          micromamba create --yes --prefix /opt/python-$version --channel conda-forge python=$version
          ln -s /opt/python-$version/bin/python$version /usr/local/bin/
        done
