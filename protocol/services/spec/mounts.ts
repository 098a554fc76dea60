/** What a service's container mounts besides its volumes. */
import { getParameterValues, parseVolumeParameter } from '../../tasks/spec/docker-parameters.ts';
import type { TaskRequest } from '../../tasks/task-request.ts';

export interface WrittenMount {
  /** The field that has it. */
  readonly field: string;
  /** Where the source is. `engine` is a named Docker volume. */
  readonly kind: 'host' | 'sandbox' | 'engine';
  readonly source: string;
  readonly target: string;
  readonly readOnly?: boolean | undefined;
}

/** Returns `container.mounts` and the `volume` parameters. */
export function listMounts({ container }: TaskRequest): WrittenMount[] {
  const locate = (source: string) => (source.startsWith('/') ? 'host' : 'sandbox');
  const mounts = (container?.mounts ?? []).map(
    (mount, index): WrittenMount => ({
      ...mount,
      field: `container.mounts.${index}.source`,
      kind: locate(mount.source),
    }),
  );
  for (const text of getParameterValues(container?.parameters, 'volume')) {
    const { source, target, readOnly } = parseVolumeParameter(text);
    const kind = /^\.|\//.test(source) ? locate(source) : 'engine';
    mounts.push({ field: 'container.parameters', kind, source, target, readOnly });
  }
  return mounts;
}

/** Removes `.` and needless slashes. The sandbox itself becomes the empty path. */
export function normalizePath(path: string): string {
  const names = path.split('/').filter((name) => name !== '' && name !== '.');
  return `${path.startsWith('/') ? '/' : ''}${names.join('/')}`;
}

/** Whether `path` is `directory` or below it. */
export function isWithin(path: string, directory: string): boolean {
  const [inner, outer] = [normalizePath(path), normalizePath(directory)];
  return outer === '' ? !inner.startsWith('/') : `${inner}/`.startsWith(`${outer}/`);
}
