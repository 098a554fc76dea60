# Installs mesozoo from the cluster that has invited this machine, and joins it. The pasted line (line.ts) has checked
# this text against its digest, and with it the variables that stand before it and say which files there are.
# It needs no more than every Debian has: bash, coreutils, tar and gzip.
set -u -o pipefail

# In silence, after which a connection is taken for cut.
STALL_SECONDS=15
# In a row that bring nothing new.
TRIES=3
# The package and Node, and the archive that is being unpacked.
ROOM_MIB=250

main() {
  [ "$(printf 'line %s' "$MESOZOO_INVITATION" | digest_of)" = "$token_digest" ] ||
    fail "the invitation in this line is not the one that the cluster gave, or its key is another: copy the whole line again. Nothing was installed."
  choose_places
  (umask 022 && mkdir -p "$prefix/lib" "$prefix/bin") && work=$(mktemp -d "$prefix/lib/.mesozoo.XXXXXX") ||
    fail "$prefix cannot be written to: put MESOZOO_PREFIX=DIRECTORY before the line to install elsewhere."
  trap 'rm -rf "$work"' EXIT
  say "$host:$port is the cluster that has invited you."
  if [ "$(cat "$home/.digest" 2>/dev/null)" = "$package_digest" ] && runs "$home/node_modules/node/bin/node"; then
    say "mesozoo $version is in $home already."
  else
    [ "$(room_kib)" -ge $((ROOM_MIB * 1024)) ] ||
      fail "there is no room in $prefix/lib, where $ROOM_MIB MiB are needed: make some, or put MESOZOO_PREFIX=DIRECTORY before the line."
    unpack "mesozoo $version" "$package_digest" "$package_bytes" "$work"
    bring_node "$work/package/node_modules"
    put_in_place
  fi
  link_command
  rm -rf "$work"
  case " $* " in
    *' --install-only '*) exit ;;
    *' --data '* | *' --data='*) ;;
    *) set -- --data "$data" "$@" ;;
  esac
  exec "$home/cli/mesozoo" join "$@"
}

# The data directory is the one that commands find without --data (supervisor/config/options.ts).
choose_places() {
  if [ "$EUID" = 0 ]; then
    prefix=/usr/local data=/var/lib/mesozoo
  else
    prefix=~/.local data=~/.local/state/mesozoo
  fi
  prefix=${MESOZOO_PREFIX:-$prefix}
  home=$prefix/lib/mesozoo
}

# NAME DIGEST BYTES DIRECTORY
unpack() {
  say "Fetching $1 ($((($3 + 524288) / 1048576)) MiB) ..."
  fetch "$1" "$2" "$3" "$work/$2"
  [ "$(digest_of <"$work/$2")" = "$2" ] ||
    fail "$1 is not what the cluster has sent: it was changed on its way. Nothing was installed."
  # Tasks run as other accounts, and call the command too. The times of files are this machine's.
  (umask 022 && tar -xzmf "$work/$2" -C "$4" --no-same-owner --no-same-permissions) ||
    fail "$1 could not be unpacked in $prefix/lib. Nothing was installed."
  rm "$work/$2"
}

# NAME DIGEST BYTES FILE: goes on where a connection was cut.
fetch() {
  local have=0 before tries=0
  : >"$4"
  while [ "$have" -lt "$3" ]; do
    before=$have
    fetch_from "$2" "$3" "$4" "$have"
    have=$(wc -c <"$4")
    if [ "$have" -gt "$before" ]; then
      tries=0
    elif [ $((++tries)) -lt "$TRIES" ]; then
      sleep 1
    else
      fail "the download of $1 from $host:$port was cut after $have of $3 bytes. Nothing was installed, and the invitation still holds: paste the line again."
    fi
  done
}

