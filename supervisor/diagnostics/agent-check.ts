/** The check of an agent-only host, whose accounts may have no login. */

import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import type { Membership } from '#runtime/auth/membership.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { JoinApiClient } from '../hosts/join/client.ts';
import { readEnrollment } from '../hosts/model/enrollment.ts';
import { error, ok, type Verdicts, warning } from './finding.ts';

const TIMEOUT_MS = 10_000;

export async function* checkAgent(
  data: DataDirectory,
  { description, agentUrl, url }: Membership,
): Verdicts {
  const request = get(`${agentUrl}/ready`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  const [response]: IncomingMessage[] = await once(request, 'response').catch(() => []);
  response?.destroy();
  if (response === undefined)
    return yield error(`${description}, but its agent does not answer at ${agentUrl}: see its log`);
  if (response.statusCode !== 200)
    return yield error(
      `${description}, but no master has admitted its agent: check the network to ${url}, the agent's log, and "mesozoo status" there`,
    );
  yield ok(`${description}, and its agent is registered`);
  // Only the account that runs the host has its key.
  const enrollment = readEnrollment(data);
  if (enrollment === undefined) return;
  const { fault } = await new JoinApiClient(data, () => enrollment).call('agent', {});
  if (fault?.scope === 'host') yield error(`no task starts on this host: ${fault.reason}`);
  else if (fault !== undefined) yield warning(fault.reason);
}
