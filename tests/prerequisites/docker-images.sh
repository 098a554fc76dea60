#!/usr/bin/env bash
# Provides `docker compose`, buildx, and the base images of infra/Dockerfile and docker-compose.yml, for a running
# engine. Prints the variables that select them, as NAME=VALUE lines. With the argument `plugins`, it provides only
# those, and needs no engine.
#
# A missing plug-in is unpacked into node_modules/.cache. A missing image is pulled. If no registry is reachable, the
# script builds a substitute from Debian's packages and the Node in node_modules/, which needs root:
#   mesozoo-test/debian   Debian's minimal system, without documentation (only as the base of the next image)
#   mesozoo-test/node     the same plus Node 26 and npm, with the user and entrypoint of node:26-bookworm-slim
#   mesozoo-test/nats     nats-server on busybox, with the entrypoint of nats:2.10-alpine
# A substitute contains this host's npm settings, so never push one.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
suite=bookworm
newer=trixie # Compose v2, buildx and nats-server 2.10 come from here; bookworm's libc is new enough for them.
debian_image=mesozoo-test/debian
node_image=mesozoo-test/node
nats_image=mesozoo-test/nats
client_config=$root/node_modules/.cache/docker
export DEBIAN_FRONTEND=noninteractive

say() { printf 'images: %s\n' "$*" >&2; }
die() {
  say "$*"
  exit 1
}
has_image() { docker image inspect "$1" >/dev/null 2>&1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Prints the Debian mirror that this host uses for bookworm.
mirror() {
  # shellcheck disable=SC2016 # apt's own variables
  apt-get indextargets --format '$(REPO_URI) $(RELEASE)' 'Identifier: Packages' 'Component: main' |
    awk -v suite=$suite '$2 == suite && !found { sub(/\/$/, "", $1); found = $1 } END { print found }'
}

# fetch_packages SUITE DIRECTORY PACKAGE…: downloads verified .deb files without changing the system.
fetch_packages() {
  local from=$1 into=$2 state=$work/apt-$1 options
  shift 2
  options=(-qq -o "Dir::Etc::sourcelist=$state/list" -o Dir::Etc::sourceparts=/dev/null
    -o "Dir::State::lists=$state/lists" -o "Dir::Cache=$state/cache"
    -o APT::Sandbox::User=root -o Acquire::Languages=none)
  mkdir -p "$into"
  if [ ! -e "$state/list" ]; then
    mkdir -p "$state/lists/partial" "$state/cache/archives/partial"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(mirror) $from main" >"$state/list"
    apt-get "${options[@]}" update >&2
  fi
  (cd "$into" && apt-get "${options[@]}" download "$@" >&2)
}

is_root() { [ "$(id -u)" -eq 0 ]; }

# Only the test suites call buildx, and they run as root.
has_plugins() { docker compose version >/dev/null 2>&1 && { ! is_root || docker buildx version >/dev/null 2>&1; }; }

provide_plugins() {
  local package
  has_plugins && return
  export DOCKER_CONFIG=$client_config
  echo "DOCKER_CONFIG=$client_config"
  has_plugins && return
  [ -n "$(mirror 2>/dev/null)" ] || die "install Docker's plug-ins compose (version 2) and buildx"
  say "unpacking docker-compose and docker-buildx of $newer"
  fetch_packages $newer "$work/plugins" docker-compose docker-buildx
  for package in "$work"/plugins/*.deb; do dpkg-deb -x "$package" "$work/plugins"; done
  install -D -m 755 -t "$client_config/cli-plugins" "$work"/plugins/usr/libexec/docker/cli-plugins/*
  has_plugins || die 'the unpacked plug-ins do not run'
}

# Runs the system's npm with its settings; the Node in node_modules/ has different ones.
system_npm() {
  PATH=$(printf %s "$PATH" | tr : '\n' | grep -v '/node_modules/\.bin$' | paste -sd :) npm "$@"
}

# provide_image VARIABLE PUBLIC SUBSTITUTE BUILDER
provide_image() {
  has_image "${!1:-$2}" && return
  if ! has_image "$3"; then
    timeout 120 docker pull --quiet "${!1:-$2}" >/dev/null 2>&1 && return
    "$4"
  fi
  echo "$1=$3"
}

make_debian() {
  has_image $debian_image && return
  is_root || die "cannot pull node:26-$suite-slim: get it with \"docker load\", or name another image of Node 26 in MESOZOO_NODE_IMAGE"
  say "building $debian_image"
  # The hook avoids the usrmerge package, which would pull in perl. Node needs libatomic1.
  TMPDIR=$work mmdebstrap --quiet --mode=root --variant=minbase \
    --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr --include=usr-is-merged,libatomic1 \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
    --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/info/*' \
    --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/lintian/*' \
    $suite - "$(mirror)" 2>"$work/mmdebstrap.log" |
    docker import -c 'CMD ["bash"]' - $debian_image >/dev/null || {
    tail -n 20 "$work/mmdebstrap.log" >&2
    die 'mmdebstrap failed'
  }
}

# Like the public images, passes flags and non-command arguments to the image's program.
write_entrypoint() { # write_entrypoint FILE PROGRAM CONDITION
  mkdir -p "$(dirname "$1")"
  printf '#!/bin/sh\nset -e\nif %s; then set -- %s "$@"; fi\nexec "$@"\n' "$3" "$2" >"$1"
  chmod 755 "$1"
}

make_node() {
  local tree=$work/node/tree modules=$work/node/tree/usr/local/lib/node_modules certificates
  make_debian
  say "building $node_image"
  install -D -m 755 "$root/node_modules/node/bin/node" "$tree/usr/local/bin/node"
  mkdir -p "$modules/npm"
  (cd "$work/node" && system_npm pack --silent npm@11 >/dev/null) || die 'npm could not be fetched'
  tar -xzf "$work"/node/npm-*.tgz -C "$modules/npm" --strip-components=1
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$tree/usr/local/bin/npm"
  ln -s ../lib/node_modules/npm/bin/npx-cli.js "$tree/usr/local/bin/npx"
  # npm in a build needs this host's registry and CA certificates.
  mkdir -p "$tree/usr/local/etc"
  printf 'registry=%s\nfund=false\nupdate-notifier=false\n' "$(system_npm config get registry)" >"$tree/usr/local/etc/npmrc"
  certificates=$(system_npm config get cafile)
  [ -f "$certificates" ] || certificates=${NODE_EXTRA_CA_CERTS:-}
  if [ -f "$certificates" ]; then
    cp -L "$certificates" "$tree/usr/local/etc/npm-ca.pem"
    echo cafile=/usr/local/etc/npm-ca.pem >>"$tree/usr/local/etc/npmrc"
  fi
  # shellcheck disable=SC2016 # for the shell in the container
  write_entrypoint "$tree/usr/local/bin/docker-entrypoint.sh" node \
    '[ "${1#-}" != "$1" ] || [ -z "$(command -v "$1")" ]'
  cat >"$work/node/Dockerfile" <<DOCKERFILE
FROM $debian_image
COPY tree/ /
RUN groupadd --gid 1000 node && useradd --uid 1000 --gid node --shell /bin/bash --create-home node
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["node"]
DOCKERFILE
  tar -C "$work/node" --owner=0 --group=0 -c Dockerfile tree |
    DOCKER_BUILDKIT=0 docker build --quiet --force-rm -t "$node_image" - >/dev/null 2>"$work/build.log" || {
    cat "$work/build.log" >&2
    die "docker build of $node_image failed"
  }
}

make_nats() {
  say "building $nats_image"
  local tree=$work/nats packages=$work/nats-packages busybox applet library package
  mkdir -p "$tree"/{bin,sbin,usr/bin,usr/sbin,usr/local/bin,etc/nats,tmp,root,proc,sys,dev,var/run}
  chmod 1777 "$tree/tmp"
  fetch_packages $newer "$packages" nats-server busybox-static
  for package in "$packages"/*.deb; do dpkg-deb -x "$package" "$packages"; done
  install -m 755 "$packages/usr/sbin/nats-server" "$tree/usr/local/bin/nats-server"
  busybox=$(find "$packages" -type f -name busybox -path '*bin/*')
  install -m 755 "$busybox" "$tree/bin/busybox"
  for applet in $("$busybox" --list-full); do
    if [ "$applet" != bin/busybox ] && [ -d "$tree/${applet%/*}" ]; then ln -sf /bin/busybox "$tree/$applet"; fi
  done
  for library in $(ldd "$tree/usr/local/bin/nats-server" | grep -o '/[^ ]*'); do
    install -D -m 755 "$library" "$tree$library"
  done
  echo 'root:x:0:0:root:/root:/bin/sh' >"$tree/etc/passwd"
  echo 'root:x:0:' >"$tree/etc/group"
  echo 'hosts: files dns' >"$tree/etc/nsswitch.conf"
  printf 'port: 4222\nmonitor_port: 8222\n' >"$tree/etc/nats/nats-server.conf"
  # shellcheck disable=SC2016 # for the shell in the container
  write_entrypoint "$tree/usr/local/bin/docker-entrypoint.sh" nats-server '[ "$#" -eq 0 ] || [ "${1#-}" != "$1" ]'
  tar -C "$tree" --owner=0 --group=0 -c . | docker import \
    -c 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' \
    -c 'EXPOSE 4222 6222 8222' -c 'ENTRYPOINT ["docker-entrypoint.sh"]' \
    -c 'CMD ["nats-server", "--config", "/etc/nats/nats-server.conf"]' - "$nats_image" >/dev/null
}

# Two prerequisites may ask for the plug-ins at once.
{ flock 9; provide_plugins; } 9<"$0"
[ "${1:-}" != plugins ] || exit 0
provide_image MESOZOO_NODE_IMAGE node:26-$suite-slim $node_image make_node
provide_image MESOZOO_NATS_IMAGE nats:2.10-alpine $nats_image make_nats
