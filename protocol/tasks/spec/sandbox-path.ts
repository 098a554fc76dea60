import { z } from 'zod';
import { limits } from '../../core/limits.ts';

/** A path in the sandbox. `stdout` and `stderr` are reserved for the task's output. */
export const sandboxPath = z
  .string()
  .max(limits.pathBytes)
  .regex(
    /^[^/\0]+(\/[^/\0]+)*$/,
    'a path relative to the sandbox, without a leading or trailing "/"',
  )
  .refine(
    (path) => !path.split('/').some((part) => part === '.' || part === '..'),
    'a path without "." and ".."',
  )
  .refine(
    (path) => !/^std(out|err)(\/|$)/.test(path),
    'another name: stdout and stderr are reserved',
  );
