/**
 * Unpacks the distribution's package of nats-server into a directory. This needs no root, installs
 * nothing on the system, and starts no service on port 4222.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';

const SILENCE_SECONDS = 4;
/** Allows for a slow download of the package lists. */
const TIMEOUT_MS = 300_000;

/**
 * A shell script for each package manager. Each checks the package against the repository's
 * metadata, unpacks it in the working directory, and gives up on a mirror that stays silent.
 */
const scripts = {
  // Only root can update the system's lists, which may be missing or stale; without a network, our own
  // would not help. The hooks of an update would change the system's caches.
  'apt-get': `
    options='-qq -o Acquire::Retries=0 -o Acquire::http::Timeout=${SILENCE_SECONDS}'
    options="$options -o Acquire::EnableSrvRecords=false"
    if ! apt-get $options download nats-server 2>errors; then
      if grep -E 'failure resolving|(not|to) connect|connection to' errors >&2; then exit 1; fi
      mkdir -p lists/partial cache
      printf '#clear APT::Update::%s;\\n' Pre-Invoke Post-Invoke Post-Invoke-Success >apt.conf
      set -- -c apt.conf -o Dir::State::lists="$PWD/lists" -o Dir::Cache="$PWD/cache"
      apt-get $options "$@" -o Acquire::Languages=none update || true
      apt-get $options "$@" download nats-server
    fi
    dpkg-deb -x nats-server_*.deb .`,
  dnf: `
    dnf -q -y --setopt='*.timeout=${SILENCE_SECONDS}' --setopt='*.retries=1' download nats-server
    rpmkeys --checksig nats-server-*.rpm
    cat nats-server-*.rpm | rpm2archive - | tar -xzf -`,
  // pacman downloads only as root, but tells anyone the address and the checksum.
  pacman: `
    url=$(pacman -Sddp nats-server)
    sum=$(pacman -Sii nats-server | sed -n 's/^SHA-256 Sum *: //p' | head -n 1)
    curl -fsSL --connect-timeout ${SILENCE_SECONDS} --speed-time ${SILENCE_SECONDS} -o package "$url"
    echo "$sum  package" | sha256sum -c
    bsdtar -xf package`,
  apk: `
    apk --no-cache --timeout ${SILENCE_SECONDS} fetch nats-server
    apk verify nats-server-*.apk
    tar -xzf nats-server-*.apk`,
} as const;

export type PackageManager = keyof typeof scripts;
export const packageManagers = Object.keys(scripts) as PackageManager[];

/**
 * Resolves with the path of the program in `directory`, which must be empty. Rejects with
 * MISSING_PROGRAM and the package manager's last message.
 */
export async function unpackPackage(manager: PackageManager, directory: string): Promise<string> {
  // The resolver would otherwise wait ten seconds for each name server that does not answer.
  const env = { RES_OPTIONS: `timeout:${SILENCE_SECONDS} attempts:1`, ...process.env, LC_ALL: 'C' };
  const options = { cwd: directory, env, timeout: TIMEOUT_MS };
  await promisify(execFile)('/bin/sh', ['-ec', scripts[manager]], options).catch(
    (cause: Error & { stderr?: string }) => {
      const lastLine = cause.stderr?.trim().match(/^\S.*/gm)?.at(-1);
      const reason = lastLine ?? 'the download did not finish';
      throw new MesozooError('MISSING_PROGRAM', reason, { cause });
    },
  );
  const program = ['usr/sbin', 'usr/bin']
    .map((binDirectory) => join(directory, binDirectory, 'nats-server'))
    .find((path) => existsSync(path));
  if (program === undefined)
    throw new MesozooError('MISSING_PROGRAM', 'the package contains no nats-server');
  return program;
}
