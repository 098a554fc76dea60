/** Finds the invisible bytes for which a script fails as if it, or its interpreter, did not exist. */
import { resolve } from 'node:path';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { getLocalDirectory } from '../../sources/fields.ts';
import { readHead } from './mpi-options.ts';

const HEAD_BYTES = 1024;
const SHELL = /(^|\/)(ba|da|k|z)?sh$/;

/** `head` is the start of the script, as Latin-1. Returns the cause and the remedy, without a subject. */
export function findScriptDefect(head: string): string | undefined {
  const remedy = 'convert it with dos2unix';
  if (head.startsWith('\xef\xbb\xbf')) return `begins with a byte order mark: ${remedy}`;
  if (/^(\xff\xfe|\xfe\xff|#\0!\0|\0#\0!)/.test(head)) return `is UTF-16: ${remedy}`;
  // A compiled program has a NUL in its first bytes.
  return /^[^\0\n]*\r\n/.test(head) ? `has Windows line ends: ${remedy}` : undefined;
}

/** Checks the local script that the request runs, directly or with a shell. */
export function explainScript(request: Partial<SubmitInput>): string | undefined {
  const { argv, command = '', files = [] } = request;
  const cwd = getLocalDirectory(request);
  const [program = '', operand = ''] = argv ?? command.trim().split(/[\s;&|<>]+/);
  const hasShell = SHELL.test(program);
  if (!hasShell && !program.includes('/')) return undefined;
  const script = hasShell ? operand : program;
  const sent = files.find(({ path }) => path === script.replace(/^\.\//, ''));
  const head = sent
    ? Buffer.from(sent.data ?? sent.dataBase64 ?? '', sent.data ? 'utf8' : 'base64')
    : cwd && readHead(resolve(cwd, script), HEAD_BYTES);
  const defect = head && findScriptDefect(head.toString('latin1'));
  return defect ? `${script} ${defect}` : undefined;
}
