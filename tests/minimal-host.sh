#!/usr/bin/env bash
# Runs a command, by default `npm test`, as a new user would: in a copy of this working tree, as an ordinary account,
# on a minimal Debian that has only what the README asks for. There is no sudo, git, curl, openssl or Python, and of
# Perl only perl-base. Needs root, and this host's Node and npm. It has its own mounts and processes, and shares the network.
#
#   npm test -- minimal-host [--no-account] [COMMAND…]
#
# With --no-account, the uid has neither an account nor a home directory, as in `docker run --user`.
set -euo pipefail
cd "$(dirname "$0")/.."
has_account=true
if [ "${1:-}" = --no-account ]; then
  has_account=false
  shift
fi
[ $# -gt 0 ] || set -- npm test
[ "$(id -u)" -eq 0 ] || { echo "$0: building the root file system needs root" >&2; exit 69; }
if ! command -v mmdebstrap >/dev/null; then
  echo 'Installing the Debian package mmdebstrap'
  # One of several sources may fail. The installation fails if that source was needed.
  apt-get update -qq || true
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends mmdebstrap >/dev/null
fi

system=$(mktemp -d)
trap 'rm -rf --one-file-system "$system"' EXIT
chmod 755 "$system"
echo "Building a minimal Debian in $system …"
# The hook avoids the usrmerge package, which would pull in all of Perl. Node needs libatomic1.
log=$(mmdebstrap --mode=root --variant=minbase --include=usr-is-merged,libatomic1 \
  --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr bookworm "$system" 2>&1) || { echo "$log" >&2; exit 1; }

# npm puts the project's own Node first on the PATH, but a new user has only the host's.
host_path=$(tr : '\n' <<<"$PATH" | grep -v '/node_modules/\.bin$' | paste -sd :)
npm_script=$(readlink -f "$(PATH=$host_path command -v npm)")
install -D "$(PATH=$host_path command -v node)" "$system/usr/local/bin/node"
cp -rL "${npm_script%/bin/*}" "$system/usr/local/lib/npm"
ln -s ../lib/npm/bin/npm-cli.js "$system/usr/local/bin/npm"
ln -s ../lib/npm/bin/npx-cli.js "$system/usr/local/bin/npx"
certificates=/etc/ssl/certs/ca-certificates.crt
for file in /etc/hosts /etc/resolv.conf $certificates; do install -D -m 644 "$file" "$system$file"; done

clone=/home/anna/mesozoo
if $has_account; then
  chroot "$system" useradd --create-home --shell /bin/bash anna
  owner=anna:
  become=(--reuid=anna --regid=anna --init-groups env HOME=/home/anna USER=anna)
else
  owner=54321:0
  become=(--reuid=54321 --regid=0 --clear-groups env HOME=/)
fi
mkdir -p "$system$clone"
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -xC "$system$clone"
chroot "$system" chown -R $owner $clone

# Unlike chroot(2), pivot_root(2) leaves user namespaces available. Bash stays process 1, to reap orphans.
# shellcheck disable=SC2016 # for the inner shell
enter='mount --bind . . && cd "$PWD"
  mount -t proc proc proc && mount --rbind /dev dev && mount --rbind /sys sys
  /usr/sbin/pivot_root . mnt && umount -l /mnt && cd "$0" || exit
  setpriv --no-new-privs "$@"; exit'
cd "$system"
unshare --mount --pid --fork --kill-child env -i CI="${CI:-}" LANG=C.UTF-8 \
  PATH=/usr/local/bin:/usr/bin:/bin NODE_EXTRA_CA_CERTS=$certificates \
  npm_config_registry="$(PATH=$host_path npm config get registry)" bash -c "$enter" $clone "${become[@]}" "$@"
