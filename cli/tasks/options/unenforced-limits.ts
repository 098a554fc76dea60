/** Warns a user who asks for a limit, or for idle priority, that agents cannot enforce. */
import {
  formatLimitNames,
  getEngineLimitAttribute,
  type LimitName,
  listAskedLimits,
} from '#protocol/agents/engines.ts';
import { REVOCABLE_ATTRIBUTE, REVOCABLE_IMAGES_ATTRIBUTE } from '#protocol/agents/revocation.ts';
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { Context } from '../../core/context.ts';

type Request = Pick<SubmitInput, 'resources' | 'limits' | 'constraints' | 'image' | 'revocable'>;

const HOSTS_SHOWN = 3;

/** Reads only the first page of agents, so that a large cluster does not slow down `submit`. */
export async function warnOfUnenforcedLimits(
  context: Context,
  requests: readonly Request[],
): Promise<void> {
  const asked = new Map(requests.flatMap(listLimitAttributes));
  const borrowers = requests.filter(({ revocable }) => revocable === true);
  if (asked.size === 0 && borrowers.length === 0) return;
  try {
    const page = await context.connection.call('cluster.agents', {});
    const agents = page.agents.filter(({ state }) => state !== 'gone');
    const ofLending = page.more ? undefined : formatLendingWarning(borrowers, agents);
    for (const warning of [formatWarning(asked, agents), ofLending])
      if (warning !== undefined) context.report(warning);
  } catch (error) {
    // The submission reports a cluster that does not answer.
    if (!(error instanceof MesozooError)) throw error;
  }
}

/** Omits the limits for which the request has a constraint. */
function listLimitAttributes(request: Request): [attribute: string, LimitName][] {
  const constraintText = JSON.stringify(request.constraints ?? []);
  return listAskedLimits(request)
    .filter((name) => !constraintText.includes(`limits.${name}`))
    .map((name) => [request.image ? getEngineLimitAttribute(name) : `limits.${name}`, name]);
}

function formatWarning(
  asked: ReadonlyMap<string, LimitName>,
  present: readonly AgentEntry[],
): string | undefined {
  const lacks = ({ attributes }: AgentEntry, name: string) => attributes[name] === 'no';
  const names = [...asked.keys()].filter((name) => present.some((agent) => lacks(agent, name)));
  if (names.length === 0) return undefined;
  const lacking = present.filter((agent) => names.some((name) => lacks(agent, name)));
  const limits = [...new Set(names.map((name) => asked.get(name)!))];
  const condition = names[0]!.startsWith('limits.') ? `${names[0]}=yes` : `'${names[0]}!=no'`;
  const hosts = [...new Set(lacking.map(({ hostname }) => hostname))];
  const where = hosts.slice(0, HOSTS_SHOWN).join(', ') + (hosts.length > HOSTS_SHOWN ? ', …' : '');
  const avoid = lacking.length < present.length ? `, or add --where ${condition}` : '';
  return `mesozoo: warning: no ${formatLimitNames(limits)} limit is enforced on ${where}; run "mesozoo doctor" there for the remedy${avoid}`;
}

/** Warns only if no agent at all could lend to a request. */
function formatLendingWarning(
  borrowers: readonly Request[],
  present: readonly AgentEntry[],
): string | undefined {
  const [first] = present;
  const noneHas = (name: string) => present.every(({ attributes }) => attributes[name] !== 'yes');
  if (first === undefined || borrowers.length === 0) return undefined;
  const remedy = `run "mesozoo doctor" on ${first.hostname} for the reason`;
  if (noneHas(REVOCABLE_ATTRIBUTE))
    return `mesozoo: warning: no agent can lend cpus, so a revocable task waits like any other; ${remedy}`;
  if (borrowers.some(({ image }) => image !== undefined) && noneHas(REVOCABLE_IMAGES_ATTRIBUTE))
    return `mesozoo: warning: no agent can lend cpus to a container, so a revocable task with an image waits like any other; ${remedy}`;
  return undefined;
}
