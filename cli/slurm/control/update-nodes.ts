/** `scontrol update NodeName=… State=DRAIN|RESUME`: drains agents, or ends their drain. */
import { limits } from '#protocol/core/limits.ts';
import { matchesNodeName } from '../allocation.ts';
import { failUsage, type SlurmContext } from '../command.ts';
import { listNodes } from '../nodes.ts';
import { hostList } from '../values.ts';

export function namesNodes(words: readonly string[]): boolean {
  return words.some((word) => /^node(name)?=/i.test(word));
}

/** Checks all settings and names before it changes a node. Throws MesozooError. */
export async function updateNodes(call: SlurmContext, words: readonly string[]): Promise<void> {
  const settings = Object.fromEntries(words.map(parseSetting));
  const { node = '', state = '' } = settings;
  const isDrain = /^drain$/i.test(state);
  if (!isDrain && !/^(resume|undrain|idle)$/i.test(state))
    failUsage(`Invalid node state "${state}"; supported: DRAIN, RESUME, UNDRAIN, IDLE`);
  const reason = settings.reason?.replace(/\p{Cc}+/gu, ' ').slice(0, limits.agentReasonCharacters);
  if (isDrain && !reason) failUsage('You must specify a reason when draining a node: Reason=TEXT');
  const nodes = await listNodes(call);
  const names = hostList.read(node);
  if (!names?.length) failUsage(`Invalid node name specified: expected ${hostList.expected}`);
  const agentIds = names.flatMap((name) => {
    const found = nodes.filter((one) => matchesNodeName(one, name));
    if (found.length === 0)
      failUsage(`Invalid node name specified: "${name}"; sinfo -N lists them`);
    return found.map(({ agentId }) => agentId);
  });
  const connection = await call.connect();
  for (const agentId of agentIds)
    if (isDrain) await connection.call('cluster.drain', { agentId, reason });
    else await connection.call('cluster.undrain', { agentId });
}

function parseSetting(word: string): [name: string, value: string] {
  const [, name, value] =
    /^(node|state|reason)=(.*)$/is.exec(word.replace(/^nodename=/i, 'node=')) ??
    failUsage(`Update of this parameter is not supported: ${word}; supported: State, Reason`);
  return [name!.toLowerCase(), value!];
}
