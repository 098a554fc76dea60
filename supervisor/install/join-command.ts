/**
 * Renders the join command that `mesozoo host invite` prints, and the installer that it downloads. A
 * fresh Debian has no TLS client, so trust rests on a chain of digests: the command contains the
 * installer's digest, and the installer contains those of the archives and of the join token, which
 * pins the cluster's key (docs/design/hosts.md#the-join-command).
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { version } from '#runtime/process/version.ts';
import type { Archives } from './archives.ts';

export interface Invitation {
  /** The join server's address, as seen from the joining host. */
  readonly host: string;
  readonly port: number;
  /**
   * The join token for `mesozoo join`. It appears only in the join command, never in a download.
   */
  readonly token: string;
  /**
   * Not secret. It is sent in plaintext, so that a used invitation is reported before any download.
   */
  readonly invitationId: string;
}

/** The join command reads at most this much of the response. */
const INSTALLER_BYTES_MAX = 65_536;
const TIMEOUT_SECONDS = 20;

export const sha256Hex = (text: string) => createHash('sha256').update(text).digest('hex');

/** Throws BAD_ARGUMENT if a value contains shell metacharacters. */
export function renderInstaller(invitation: Invitation, archives: Archives): string {
  const variables = {
    host: invitation.host,
    port: invitation.port,
    invitation: invitation.invitationId,
    token_digest: sha256Hex(`line ${invitation.token}`),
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
  const lines = Object.entries(variables).map(
    ([name, value]) => `${name}=${assertShellSafe(value)}\n`,
  );
  return lines.join('') + readFileSync(join(import.meta.dirname, 'install.sh'), 'utf8');
}

/**
 * Renders one command that works in any shell, with or without `sudo`. Arguments appended to it go
 * to `mesozoo join`. The token is passed in the environment, because other accounts can read
 * arguments. Without `--norc`, bash would read .bashrc under ssh. Throws BAD_ARGUMENT like
 * `renderInstaller`.
 */
export function renderJoinCommand(
  { host, port, token }: Invitation,
  installerDigest: string,
): string {
  const address = `${assertShellSafe(host)}:${port}`;
  const fetch = `exec 3<>/dev/tcp/${host}/${port} && echo install $d >&3 && head -c ${INSTALLER_BYTES_MAX} <&3`;
  const fail = (message: string) => `{ echo "mesozoo: ${message}" >&2; exit 1; }`;
  const steps = [
    `d=${installerDigest}`,
    `s=$(timeout ${TIMEOUT_SECONDS} bash --norc -c "${fetch}") || ${fail(`no response from ${address}: check that the cluster is running and the port is reachable.`)}`,
    `[[ $(sha256sum <<<"$s") = $d* ]] || ${fail(`installer checksum mismatch: ${address} is not the cluster that issued this join command, or the command is outdated or was modified. Nothing was run.`)}`,
    'eval "$s"',
  ];
  return `env MESOZOO_INVITATION=${assertShellSafe(token)} bash --norc -c '${steps.join('; ')}' mesozoo`;
}

function assertShellSafe(value: string | number): string {
  const text = String(value);
  if (/^[\w.:@+^-]*$/.test(text)) return text;
  throw new MesozooError(
    'BAD_ARGUMENT',
    'an address may contain only letters, digits, dots, colons and hyphens',
  );
}
