import { expect, test } from 'vitest';
import { formatEvent } from '../commands/cluster/events.ts';
import { formatTaskExplanation } from '../commands/tasks/explain.ts';
import { createJobPrinter } from '../tasks/jobs/run.ts';
import { fitCell } from '../top/text.ts';
import { sanitize } from './sanitize.ts';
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
    (line) => lines.push(String(line)),
    String,
  );
  printer.changed({ ...task, message: evil });
  // A task's own output is passed through unchanged.
  printer.lines({ name: 'n', taskId: 't' } as never, 'stdout', Buffer.from(`${esc}[1mbold\n`));
  expect(lines).toEqual([`n  TASK_FAILED ${shown}\n`, `n  │ ${esc}[1mbold\n`]);
});
