import type { ServerView } from '../../model/quorum-view.ts';

const list = new Intl.ListFormat('en-GB');

/** `coord-1 and coord-2 do not answer.`, or an empty string if all do. */
export function formatSilentServers(servers: readonly ServerView[]): string {
  const names = servers.filter(({ state }) => state === undefined).map(({ name }) => name);
  if (names.length === 0) return '';
  return `${list.format(names)} ${names.length === 1 ? 'does' : 'do'} not answer.`;
}
