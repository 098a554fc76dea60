/** What `mesozoo config set` and `mesozoo secret set` have in common. */

import type { ConfigChangeReply } from '#protocol/services/config-api.ts';
import type { Context } from '../../core/context.ts';
import { printResult } from '../../core/print-result.ts';
import { type FollowOptions, followDeployment, toExitCode } from '../../services/follow.ts';
import { runUntilInterrupt } from '../../services/requests.ts';

type Consumers = ConfigChangeReply['services'];

export function formatConsumers(services: Consumers): string {
  return services
    .map(
      ({ name, deployment }) =>
        `${name} (${deployment ? `deployment ${deployment}` : 'no deployment'})`,
    )
    .join(', ');
}

/** Prints `text`, follows the deployments that a new value has started, and returns the exit code. */
export async function followConsumers(
  context: Context,
  reply: { readonly services: Consumers },
  { detach }: FollowOptions,
  { text, afterFailure }: { readonly text: string; readonly afterFailure: string },
): Promise<number> {
  const started = reply.services.flatMap(({ name, deployment: number }) =>
    number ? { name, number } : [],
  );
  if (detach) return printResult(context, reply, text);
  if (!context.json) context.print(text);
  const notice = 'the value is set, and the deployments continue; see: mesozoo service ls';
  return runUntilInterrupt(context, notice, async (signal) => {
    const results = await Promise.all(started.map((one) => followDeployment(context, one, signal)));
    if (context.json) context.printJson({ ...reply, results });
    if (results.some(({ deployment: { state } }) => state === 'rolledBack' || state === 'failed'))
      context.report(afterFailure);
    return toExitCode(results);
  });
}
