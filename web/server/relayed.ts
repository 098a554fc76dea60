/**
 * All that a page may ask and hear. The master's connection reaches more than any client does, so nothing else is passed
 * on; whether the person may is for the door that answers.
 */
import type { Subjects } from '../../protocol/nats/subjects.ts';

const ofTasks = [
  ...['submit', 'plan', 'get', 'search', 'explain', 'stats', 'usage'],
  ...['kill', 'many', 'retry', 'hold', 'release', 'change', 'requeue'],
  ...['output', 'follow', 'files'],
] as const;

/** The subject of a request by its name; undefined for what is not relayed. */
export function requestsOf(subjects: Subjects): (name: string) => string | undefined {
  const named = <Name extends string>(
    family: string,
    names: readonly Name[],
    subjectOf: (name: Name) => string,
  ) => names.map((name) => [`${family}.${name}`, subjectOf(name)] as const);
  const table = new Map<string, string>([
    ...named('task', ofTasks, subjects.task),
    ...named('cluster', ['drain', 'undrain'], subjects.agents),
    ...named('cluster', ['overview', 'search', 'frameworks', 'quorum'], subjects.overview),
    ...named('role', ['list', 'preview', 'apply'], subjects.role),
    ...named('policy', ['get'], subjects.policy),
    ...named('znode', ['get', 'children', 'acl.get'], subjects.znode),
    ['user.get', subjects.user('get')],
    ['metrics.get', subjects.metrics()],
  ]);
  return (name) => {
    const agentId = /^task\.at\.files-([\w-]{1,128})$/.exec(name)?.[1];
    return agentId === undefined ? table.get(name) : subjects.filesAt(agentId);
  };
}
