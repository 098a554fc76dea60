name: Debian host
description: Installs what .ci/run expects of a Debian 12 host.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with: { node-version: 20 }
    - uses: actions/setup-go@v5
      with: { go-version: stable, cache: false }
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - name: Install Python 3.10 and a compiler, for pymesos
      shell: bash
      run: |
        apt-get install -y --no-install-recommends gcc libc6-dev
        micromamba create --yes --prefix /opt/python-3.10 --channel conda-forge python=3.10
        ln -s /opt/python-3.10/bin/python3.10 /usr/local/bin/
