/** Finds the file systems that stay writable below a container's read-only bind mounts. */
import { join, relative } from 'node:path';
import { anyText, nullish, record, table } from '#protocol/core/checks.ts';
import { formatList } from '#protocol/core/format.ts';
import { parseVolumeParameter } from '#protocol/tasks/spec/docker-parameters.ts';
import { tryReadText } from '../../../basics/try-read.ts';
import type { Engine } from './engine.ts';

const PATHS_NAMED_MAX = 3;
const FEATURES = 'org.opencontainers.runtime-spec.features';
const engineInfo = record({
  KernelVersion: nullish(anyText),
  DefaultRuntime: nullish(anyText),
  Runtimes: nullish(table(record({ status: nullish(table(anyText)) }))),
});

interface HostConfig {
  readonly Runtime: string | undefined;
  readonly Binds: readonly string[];
  readonly Mounts: readonly { Type: string; Source: string; Target: string; ReadOnly: boolean }[];
}

/** Resolves with a warning, or with undefined if there are none. Rejects with EngineError. */
export async function explainWritableSubmounts(
  engine: Engine,
  { Binds, Mounts, Runtime }: HostConfig,
): Promise<string | undefined> {
  const binds = Binds.map((text) => {
    const { source, target, readOnly } = parseVolumeParameter(text);
    return { Type: 'bind', Source: source, Target: target, ReadOnly: readOnly };
  });
  const paths = listWritableSubmounts([...Mounts, ...binds]);
  if (paths.length === 0 || (await hasRecursiveReadOnly(engine, Runtime))) return undefined;
  return `file systems below a read-only mount are writable (${formatList(paths, PATHS_NAMED_MAX)}): mount each read-only too, or use Docker 25 on Linux 5.12 or later`;
}

/** Returns paths in the container, except those that another of its mounts covers. */
function listWritableSubmounts(mounts: HostConfig['Mounts']): string[] {
  const readOnly = mounts.filter(({ Type, ReadOnly }) => Type === 'bind' && ReadOnly);
  const points = readOnly.length === 0 ? [] : listWritableMountPoints();
  return readOnly.flatMap(({ Source, Target }) => {
    const inner = mounts.filter((other) => isBelow(other.Target, Target));
    return points
      .filter((point) => isBelow(point, Source))
      .map((point) => join(Target, relative(Source, point)))
      .filter((path) => !inner.some((one) => path === one.Target || isBelow(path, one.Target)));
  });
}

/** Reads only the kernel's table, which answers even if a file system hangs. */
function listWritableMountPoints(): string[] {
  const lines = (tryReadText('/proc/self/mounts') ?? '').matchAll(/^\S* (\S+) \S+ (r[ow])/gm);
  // A later mount covers an earlier one at the same point.
  const modes = new Map(lines.map(([, point, mode]) => [point!.replaceAll('\\040', ' '), mode]));
  return [...modes.keys()].filter((point) => modes.get(point) === 'rw');
}

/**
 * Repeats the test by which Docker makes a mount read-only throughout, for requests without an API
 * version. Engines before 25 cannot do that, and report no features.
 */
async function hasRecursiveReadOnly(engine: Engine, runtime: string | undefined): Promise<boolean> {
  const info = await engine.request('GET /info', { reply: engineInfo });
  const features = info.Runtimes?.[runtime ?? info.DefaultRuntime ?? '']?.status?.[FEATURES] ?? '';
  const [major = 0, minor = 0] = info.KernelVersion?.match(/\d+/g)?.map(Number) ?? [];
  return features.includes('"rro"') && (major > 5 || (major === 5 && minor >= 12));
}

function isBelow(path: string, directory: string): boolean {
  return path !== directory && path.startsWith(join(directory, '/'));
}
