/** What a task request brings along is taken out of it before anybody can see it: the tree and all answers have names. */
import { createHash } from 'node:crypto';
import type { BroughtView } from '../../../../protocol/tasks/task-api.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Random } from '../../../ports/actor.ts';
import type { Seal } from '../../../shared/auth/seal.ts';
import { senderVariables } from '../endings/sender.ts';

export interface SealedBrought extends BroughtView {
  /** In base64, for the agent; undefined once the task has ended and only its znode has it. */
  readonly sealed?: string;
  /** The URL that is told of its end, sealed by itself: for the task that sends there, not for this one. */
  readonly notify?: string;
  /** Of the values of `secrets`, which masters keep. */
  readonly secretsId?: string;
}

/** `request` is what is kept, shown and compared. */
export interface Unpacked {
  readonly request: TaskRequest;
  readonly brought?: SealedBrought;
}

export function unpack(
  { notify: url, ...given }: TaskRequest,
  seal: Seal,
  random: Random,
): Unpacked {
  const unpacked = unpackWorld(given, seal, random);
  if (url === undefined) return unpacked;
  const variables = senderVariables(url, { ...given.sealedEnv, ...given.env });
  const notify = seal.close({ variables, files: [] }, random);
  return { ...unpacked, brought: { variables: [], files: [], ...unpacked.brought, notify } };
}

function unpackWorld(given: TaskRequest, seal: Seal, random: Random): Unpacked {
  const { sealedEnv = {}, files = [], cwdMark, ...request } = given;
  const variables = Object.keys(sealedEnv);
  if (variables.length === 0 && files.length === 0) return { request };
  const contents = files.map(({ path, data, dataBase64, executable = false }) => ({
    path,
    bytes: data === undefined ? Buffer.from(dataBase64 ?? '', 'base64') : Buffer.from(data),
    executable,
  }));
  const sealed = seal.close(
    {
      variables: sealedEnv,
      files: contents.map(({ path, bytes, executable }) => ({
        path,
        dataBase64: bytes.toString('base64'),
        executable,
      })),
    },
    random,
  );
  return {
    request,
    brought: {
      variables,
      files: contents.map(({ path, bytes }) => ({
        path,
        bytes: bytes.length,
        sha256: createHash('sha256').update(bytes).digest('hex'),
      })),
      sealed,
    },
  };
}

export function viewOfBrought({ variables, files, secrets }: SealedBrought): BroughtView {
  return { variables, files, ...(secrets && { secrets }) };
}

/** Whether something of it is in its znode alone. */
export function lacksContent({ sealed, variables, files }: SealedBrought): boolean {
  return sealed === undefined && variables.length + files.length > 0;
}

export function withoutContent({ sealed, ...rest }: SealedBrought): SealedBrought {
  return rest;
}
