/** What every start and `mesozoo doctor` say about a host's settings and the place of its data. */
import { statSync } from 'node:fs';
import { quoteShellWordIfNeeded } from '#protocol/core/shell-quote.ts';
import { findClosedAncestor } from '#runtime/storage/traversable.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { parseUpOptions, type UpOptions } from '../config/options.ts';
import { formatArguments, SETTINGS_FILE, type Settings } from '../config/settings.ts';
import { readZooCfgFile } from '../config/zoo-cfg-file.ts';
import { SYSTEM_DATA_DIRECTORY } from '../core/default-data.ts';
import { formatPath } from '../core/paths.ts';
import { readEnrollment } from '../hosts/model/enrollment.ts';
import { isLoopback } from '../hosts/model/ports.ts';

/** Returns undefined if no setting differs from its default. */
export function describeSettings(data: DataDirectory, settings: Settings): string | undefined {
  const defaults: Settings = parseUpOptions({});
  const changed = Object.entries(settings).filter(([key, value]) => value !== defaults[key]);
  if (changed.length === 0) return undefined;
  const words = formatArguments(Object.fromEntries(changed)).map(quoteShellWordIfNeeded);
  return `${words.join(' ')} (${formatPath(data.resolve(SETTINGS_FILE))})`;
}

/** Describes each setting or variable that admits further clients. Throws as `readZooCfgFile` does. */
export function* describeOpenAccess(data: DataDirectory, options: UpOptions): Iterable<string> {
  const { anonymous, nats, zooCfg, proxyHost = process.env.MESOZOO_PROXY_HOST } = options;
  // It has no effect on an external server, or once another host has joined.
  if (anonymous === 'on' && nats === undefined && !readEnrollment(data)?.servers.length)
    yield 'every account of this host has full access without a login (--anonymous on)';
  if (proxyHost && !isLoopback(proxyHost))
    yield `other hosts can reach the services and their DNS (--proxy-host ${proxyHost})`;
  if (zooCfg && !Object.values(readZooCfgFile(zooCfg).hosts).every(isLoopback))
    yield `other hosts can reach the ports of the coords (--zoo-cfg ${zooCfg})`;
  const httpHost = process.env.MESOZOO_HTTP_HOST;
  if (httpHost && !isLoopback(httpHost))
    yield `other hosts can reach the HTTP ports (MESOZOO_HTTP_HOST=${httpHost})`;
}

/** The directory must exist. Only root's agents run the tasks of other accounts. */
export function describeClosedSandboxes({ path }: DataDirectory): string | undefined {
  const closed = statSync(path).uid === 0 ? findClosedAncestor(path) : undefined;
  return (
    closed &&
    `other accounts cannot enter ${closed}, so their Slurm jobs cannot start on this host: run "chmod o+x ${closed}", or "mesozoo down --not-at-boot" and move ${path} to ${SYSTEM_DATA_DIRECTORY}`
  );
}
