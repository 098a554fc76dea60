/**
 * Finds Apptainer's own processes in a task, so that signals pass over them. Its parent process
 * catches every signal, and forwards none in a terminal. Its helpers serve the image's files: if one
 * ends, the program dies of SIGBUS.
 */
import { type ProcessStat, readProc } from './proc.ts';
import { listDescendants, readTitle } from './step-processes.ts';

const HELPER_NAME = /^(appinit|squashfuse(_ll)?|fuse-overlayfs|fuse2fs|gocryptfs)$/m;

export function isApptainer({ pid, parent }: ProcessStat): boolean {
  const isHelper = HELPER_NAME.test(readProc(`/proc/${pid}/comm`) ?? '');
  return isRuntimeParent({ pid: isHelper ? parent : pid });
}

export function findBelowApptainer(all: readonly ProcessStat[]): Set<ProcessStat> {
  return new Set(all.filter(isRuntimeParent).flatMap((parent) => listDescendants(all, parent)));
}

function isRuntimeParent(member: { pid: number }): boolean {
  return readTitle(member).startsWith('Apptainer runtime parent');
}
