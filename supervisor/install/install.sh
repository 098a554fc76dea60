# Downloads mesozoo from the cluster that invited this host, installs it, and runs "mesozoo join". The join command
# (join-command.ts) has verified this script's digest, which also covers the variables that are prepended to it and
# describe the archives. It needs only what every Debian has: bash, coreutils, tar and gzip.
set -u -o pipefail

# A connection that is idle for this long counts as broken.
STALL_SECONDS=15
# The limit on consecutive download attempts that make no progress.
ATTEMPTS_MAX=3
# Disk space for the package, Node, and the archive being unpacked.
REQUIRED_MIB=250

main() {
  [ "$(printf 'line %s' "$MESOZOO_INVITATION" | sha256_hex)" = "$token_digest" ] ||
    fail "the join token in this command is not the one that the cluster issued: copy the whole command again. Nothing was installed."
  [[ " $* " = *' --install-only '* ]] && install_only=1 || install_only=
  choose_directories
  (umask 022 && mkdir -p "$prefix/lib" "$prefix/bin") && work=$(mktemp -d "$prefix/lib/.mesozoo.XXXXXX") ||
    fail "cannot write to $prefix: to install elsewhere, put MESOZOO_PREFIX=DIRECTORY before the command."
  trap 'rm -rf "$work"' EXIT
  say "Verified the cluster at $host:$port."
  if [ "$(cat "$home/.digest" 2>/dev/null)" = "$package_digest" ] && is_usable_node "$home/node_modules/node/bin/node"; then
    say "mesozoo $version is already installed in $home."
  else
    [ "$(available_kib)" -ge $((REQUIRED_MIB * 1024)) ] ||
      fail "not enough disk space in $prefix/lib ($REQUIRED_MIB MiB needed): free some, or put MESOZOO_PREFIX=DIRECTORY before the command."
    unpack "mesozoo $version" "$package_digest" "$package_bytes" "$work"
    install_node "$work/package/node_modules"
    activate_package
  fi
  link_command
  rm -rf "$work"
  [ -n "$install_only" ] || exec "$home/cli/mesozoo" join "$@"
}

choose_directories() {
  prefix=${MESOZOO_PREFIX:-/usr/local}
  home=$prefix/lib/mesozoo
  [ "$EUID" != 0 ] && [ -z "${MESOZOO_PREFIX:-}" ] || return
  # Hosts may share the home, and none may replace the files that another one runs.
  prefix=~/.local
  home=$prefix/lib/mesozoo-$(uname -n)
}

# unpack NAME DIGEST BYTES DIRECTORY: downloads, verifies and extracts an archive.
unpack() {
  say "Downloading $1 ($((($3 + 524288) / 1048576)) MiB) ..."
  fetch "$1" "$2" "$3" "$work/$2"
  [ "$(sha256_hex <"$work/$2")" = "$2" ] ||
    fail "checksum mismatch for $1: it was modified in transit. Nothing was installed."
  # World-readable, because tasks run mesozoo under other accounts. -m sets file times from this host's clock.
  (umask 022 && tar -xzmf "$work/$2" -C "$4" --no-same-owner --no-same-permissions) ||
    fail "cannot unpack $1 in $prefix/lib. Nothing was installed."
  rm "$work/$2"
}

# fetch NAME DIGEST BYTES FILE: downloads a file, resuming after a broken connection.
fetch() {
  local have=0 before attempts=0
  : >"$4"
  while [ "$have" -lt "$3" ]; do
    before=$have
    fetch_from "$2" "$3" "$4" "$have"
    have=$(wc -c <"$4")
    if [ "$have" -gt "$before" ]; then
      attempts=0
    elif [ $((++attempts)) -lt "$ATTEMPTS_MAX" ]; then
      sleep 1
    else
      fail "the download of $1 from $host:$port failed after $have of $3 bytes. Nothing was installed, and the join token is still valid: run the command again."
    fi
  done
}

