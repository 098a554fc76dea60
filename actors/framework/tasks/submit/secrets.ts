/** The secrets of a request go to the masters' disks, and the task keeps their names and the id of their set. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import {
  SECRET_NAMES_VARIABLE,
  SECRET_RECOGNISED_LENGTH,
} from '../../../../protocol/tasks/spec/task-secrets.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { BundledDeps } from '../../../shared/scheduler/bundled.ts';
import { type SealedBrought, type Unpacked, unpack } from './brought.ts';

/**
 * `goOn` gets the request without all that it brings along: at once where it has no secrets, else later, and then what
 * it throws is for `refuse`. Throws BAD_REQUEST, PAYLOAD_TOO_LARGE, TOO_MANY_REQUESTS.
 */
export function unpackWithSecrets(
  { seal, secrets: keeper, ports }: BundledDeps,
  { request: given, owner }: { readonly request: TaskRequest; readonly owner: string },
  goOn: (unpacked: Unpacked) => void,
  refuse: (error: MesozooError) => void,
): void {
  const { request, secrets } = apart(given);
  const unpacked = unpack(request, seal, ports.random);
  const names = Object.keys(secrets);
  if (names.length === 0) {
    goOn(unpacked);
    return;
  }
  keeper.keep(owner, secrets, (id) => {
    try {
      if (id instanceof MesozooError) throw id;
      const brought = {
        variables: [],
        files: [],
        ...unpacked.brought,
        secrets: names,
        secretsId: id,
      };
      goOn({ ...unpacked, brought });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      refuse(error);
    }
  });
}

export function secretIdsOf(
  all: Iterable<{ readonly brought?: SealedBrought | undefined }>,
): Set<string> {
  const ids = new Set<string>();
  for (const { brought } of all) if (brought?.secretsId !== undefined) ids.add(brought.secretsId);
  return ids;
}

/** The submitter's environment comes along too, and has the values as often as not: such variables are secrets as well. */
function apart({ secrets: named, ...request }: TaskRequest): {
  request: TaskRequest;
  secrets: Record<string, string>;
} {
  const { sealedEnv = {}, env } = request;
  const marked = sealedEnv[SECRET_NAMES_VARIABLE]?.split(',');
  if (named === undefined && marked === undefined) return { request, secrets: {} };
  const twice = Object.keys(named ?? {}).find((name) => Object.hasOwn(env, name));
  if (twice !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `${twice} is a secret, and stands in env too: leave it out there`,
    );
  const inherited = Object.entries(sealedEnv);
  const secrets = {
    ...Object.fromEntries(inherited.filter(([name]) => marked?.includes(name))),
    ...named,
  };
  const values = Object.values(secrets).filter(({ length }) => length >= SECRET_RECOGNISED_LENGTH);
  const { secret = [], open = [] } = Object.groupBy(inherited, ([name, value]) =>
    Object.hasOwn(secrets, name) || values.some((each) => value.includes(each)) ? 'secret' : 'open',
  );
  const all = { ...Object.fromEntries(secret), ...secrets };
  if (Buffer.byteLength(JSON.stringify(all)) > limits.secretsBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `secrets: those of one task have ${limits.secretsBytes} bytes at most: let it fetch more with one of them`,
    );
  return { request: { ...request, sealedEnv: Object.fromEntries(open) }, secrets: all };
}
