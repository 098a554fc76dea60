/** Recognizes a gang whose program is linked with MPI, so that it forms one world without asking. */
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { needsMpiGuard } from '#protocol/tasks/spec/mpi.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { getLocalDirectory } from '../../sources/fields.ts';

/** Linkers put the names of the needed libraries before the code. */
const HEAD_BYTES = 4 << 20;
/** The number is that of the ABI: 12 is MPICH's and Intel's, and 40 is Open MPI's. */
const MPI_LIBRARY = /\0libmpi\w*\.so\.(12|40)\0/;

/** `request` already has its environment and working directory. */
export function withMpiDefault<Request extends Partial<SubmitInput>>(request: Request): Request {
  if (!needsMpiGuard(request) || !isMpiProgram(request)) return request;
  return { ...request, gang: { ...request.gang, mpi: true } };
}

/** False if this host lacks the program. */
export function isMpiProgram(request: Partial<SubmitInput>): boolean {
  const { argv, command = '', image, env, sealedEnv } = request;
  const cwd = getLocalDirectory(request) ?? '';
  if (image !== undefined) return false;
  const program = argv?.[0] ?? command.trim().split(/\s/)[0]!;
  const path = program.includes('/') ? '' : (env?.PATH ?? sealedEnv?.PATH ?? '');
  for (const directory of path.split(':')) {
    const head = readHead(resolve(cwd, directory, program), HEAD_BYTES);
    if (head !== undefined) return MPI_LIBRARY.test(head);
  }
  return false;
}

/** Returns the start of a regular file, as Latin-1. */
export function readHead(path: string, bytesMax: number): string | undefined {
  let descriptor: number | undefined;
  try {
    if (!statSync(path).isFile()) return undefined;
    descriptor = openSync(path, 'r');
    const bytes = Buffer.allocUnsafe(bytesMax);
    return bytes.toString('latin1', 0, readSync(descriptor, bytes));
  } catch {
    // The program may exist only on the agents.
    return undefined;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
