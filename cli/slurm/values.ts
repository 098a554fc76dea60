/** Parses and formats sizes, times, signals and host lists in Slurm's syntax. */
import { constants } from 'node:os';
import { InvalidArgumentError } from 'commander';
import { limits } from '../../protocol/core/limits.ts';
import { parseIndices } from '../../protocol/tasks/arrays/index-ranges.ts';
import { type TaskSignal, taskSignals } from '../../protocol/tasks/spec/signals.ts';
import { createTimeParser, formatLocalTime } from '../format/times.ts';
import type { Reader } from './getopt.ts';

const HOSTS_MAX = 65_536;

export const count: Reader<number> = {
  expected: 'a whole number from 1',
  read: (text) => (/^0*[1-9]\d{0,5}$/.test(text) ? Number(text) : undefined),
};

export const integer: Reader<number> = {
  expected: 'a whole number',
  read: (text) => (/^[+-]?\d{1,9}$/.test(text) ? Number(text) : undefined),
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
    const [, amount, unit = 'M'] =
      /^(\d+(?:\.\d+)?)(?:([KMGT])I?B?)?$/.exec(text.toUpperCase()) ?? [];
    return amount === undefined
      ? undefined
      : Math.ceil(Number(amount) * 1024 ** ('KMGT'.indexOf(unit) - 1));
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
    try {
      return createTimeParser(towards)(text);
    } catch (error) {
      if (error instanceof InvalidArgumentError) return undefined;
      throw error;
    }
  },
});

export const signalName: Reader<TaskSignal> = {
  expected: `one of ${taskSignals.map((name) => name.slice(3)).join(' ')}, or its number`,
  read: (text) =>
    taskSignals.find((name) =>
      [name, name.slice(3), String(constants.signals[name])].includes(text.toUpperCase()),
    ),
};

export const arrayIndices: Reader<{ indices: string; atOnce?: number }> = {
  expected: `indices such as 0-15, 1,3,5-9, 0-15:4 or 0-15%4, each once, ${limits.arrayElements} at the most`,
  read(text) {
    const [, indices = '', atOnce] = /^\[?([^%\]]+)\]?(?:%(\d+))?\]?$/.exec(text) ?? [];
    const size = parseIndices(indices)?.count;
    if (size === undefined || size > limits.arrayElements) return undefined;
    return { indices, ...(Number(atOnce) > 0 && { atOnce: Number(atOnce) }) };
  },
};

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
  return `${days > 0 ? `${days}-` : ''}${new Date(seconds * 1000).toISOString().slice(11, 19)}`;
}

/** The short form of squeue: `0:05`, `1:02:03`. */
export function formatShortDuration(seconds: number): string {
  return formatSlurmDuration(seconds).replace(/^(00:)?0?/, '');
}

export function formatSlurmTime(atMs: number | undefined, fallback = 'Unknown'): string {
  return atMs === undefined ? fallback : formatLocalTime(atMs).replace(' ', 'T');
}

export function formatSlurmMemory(memMiB: number): string {
  return memMiB > 0 && memMiB % 1024 === 0 ? `${memMiB / 1024}G` : `${memMiB}M`;
}

/** `2(x3),1` */
export function formatCounts(counts: readonly number[]): string {
  return counts
    .join()
    .replace(/\b(\d+)(?:,\1\b)+/g, (run, each) => `${each}(x${run.split(',').length})`);
}
