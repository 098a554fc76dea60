/** The short form of the drill. */
import { test } from 'vitest';
import { runDrill } from './drill.ts';

test("every job completes despite the hosts' faults", { timeout: 900_000 }, () =>
  runDrill(1, ['no-homes@head', 'full-disk@gpu1', 'short-cut@gpu1', 'read-only-homes@n1']),
);
