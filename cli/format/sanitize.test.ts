import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatEvent } from '../commands/cluster/events.ts';
import { formatTaskExplanation } from '../commands/tasks/explain.ts';
import { createJobPrinter } from '../tasks/jobs/run.ts';
import { FakeCluster } from '../testing/fake-cluster.ts';
import { fitCell } from '../top/text.ts';
import { applyStyle, escapeControls, keepControls, sanitize } from './sanitize.ts';
import { formatPairs, formatTable } from './table.ts';

const esc = '\u001b';

test.each([
  ['plain é 漢 🦕', 'plain é 漢 🦕'],
  [`${esc}[2Jgone`, '\ufffd[2Jgone'],
  ['\u009b31mred\u007f\u0000', '\ufffd31mred\ufffd\ufffd'],
  ['two\nlines\tand\rmore', 'two lines and more'],
  ['a\u202egnp.exe\u2066', 'a\ufffdgnp.exe\ufffd'],
])('%j is sanitized to %j', (text, shown) => {
  expect(sanitize(text)).toBe(shown);
  expect([...shown]).toHaveLength([...text].length);
});

test('tables and lines remove untrusted escape sequences, but keep their own colours', () => {
  const evil = `${esc}]0;owned\u0007\n${esc}[2Jx`;
  const shown = '\ufffd]0;owned\ufffd \ufffd[2Jx';
  const name = { title: 'NAME', value: () => evil };
  const state = { title: 'S', value: () => 'ok', paint: (text: string) => `<${text}>` };
  const width = shown.length;
  expect(formatTable([name, state], [{}])).toBe(`${'NAME'.padEnd(width)}  S\n${shown}  <ok>\n`);
  expect(formatPairs([['a', evil]])).toBe(`a  ${shown}\n`);
  expect(fitCell(evil, width + 1)).toBe(`${shown} `);

  const task = { taskId: 't', name: 'n', state: 'TASK_FAILED' } as const;
  expect(formatEvent({ ...task, atMs: 0, message: evil }, false)).toBe(
    `00:00:00.000  t  n  failed  ${shown}`,
  );
  expect(formatTaskExplanation(task, { ...task, summary: evil }, false)).toBe(
    `t n failed\n${shown}\n`,
  );

  const lines: string[] = [];
  const printer = createJobPrinter(
    { name: 'j', tasks: [{ name: 'n' }] } as never,
    (output) => lines.push(typeof output === 'string' ? escapeControls(output) : String(output)),
    String,
  );
  printer.changed({ ...task, message: evil });
  // A task's own output is passed through unchanged.
  printer.lines({ name: 'n', taskId: 't' } as never, 'stdout', Buffer.from(`${esc}[1mbold\n`));
  expect(lines).toEqual([`n  TASK_FAILED ${shown}\n`, `n  │ ${esc}[1mbold\n`]);
});

const hostileText = fc.string({
  unit: fc.constantFrom(...`${esc}[31m<>"\\é🦕\n\t\r\0\u0007\u007f\u009b\u202e`),
});

test('only marked control characters are written, and JSON keeps its value', async () => {
  await fc.assert(
    fc.property(hostileText, (text) => {
      const shown = escapeControls(text);
      expect(shown).not.toMatch(/[^\P{Cc}\t\n]|\u202e/u);
      expect(escapeControls(applyStyle('red', text))).toBe(`${esc}[31m${shown}${esc}[39m`);
      expect(escapeControls(keepControls(text))).toBe(text);
      expect(JSON.parse(escapeControls(JSON.stringify(text)))).toBe(text);
    }),
  );
});

test.each([
  [['ps', `--x${esc}[31m`]],
  [['ps', '--state', `x${esc}[31m`]],
  [['slurm', 'squeue', `--x${esc}[31m`]],
])('the message about %j has no control character', async (words) => {
  const { stderr } = await new FakeCluster().run(...words);
  expect(stderr).toContain('x\\u001b[31m');
  expect(stderr).not.toContain(esc);
});
