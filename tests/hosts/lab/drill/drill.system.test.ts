/** The short form of the drill. */
import { test } from 'vitest';
import { runDrill } from './drill.ts';

test("every job completes despite the hosts' faults", { timeout: 900_000 }, () =>
  runDrill(1, ['power-cut@head', 'no-homes@n1', 'down@gpu1', 'full-disk@gpu1']),
);
