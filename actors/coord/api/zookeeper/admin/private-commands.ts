/**
 * The four-letter words and admin commands that name sessions or znodes, or reset counters. Neither
 * kind of request can carry a login, so only trusted accounts may use these. The others show only
 * statistics and settings, which monitoring needs from any account.
 */
import type { TcpEnds } from '#actors/ports/actor.ts';
import type { GatewaySettings } from '../config/settings.ts';
import { isTrusted } from '../connection/auth.ts';
import { listAdminAliases } from './commands.ts';

const privateNames: ReadonlySet<string> = new Set(
  ['cons', 'crst', 'dump', 'orst', 'srst', 'wchc', 'wchp'].flatMap(listAdminAliases),
);

/** Returns why the peer may not run the word or command, or undefined if it may. */
export function findCommandRefusal(
  name: string,
  ends: TcpEnds | undefined,
  settings: GatewaySettings,
): string | undefined {
  if (!privateNames.has(name) || settings.isLocked?.() !== true || isTrusted(ends, settings))
    return undefined;
  return `${name} is not executed for this account: run it on the coord's host, as root or as the cluster's account`;
}