# fetch_from DIGEST BYTES FILE OFFSET: one download attempt from multiplexer.ts. The server's text is never printed,
# because it is not authenticated.
fetch_from() {
  local status have=$4 chunk
  # Probe with a timeout first: bash would wait minutes for an unreachable host.
  timeout "$STALL_SECONDS" bash --norc -c ': <>"/dev/tcp/$0/$1"' "$host" "$port" 2>/dev/null || return
  { exec 3<>"/dev/tcp/$host/$port"; } 2>/dev/null || return
  echo "install $1 $invitation $4" >&3
  read -r -n 20 -t "$STALL_SECONDS" status <&3 2>/dev/null
  case ${status:-} in
    used) fail "this join token has already been used: each is valid for one host. Get a new one with \"mesozoo host invite\"." ;;
    expired) fail "this join token has expired: each is valid for one hour. Get a new one with \"mesozoo host invite\"." ;;
    unknown) fail "this join token is unknown to the cluster: it was used, is more than an hour old, or was revoked by a rotation of the secrets. Get a new one with \"mesozoo host invite\"." ;;
    ok)
      while [ "$have" -lt "$2" ]; do
        chunk=$(($2 - have < 524288 ? $2 - have : 524288))
        timeout "$STALL_SECONDS" head -c "$chunk" <&3 >>"$3" 2>/dev/null
        have=$((have + chunk))
        [ "$(wc -c <"$3")" -eq "$have" ] || break
      done
      ;;
  esac
  exec 3<&-
}

# install_node MODULES: installs Node and the other platform-specific files into that directory.
install_node() {
  local node=$1/node/bin/node local_node local_platform
  local_platform=$(platform)
  local_node=$(command -v node) && is_usable_node "$local_node" && local_node=$("$local_node" -p process.execPath) || local_node=
  if [ "$local_platform" = "$platform" ]; then
    [ -z "$addon_digest" ] || unpack 'the native terminal library' "$addon_digest" "$addon_bytes" "$1"
    [ -n "$local_node" ] || unpack "Node $node_version" "$node_digest" "$node_bytes" "$1"
    is_usable_node "$node" && return
  elif command -v npm >/dev/null; then
    say "Downloading the binaries for $local_platform with npm ..."
    [ -n "$local_node" ] || { npm_fetch "node-$local_platform@$node_version" && mv "$work/npm/node_modules/node-$local_platform" "$1/node"; }
    npm_fetch "koffi@$addon_version" && cp -R "$work/npm/node_modules/." "$1"
    is_usable_node "$node" && return
  fi
  if [ -n "$local_node" ]; then
    mkdir -p "${node%/*}" && ln -sf "$local_node" "$node"
  elif [ "$local_platform" = "$platform" ]; then
    fail "the cluster's Node $node_version does not run on this host ($("$node" --version 2>&1 | head -n 1)): install the library that it lacks (\"apt-get install libatomic1\"), or Node $node_version or later, and run the command again."
  else
    fail "this host is $local_platform, but the cluster has Node for $platform only: install npm (\"apt-get install npm\") with access to its registry, or Node $node_version or later, and run the command again."
  fi
}

npm_fetch() {
  (umask 022 && npm install --prefix "$work/npm" --no-save --ignore-scripts --no-bin-links --no-audit --no-fund \
    --loglevel=error "$1" >/dev/null </dev/null)
}

# Running processes of a previous version keep the files that they have open.
activate_package() {
  echo "$package_digest" >"$work/package/.digest"
  if [ -e "$home" ]; then
    [ -e "$home/.digest" ] || fail "$home exists and was not installed by a join command: move it away, or put MESOZOO_PREFIX=DIRECTORY before the command."
    mv "$home" "$work/previous"
    say "Running processes keep using the previous version until they are restarted."
  fi
  mv "$work/package" "$home" || fail "cannot create $home."
  say "Installed mesozoo $version in $home."
}

link_command() {
  local link=$prefix/bin/mesozoo
  # In a shared home, the link leads to the newest installation.
  [[ -e $link && $(readlink "$link") != "$prefix"/lib/mesozoo*/cli/mesozoo ]] || ln -sf "$home/cli/mesozoo" "$link"
  if ! [ "$link" -ef "$home/cli/mesozoo" ]; then
    say "$link is a different program, so run mesozoo as $home/cli/mesozoo."
  elif [[ :$PATH: != *":$prefix/bin:"* ]]; then
    say "The command is $link; add its directory to your PATH."
  fi
}

# Prints the platform in Node's naming, for example linux-x64.
platform() {
  local system machine
  system=$(uname -s | tr '[:upper:]' '[:lower:]') machine=$(uname -m)
  case $machine in x86_64) machine=x64 ;; aarch64) machine=arm64 ;; esac
  echo "$system-$machine"
}

# Succeeds if $1 is a working Node that is at least as new as the cluster's.
is_usable_node() {
  local found
  found=$("$1" --version 2>/dev/null) && printf 'v%s\n%s\n' "$node_version" "$found" | sort -C -V
}

available_kib() { df -Pk "$work" | { read -r && read -r _ _ _ free _ && echo "$free"; }; }
sha256_hex() { sha256sum | cut -d ' ' -f 1; }
say() { echo "  $1"; }
fail() {
  echo "mesozoo: $1" >&2
  exit 1
}

main "$@"
