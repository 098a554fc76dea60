/**
 * The line that `mesozoo invite` prints, and the installer that it fetches. A fresh Debian has nothing that speaks TLS, so
 * trust is a chain of digests: the line names that of the installer; the installer those of the token, which holds the
 * cluster's key, and of each archive. Why: docs/decisions/0049-a-line-of-digests.md.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MesozooError } from '../../protocol/core/errors.ts';
import { version } from '../../runtime/process/version.ts';
import type { Archives } from './archives.ts';

export interface Invitation {
  /** Of the door, as the new machine reaches it. */
  readonly host: string;
  readonly port: number;
  /** What `mesozoo join` takes. It never travels but in the line. */
  readonly token: string;
  /** No secret: it travels in plain, so that a used invitation is told before anything is downloaded. */
  readonly invitationId: string;
}

/** The line reads no more of an answer. */
const INSTALLER_BYTES_MAX = 65_536;
const ANSWER_SECONDS = 20;

export const digestOf = (text: string) => createHash('sha256').update(text).digest('hex');

/** The text of the installer. Throws BAD_ARGUMENT for an invitation that a shell would read as something else. */
export function installerOf(invitation: Invitation, archives: Archives): string {
  const variables = {
    host: invitation.host,
    port: invitation.port,
    invitation: invitation.invitationId,
    token_digest: digestOf(`line ${invitation.token}`),
    version,
    platform: `${process.platform}-${process.arch}`,
    package_digest: archives.package.digest,
    package_bytes: archives.package.bytes,
    node_version: process.versions.node,
    node_digest: archives.node.digest,
    node_bytes: archives.node.bytes,
    addon_version: archives.addonVersion,
    addon_digest: archives.addon?.digest ?? '',
    addon_bytes: archives.addon?.bytes ?? 0,
  };
  const lines = Object.entries(variables).map(([name, value]) => `${name}=${word(value)}\n`);
  return lines.join('') + readFileSync(join(import.meta.dirname, 'install.sh'), 'utf8');
}

/**
 * One command for any shell, with or without `sudo` before it; what is written behind it goes to `mesozoo join`. The token
 * is in the environment, since other accounts may read arguments; without `--norc` bash reads .bashrc under ssh. Throws BAD_ARGUMENT as `installerOf` does.
 */
export function lineOf({ host, port, token }: Invitation, installerDigest: string): string {
  const door = `${word(host)}:${port}`;
  const fetch = `exec 3<>/dev/tcp/${host}/${port} && echo install $d >&3 && head -c ${INSTALLER_BYTES_MAX} <&3`;
  const fail = (why: string) => `{ echo "mesozoo: ${why}" >&2; exit 1; }`;
  const steps = [
    `d=${installerDigest}`,
    `s=$(timeout ${ANSWER_SECONDS} bash --norc -c "${fetch}") || ${fail(`no answer from ${door}: is the cluster up, and that port open?`)}`,
    `[[ $(sha256sum <<<"$s") = $d* ]] || ${fail(`wrong key: ${door} is not the cluster that made this line, or the line is old or changed. Nothing was run.`)}`,
    'eval "$s"',
  ];
  return `env MESOZOO_INVITATION=${word(token)} bash --norc -c '${steps.join('; ')}' mesozoo`;
}

function word(value: string | number): string {
  const text = String(value);
  if (/^[\w.:@+^-]*$/.test(text)) return text;
  throw new MesozooError(
    'BAD_ARGUMENT',
    'an address has letters, digits, dots, colons and hyphens only',
  );
}
