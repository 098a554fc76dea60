import type { Context } from './context.ts';
import { exitCodes } from './exit-codes.ts';

/** Prints a command's result, as JSON or as text, and returns the exit code of success. */
export function printResult(context: Context, value: unknown, text: string): number {
  if (context.json) context.printJson(value);
  else context.print(text);
  return exitCodes.ok;
}
