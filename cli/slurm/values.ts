/** Parses and formats sizes, times, signals and host lists in Slurm's syntax. */
import { constants } from 'node:os';
import { InvalidArgumentError } from 'commander';
import { limits } from '#protocol/core/limits.ts';
import { parseMebibytes } from '#protocol/core/units.ts';
import { IndexSet, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { type TaskSignal, taskSignals } from '#protocol/tasks/spec/signals.ts';
import { formatStrftime, getDayNumber } from '../format/strftime.ts';
import { createTimeParser, formatLocalDate, requireKnownLocalZone } from '../format/times.ts';
import type { Reader } from './getopt.ts';

const HOSTS_MAX = 65_536;
const PRIORITY_MAX = 1_000_000;

export const count: Reader<number> = {
  expected: 'a whole number from 1',
  read: (text) => (/^0*[1-9]\d{0,5}$/.test(text) ? Number(text) : undefined),
};

export const integer: Reader<number> = {
  expected: 'a whole number',
  read: (text) => (/^[+-]?\d{1,9}$/.test(text) ? Number(text) : undefined),
};

export const priority: Reader<number> = {
  expected: 'a whole number, or TOP',
  read: (text) => (/^top$/i.test(text) ? PRIORITY_MAX : integer.read(text)),
};

export const countRange: Reader<{ min: number; max: number }> = {
  expected: '2, or 2-4',
  read(text) {
    const [, first = '', last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
    const [min, max] = [count.read(first), count.read(last)];
    return min && max && min <= max ? { min, max } : undefined;
  },
};

export const mebibytes: Reader<number> = {
  expected: 'megabytes, or a number with K, M, G or T',
  read(text) {
    // Slurm has no unit for bytes, and allows no space.
    const amount = /^[\d.]+([kmgt]\w*)?$/i.test(text) ? parseMebibytes(text) : undefined;
    return amount && Math.ceil(amount);
  },
};

/** 0 means no limit. */
export const limitSeconds: Reader<number> = {
  expected: 'minutes, MM:SS, HH:MM:SS or DAYS-HH[:MM[:SS]]',
  read(text) {
    if (/^(unlimited|infinite|-1)$/i.test(text)) return 0;
    const [, days, clock] = /^(?:(\d+)-)?(\d+(?::\d+){0,2})$/.exec(text) ?? [];
    if (clock === undefined) return undefined;
    const parts = clock.split(':').map(Number);
    const [hours = 0, minutes = 0, seconds = 0] =
      days === undefined && parts.length < 3 ? [0, ...parts] : parts;
    return ((Number(days ?? 0) * 24 + hours) * 60 + minutes) * 60 + seconds;
  },
};

export const createTimeReader = (towards: 'future' | 'past'): Reader<number> => ({
  expected: '16:00, 2027-01-31, 2027-01-31T16:00, now+1hour or now-2days',
  read(text) {
    // Before the `try`, which would blame the text for the variable.
    if (!/^now/i.test(text)) requireKnownLocalZone();
    try {
      return createTimeParser(towards)(normalizeTime(text, towards));
    } catch (error) {
      if (error instanceof InvalidArgumentError) return undefined;
      throw error;
    }
  },
});

const NAMED_TIMES = { elevenses: '11:00', fika: '15:00', teatime: '16:00' };

/** Rewrites Slurm's `12/31/27-16:00`, `123127`, `12.31` and `teatime` in ISO's forms. */
function normalizeTime(text: string, towards: 'future' | 'past'): string {
  const toDate = (_: string, month: string, day: string, year?: string) => {
    const [today, date] = [formatLocalDate(Date.now()), `${month}-${day}`];
    const isNextYear = towards === 'future' && date < today.slice(5);
    return `${year ? `20${year}` : Number(today.slice(0, 4)) + Number(isNextYear)}-${date} `;
  };
  return text
    .toLowerCase()
    .replace(/elevenses|fika|teatime/, (name) => NAMED_TIMES[name as keyof typeof NAMED_TIMES])
    .replace(/^(\d\d)[/.]?(\d\d)(?:[/.]?(\d\d))?(?:$|[-t ](?=\d\d?(?::| ?[ap]m)))/, toDate);
}

export const signalName: Reader<TaskSignal> = {
  expected: `one of ${taskSignals.map((name) => name.slice(3)).join(' ')}, or its number`,
  read: (text) =>
    taskSignals.find((name) =>
      [name, name.slice(3), String(constants.signals[name])].includes(text.toUpperCase()),
    ),
};

export const arrayIndices: Reader<{ indices: string; atOnce?: number }> = {
  expected: `indices such as 0-15, 1,3,5-9, 0-15:4 or 0-15%4, ${limits.arrayElements} at the most`,
  read(text) {
    const [, list = '', atOnce] = /^\[?([^%\]]+?),?\]?(?:%(\d+))?\]?$/.exec(text) ?? [];
    const indices = parseIndices(list) ? list : mergeRanges(list);
    const size = parseIndices(indices)?.count;
    if (size === undefined || size > limits.arrayElements) return undefined;
    return { indices, ...(Number(atOnce) > 0 && { atOnce: Number(atOnce) }) };
  },
};

