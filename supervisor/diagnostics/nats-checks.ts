/** The checks of an external NATS server, which also work before the first `mesozoo up`. */
import { MesozooError } from '#protocol/core/errors.ts';
import { checkPayloadLimit } from '#protocol/nats/payload-sizes.ts';
import type { ClusterAddress } from '#runtime/nats/client-connection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { formatIdentity } from '#runtime/nats/login/address.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { readSavedNats } from '../config/external-nats.ts';
import { inspectNats } from '../nats/external-check.ts';
import { error, ok, type Verdict, type Verdicts, warning } from './finding.ts';

const HAS_PERMISSIONS = "has the servers' permissions";

/** Whether `checkExternalNats` has found a login with which `mesozoo up` can start servers. */
export function admitsServers(verdicts: readonly Verdict[]): boolean {
  return verdicts.some(({ text }) => text.endsWith(HAS_PERMISSIONS));
}

/** Checks each of the `named` servers, or else those of the last `up --nats`. */
export async function* checkExternalNats(
  data: DataDirectory,
  named: ClusterAddress | undefined,
): Verdicts {
  const { natsUrl, children } = data.readProcesses();
  const runsOwnServer = children.some(({ name }) => name === 'nats');
  if (runsOwnServer && (named === undefined || named.url === natsUrl)) return;
  const address = named ?? readSavedNats(data)?.client;
  if (address === undefined) return;
  const servers = address.url
    .split(',')
    .map((url) => ({ cluster: DEFAULT_CLUSTER, ...address, url }));
  const results = await Promise.all(servers.map(checkServer));
  const isUsable = results.some(([first]) => first?.level === 'ok');
  // The check of the cluster reports a named address that fails, and may log in locally.
  if (!isUsable && named !== undefined) return;
  for (const verdict of results.flat()) yield isUsable ? verdict : error(verdict.text);
}

async function checkServer(address: ClusterAddress): Promise<Verdict[]> {
  try {
    const report = await inspectNats(address, address.cluster);
    const [denied] = report.deniedToServers;
    const use = denied ? `lacks the servers' permissions (may not ${denied})` : HAS_PERMISSIONS;
    const sizeError = checkPayloadLimit(report.maxPayloadBytes);
    return [
      ok(
        `${address.url}: nats-server ${report.version}, ${report.isEncrypted ? 'TLS' : 'no TLS'}, max_payload ${report.maxPayloadBytes}; ${formatIdentity(address)} ${use}`,
      ),
      ...(sizeError ? [error(`${address.url}: ${sizeError.message}`)] : []),
      ...(report.warning ? [warning(report.warning)] : []),
      ...(report.streamWarning ? [warning(report.streamWarning)] : []),
    ];
  } catch (cause) {
    if (!(cause instanceof MesozooError)) throw cause;
    return [warning(cause.message)];
  }
}
