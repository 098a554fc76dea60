/**
 * Removes environment and files from a task request and encrypts them. Znodes and replies show only
 * their names.
 */
import { createHash } from 'node:crypto';
import type { Random } from '#actors/ports/actor.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { GANG_SECRET_VARIABLE } from '#protocol/tasks/spec/mpi.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { buildSenderVariables } from '../completion/sender.ts';
import type { SealedRequest } from '../model/submission.ts';

const GANG_SECRET_BYTES = 16;

export function sealPayload(
  { notify: url, ...submitted }: TaskRequest,
  seal: Seal,
  random: Random,
): SealedRequest {
  const sealedRequest = sealEnvironment(submitted, seal, random);
  if (url === undefined) return sealedRequest;
  const variables = buildSenderVariables(url, { ...submitted.sealedEnv, ...submitted.env });
  const notify = seal.seal({ variables, files: [] }, random);
  return {
    ...sealedRequest,
    payload: { variables: [], files: [], ...sealedRequest.payload, notify },
  };
}

function sealEnvironment(submitted: TaskRequest, seal: Seal, random: Random): SealedRequest {
  const { sealedEnv: given = {}, files = [], cwdMarker, ...request } = submitted;
  const secret = request.gang?.mpi && Buffer.from(random.bytes(GANG_SECRET_BYTES)).toString('hex');
  const sealedEnv = secret ? { ...given, [GANG_SECRET_VARIABLE]: secret } : given;
  const variables = Object.keys(sealedEnv);
  if (variables.length === 0 && files.length === 0) return { request };
  const contents = files.map(({ path, data, dataBase64, executable = false }) => ({
    path,
    bytes: data === undefined ? Buffer.from(dataBase64 ?? '', 'base64') : Buffer.from(data),
    executable,
  }));
  const sealed = seal.seal(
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
    payload: {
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
