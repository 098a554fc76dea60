/**
 * Compares a release's listing with that of a later one. Every recorded field must have its value,
 * except those named here. A later release may add fields.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Listing } from './listing.ts';

type Fields = Readonly<Record<string, unknown>>;

interface Rule {
  /** Identifies the items of a list that may have grown. Other lists must keep their items' order. */
  readonly key?: readonly string[];
  /** Returns the paths of an item's fields that are no stored data, such as `request.name`. */
  readonly ignore?: (item: Fields, isRestored: boolean, now: Fields) => readonly string[];
}

/** An agent detects these at each start. */
const DETECTED = [
  ...['total.disk', 'whyNotLending'],
  ...['attributes.sandbox', 'attributes.gpu', 'attributes.docker'],
];

/** By the start of a command. */
const RULES: Readonly<Record<string, Rule>> = {
  'role ls': { ignore: () => ['guaranteed', 'allocated', 'tasks', 'waiting'] },
  // `lending` is an estimate from what the running tasks use at the moment.
  'agent ls': { ignore: () => ['available', 'attempts', 'lending', ...DETECTED] },
  'status webhook': { ignore: () => ['failure'] },
  'cron ls': { ignore: () => ['nextAtMs'] },
  'ps --all': { key: ['taskId'], ignore: ignoreTaskFields },
  usage: { key: ['day', 'owner'], ignore: ignoreGrownTotals },
  // A record also counts the same actions that soon follow it.
  audit: { key: ['id'], ignore: (old, _, now) => (hasGrown('count', old, now) ? ['count'] : []) },
  'service ls': { ignore: (_, isRestored) => (isRestored ? ['state', 'ready', 'updated'] : []) },
  'volume ls': { ignore: (_, isRestored) => (isRestored ? ['usedMiB', 'state'] : ['usedMiB']) },
  'zk acl': { ignore: () => ['zxid'] },
};

/** The files of agents and the settings of hosts are in no backup. */
export const isInBackup = (command: string): boolean => !/^mesozoo (agent|logs) /.test(command);

/** Returns a line for each difference. */
export function compareListings(recorded: Listing, now: Listing, isRestored: boolean): string[] {
  return Object.entries(now).flatMap(([command, output]) => {
    if (!command.includes('--json')) return compare(recorded[command], output, command);
    const rule = Object.entries(RULES).find(([start]) => command.startsWith(`mesozoo ${start} `));
    const { key, ignore } = rule?.[1] ?? {};
    const old: Fields[] = [JSON.parse(recorded[command]!, dropImageUser)].flat();
    const items: Fields[] = [JSON.parse(output)].flat();
    if (key === undefined && old.length !== items.length) return describe(old, items, command);
    return old.flatMap((item, index) => {
      const isSame = (other: Fields) => key!.every((field) => other[field] === item[field]);
      const path = `${command}: ${item.name ?? index}`;
      const found = key ? items.find(isSame) : items[index];
      const ignored = found && ignore?.(item, isRestored, found);
      return compare(
        item,
        found,
        path,
        ignored?.map((field) => `${path}.${field}`),
      );
    });
  });
}

function ignoreTaskFields(task: Fields, isRestored: boolean): readonly string[] {
  if (task.endedAtMs !== undefined) return [];
  // The instances of services start again.
  if (task.attempt !== undefined) return ['state', 'attempt', 'attempts', 'history', 'used'];
  return isRestored ? ['state', 'history'] : ['history'];
}

/** The instances of services, which `local` owns, have ended on the day of the listing. */
function ignoreGrownTotals(usage: Fields, _: boolean, now: Fields): readonly string[] {
  if (usage.owner !== 'local') return [];
  return Object.keys(usage).filter((field) => hasGrown(field, usage, now));
}

function hasGrown(field: string, old: Fields, now: Fields): boolean {
  return Number(now[field]) > Number(old[field]);
}

/** This permission of 1.2 has allowed nothing since 1.3, and formats/grants.ts drops it. */
function dropImageUser(_: string, value: unknown): unknown {
  return Array.isArray(value) ? value.filter((item) => item?.right !== 'image-user') : value;
}

/** The last digits of a total depend on the order in which its parts were added. */
function round(value: unknown): unknown {
  const isFraction = typeof value === 'number' && !Number.isInteger(value);
  return isFraction ? Number(value.toPrecision(12)) : value;
}

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

function compare(
  old: unknown,
  now: unknown,
  path: string,
  ignored: readonly string[] = [],
): string[] {
  if (ignored.includes(path) || isDeepStrictEqual(round(old), round(now))) return [];
  if (!isObject(old) || !isObject(now) || (Array.isArray(old) && old.length !== now.length))
    return describe(old, now, path);
  return Object.keys(old).flatMap((key) => compare(old[key], now[key], `${path}.${key}`, ignored));
}

function describe(old: unknown, now: unknown, path: string): string[] {
  return [`${path} was ${JSON.stringify(old)}, and is ${JSON.stringify(now)}`];
}
