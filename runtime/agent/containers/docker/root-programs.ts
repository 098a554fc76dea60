/**
 * Implements RunAsRoot with a container that has the host's programs, read-only. Its image is empty,
 * so that no program of a user's image ever sees the directory.
 */
import { existsSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { anyNumber, record } from '#protocol/core/checks.ts';
import { NOT_RUN, type RunAsRoot } from '../../host/run-as-root.ts';
import type { ContainerDeps } from './container.ts';

/** No registry can have this name, so no task can pull another image under it. */
const EMPTY_IMAGE = 'mesozoo.invalid/empty';
const PROGRAM_DIRECTORIES = ['/usr', '/bin', '/lib', '/lib64'];

export function createRunAsRoot(deps: ContainerDeps): RunAsRoot {
  return (argv, options) =>
    run(deps, argv, options).catch(({ message }: Error) => ({ status: NOT_RUN, output: message }));
}

async function run(
  { engine, inventory, closed }: ContainerDeps,
  ...[argv, { directory, mayWrite = false }]: Parameters<RunAsRoot>
): ReturnType<RunAsRoot> {
  if ((await engine.find(`GET /images/${EMPTY_IMAGE}/json`)) === undefined)
    await text(await engine.stream(`POST /images/create?fromSrc=-&repo=${EMPTY_IMAGE}`));
  const id = await inventory.create('files', {
    Image: EMPTY_IMAGE,
    Entrypoint: argv,
    WorkingDir: '/files',
    Labels: inventory.labels,
    // A terminal merges both streams, without frames.
    Tty: true,
    NetworkDisabled: true,
    HostConfig: {
      NetworkMode: 'none',
      LogConfig: { Type: 'none' },
      CapDrop: ['ALL'],
      // A copy of a volume needs the others to restore owners, setgid bits and devices.
      CapAdd: ['DAC_OVERRIDE', 'FOWNER', ...(mayWrite ? ['CHOWN', 'FSETID', 'MKNOD'] : [])],
      Mounts: [
        ...PROGRAM_DIRECTORIES.filter(existsSync).map((path) => toBind(path, path, false)),
        toBind(directory, '/files', mayWrite),
      ],
    },
  });
  try {
    const route = `POST /containers/${id}`;
    const patiently = { idleTimeoutMs: 0, signal: AbortSignal.any([closed]) };
    const stream = await engine.stream(`${route}/attach?stream=1&stdout=1&stderr=1`, patiently);
    const [output] = await Promise.all([text(stream), engine.request(`${route}/start`)]);
    const end = await engine.request(`${route}/wait`, { reply: record({ StatusCode: anyNumber }) });
    return { status: end.StatusCode, output: output.replaceAll('\r\n', '\n') };
  } finally {
    await inventory.remove(id);
  }
}

function toBind(Source: string, Target: string, mayWrite: boolean) {
  return { Type: 'bind', Source, Target, ReadOnly: !mayWrite };
}