/** Returns the union of ranges that overlap; an empty text if one is malformed or too large. */
function mergeRanges(list: string): string {
  const union = new IndexSet();
  for (const part of list.split(',')) {
    const indices = parseIndices(part);
    if (indices === undefined || Math.max(indices.count, union.size) > limits.arrayElements)
      return '';
    for (const index of indices) union.add(index);
  }
  return union.toString();
}

export const hostList: Reader<string[]> = {
  expected: 'hosts such as a,b or node[01-04,7]',
  read(text) {
    const pending: string[] = (text.match(/(?:\[[^\]]*\]|[^,\s])+/g) ?? []).reverse();
    const hosts: string[] = [];
    for (let host = pending.pop(); host !== undefined; host = pending.pop()) {
      const [, before, ranges, after] = /^([^[]*)\[([^\]]*)\](.*)$/.exec(host) ?? [];
      if (ranges === undefined && /[[\]]/.test(host)) return undefined;
      if (ranges === undefined) hosts.push(host);
      for (const range of ranges?.split(',').reverse() ?? []) {
        const indices = parseIndices(range);
        if (indices === undefined || indices.count + pending.length + hosts.length > HOSTS_MAX)
          return undefined;
        const width = range.split('-')[0]!.length;
        for (const index of [...indices].reverse())
          pending.push(`${before}${String(index).padStart(width, '0')}${after}`);
      }
    }
    return hosts;
  },
};

/** `01:02:03`, `2-01:02:03` */
export function formatSlurmDuration(seconds: number): string {
  const days = Math.floor(seconds / 86_400);
  const clock = `${padClock((seconds / 3600) % 24)}:${padClock((seconds / 60) % 60)}:${padClock(seconds % 60)}`;
  return days > 0 ? `${days}-${clock}` : clock;
}

function padClock(value: number): string {
  return String(Math.floor(value)).padStart(2, '0');
}

/** The short form of squeue: `0:05`, `1:02:03`. */
export function formatShortDuration(seconds: number): string {
  if (seconds < 3600) return `${Math.floor(seconds / 60)}:${padClock(seconds % 60)}`;
  return formatSlurmDuration(seconds).replace(/^0/, '');
}

/** Follows SLURM_TIME_FORMAT: `standard`, `relative`, or a format of strftime(3). */
export function formatSlurmTime(atMs: number | undefined, fallback = 'Unknown'): string {
  if (atMs === undefined) return fallback;
  const format = process.env.SLURM_TIME_FORMAT ?? '';
  if (format === 'relative') return formatStrftime(getRelativeFormat(atMs), atMs);
  return formatStrftime(format.includes('%') ? format : '%FT%T', atMs);
}

function getRelativeFormat(atMs: number): string {
  const days = getDayNumber(new Date(atMs)) - getDayNumber(new Date());
  if (Math.abs(days) <= 1) return ['Ystday %R', '%T', 'Tomorr %R'][days + 1]!;
  if (Math.abs(days) > 365) return '%-d %b %Y';
  return days > 0 && days < 7 ? '%a %R' : '%-d %b %R';
}

/** Orders n9 before n10. */
export function compareHosts(a: string, b: string): number {
  const pad = (host: string) => host.replace(/\d+/g, (digits) => digits.padStart(20, '0'));
  return pad(a) < pad(b) ? -1 : Number(pad(a) > pad(b));
}

/** The inverse of `hostList`: `n[1-3,7],gpu01`. Keeps the order, and repeated names. */
export function formatHostList(hosts: readonly string[]): string {
  const groups: { prefix: string; ranges: [first: string, last: string][] }[] = [];
  for (const host of hosts) {
    const [, prefix = host, digits = ''] = /^(.*?)(\d{1,9})$/.exec(host) ?? [];
    const group = groups.at(-1);
    const range = group?.ranges.at(-1);
    if (!digits || !range?.[0] || group?.prefix !== prefix)
      groups.push({ prefix, ranges: [[digits, digits]] });
    else if (String(Number(range[1]) + 1).padStart(range[0].length, '0') === digits)
      range[1] = digits;
    else group.ranges.push([digits, digits]);
  }
  return groups
    .map(({ prefix, ranges }) => {
      const text = ranges.map((range) => [...new Set(range)].join('-')).join();
      return /\D/.test(text) ? `${prefix}[${text}]` : prefix + text;
    })
    .join();
}

export function formatSlurmMemory(memMiB: number): string {
  if (memMiB === 0) return '0';
  if (memMiB % 1024 ** 2 === 0) return `${memMiB / 1024 ** 2}T`;
  if (memMiB < 1024 || memMiB % 512 !== 0) return `${memMiB}M`;
  return `${(memMiB / 1024).toFixed(memMiB % 1024 === 0 ? 0 : 2)}G`;
}

/** `2(x3),1` */
export function formatCounts(counts: readonly number[]): string {
  return counts
    .join()
    .replace(/\b(\d+)(?:,\1\b)+/g, (run, each) => `${each}(x${run.split(',').length})`);
}