# DIGEST BYTES FILE OFFSET. The other side is front.ts. Nothing that it says is shown: anybody could have said it.
fetch_from() {
  local answer have=$4 piece
  # Bash itself would wait minutes for a machine that is silent.
  timeout "$STALL_SECONDS" bash --norc -c ': <>"/dev/tcp/$0/$1"' "$host" "$port" 2>/dev/null || return
  { exec 3<>"/dev/tcp/$host/$port"; } 2>/dev/null || return
  echo "install $1 $invitation $4" >&3
  read -r -n 20 -t "$STALL_SECONDS" answer <&3 2>/dev/null
  case ${answer:-} in
    used) fail "this invitation has been used: each holds for one machine. Get another one with \"mesozoo invite\"." ;;
    expired) fail "this invitation is too old: each holds for one hour. Get another one with \"mesozoo invite\"." ;;
    unknown) fail "the cluster does not know this invitation: it is used, or older than an hour. Get another one with \"mesozoo invite\"." ;;
    ok)
      while [ "$have" -lt "$2" ]; do
        piece=$(($2 - have < 524288 ? $2 - have : 524288))
        timeout "$STALL_SECONDS" head -c "$piece" <&3 >>"$3" 2>/dev/null
        have=$((have + piece))
        [ "$(wc -c <"$3")" -eq "$have" ] || break
      done
      ;;
  esac
  exec 3<&-
}

# MODULES: Node, and what else is made for one kind of machine, into that directory.
bring_node() {
  local node=$1/node/bin/node own here
  here=$(platform)
  own=$(command -v node) && runs "$own" && own=$("$own" -p process.execPath) || own=
  if [ "$here" = "$platform" ]; then
    [ -z "$addon_digest" ] || unpack 'its library for terminals' "$addon_digest" "$addon_bytes" "$1"
    [ -n "$own" ] || unpack "Node $node_version" "$node_digest" "$node_bytes" "$1"
    runs "$node" && return
  elif command -v npm >/dev/null; then
    say "Fetching what is made for $here with npm ..."
    [ -n "$own" ] || { from_npm "node-$here@$node_version" && mv "$work/npm/node_modules/node-$here" "$1/node"; }
    from_npm "koffi@$addon_version" && cp -R "$work/npm/node_modules/." "$1"
    runs "$node" && return
  fi
  if [ -n "$own" ]; then
    mkdir -p "${node%/*}" && ln -sf "$own" "$node"
  elif [ "$here" = "$platform" ]; then
    fail "the cluster's Node $node_version does not run here ($("$node" --version 2>&1 | head -n 1)): install Node $node_version or later, and paste the line again."
  else
    fail "this machine is $here, and the cluster has Node for $platform only: install npm (\"apt-get install npm\") with a way to its registry, or Node $node_version or later, and paste the line again."
  fi
}

from_npm() {
  (umask 022 && npm install --prefix "$work/npm" --no-save --ignore-scripts --no-bin-links --no-audit --no-fund \
    --loglevel=error "$1" >/dev/null </dev/null)
}

# Processes of a former version go on with the files that they have open.
put_in_place() {
  echo "$package_digest" >"$work/package/.digest"
  if [ -e "$home" ]; then
    [ -e "$home/.digest" ] || fail "$home is there, and was not installed by this line: move it away, or put MESOZOO_PREFIX=DIRECTORY before the line."
    mv "$home" "$work/former"
    say "What runs here goes on with the former version until it is started again."
  fi
  mv "$work/package" "$home" || fail "$home cannot be made."
  say "mesozoo $version is in $home."
}

link_command() {
  local link=$prefix/bin/mesozoo
  [ -e "$link" ] || ln -sf "$home/cli/mesozoo" "$link"
  if ! [ "$link" -ef "$home/cli/mesozoo" ]; then
    say "$link is another one: the command is $home/cli/mesozoo."
  elif [[ :$PATH: != *":$prefix/bin:"* ]]; then
    say "The command is $link: its directory is not on your PATH yet."
  fi
}

# In Node's words.
platform() {
  local system machine
  system=$(uname -s | tr '[:upper:]' '[:lower:]') machine=$(uname -m)
  case $machine in x86_64) machine=x64 ;; aarch64) machine=arm64 ;; esac
  echo "$system-$machine"
}

# Whether this is a Node that is not older than the cluster's.
runs() {
  local found
  found=$("$1" --version 2>/dev/null) && printf 'v%s\n%s\n' "$node_version" "$found" | sort -C -V
}

room_kib() { df -Pk "$work" | { read -r && read -r _ _ _ free _ && echo "$free"; }; }
digest_of() { sha256sum | cut -d ' ' -f 1; }
say() { echo "  $1"; }
fail() {
  echo "mesozoo: $1" >&2
  exit 1
}

main "$@"
