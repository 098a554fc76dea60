import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from 'vitest';
import { escapeControls } from '../format/sanitize.ts';
import { renderFrame } from './frame.ts';
import { agents, frameworks, metrics, model, sample, state, tasks } from './testing/samples.ts';
import { defaultView, type View } from './view.ts';

const printed = { columns: 100, rows: Number.POSITIVE_INFINITY };
const text = (lines: readonly string[]) => lines.join('\n');

test('renders a single printed frame', () => {
  expect(text(renderFrame(model(), printed, false))).toMatchInlineSnapshot(`
    "mz: master-1-7f281730 leads for 1m 1s (epoch 31)                                            03:04:05
    Quorum  coord-2 leads, coord-1 following, coord-3 following, 12 slots/s
    Masters master-1-7f281730 leads
    Tasks   2 queued  3 running  |  1 failed
    Rates   submitted 1.3/s, ended 0.5/s; wait p50 0.1s, p99 2.0s; success 50 %

    CPUs    █·············································  3 of 192 allocated, 1.5 used
    Memory  █·············································  3 GiB of 768 GiB allocated, 1.5 GiB used

    AGENT     STATE        CPUS                             MEMORY                                TASKS
    agent-0   active       ·····················      0/64  ·····················        0M/256G      3
    agent-1   active       █····················      1/64  █····················        1G/256G      2
    agent-2   active       █····················      2/64  █····················        2G/256G      1

    ROLE       WAITING   RUNNING      CPUS      MEMORY   SUCCESS    WAIT
    default          0         0         0      64 MiB         -       -

    TASK  NAME      ROLE     STATE              AGE   CPUS  AGENT
    1     report-0  default  queued            0.0s    0.1
    2     report-1  default  running           1.0s    0.1
    3     report-2  default  queued            2.0s    0.1"
  `);
});

describe('a frame exactly fills its screen', () => {
  const many = (count: number) =>
    model({
      state: { ...state(count, { TASK_RUNNING: count }), frameworks: frameworks(count) },
      metrics: metrics(Array.from({ length: count }, (_, index) => `team-${index}/nightly`)),
      tasks: tasks(count),
    });
  const models = {
    nothing: model({ state: state(0), metrics: metrics([]), tasks: [] }),
    little: model(),
    much: many(200),
    'no leader': model({ state: undefined, metrics: undefined }, { lastGoodSample: sample() }),
    'no master was ever seen': model({ state: undefined, metrics: undefined, masters: [] }),
    help: model({}, { view: { ...defaultView, help: true } }),
  };
  const sizes = [20, 79, 80, 119, 120, 140, 250].flatMap((columns) =>
    [1, 2, 5, 10, 24, 30, 45, 100].map((rows) => ({ columns, rows })),
  );
  test.each(Object.entries(models))('%s', (_, each) => {
    for (const size of sizes)
      for (const coloured of [false, true]) {
        const lines = renderFrame(each, size, coloured);
        expect(lines).toHaveLength(size.rows);
        for (const line of lines)
          expect(stripVTControlCharacters(escapeControls(line)).length).toBeLessThanOrEqual(
            size.columns,
          );
        if (!coloured) expect(text(lines)).not.toContain('\u001b');
      }
  });

  test('hidden rows are counted', () => {
    const lines = renderFrame(many(200), { columns: 80, rows: 24 }, false);
    const more = lines.flatMap((line) => /^… (\d+) more$/.exec(line)?.[1] ?? []);
    expect(more).toHaveLength(4);
    const shown = lines.filter((line) => line.startsWith('agent-')).length;
    expect(shown + Number(more[0])).toBe(200);
    // Every section is visible.
    for (const title of [/^CPUs /, /^AGENT /, /^FRAMEWORK /, /^ROLE /, /^TASK /])
      expect(lines.some((line) => title.test(line))).toBe(true);
  });
});

test('frameworks are shown only if there is more than the bundled one', () => {
  const shown = (count: number) =>
    renderFrame(model({ state: { ...state(1), frameworks: frameworks(count) } }), printed, false);
  expect(text(shown(1))).not.toMatch(/FRAMEWORK/);
  expect(text(shown(2))).toMatch(/^services-1 +services +subscribed\.suppressed +1 +0 +0\.5$/m);
});

describe('without a leading master', () => {
  const silent = { state: undefined, metrics: undefined, tasks: undefined };
  const first = (given: Parameters<typeof model>[0]) =>
    renderFrame(model(given), printed, false)[0];
  test.each([
    [silent, /^mz: no leader, 1 master is registered, for 3\.0s /],
    [
      { ...silent, masters: [] },
      /^mz: the coords respond, but no master is registered, for 3\.0s /,
    ],
    [
      { ...silent, masters: [], coordsRespond: false },
      /^mz: no leader, and no coord responds, for 3\.0s /,
    ],
    [
      { ...silent, masters: [], isConnected: false },
      /^mz: no connection to NATS, still trying, for 3\.0s /,
    ],
  ])('%j is reported in the headline', (given, line) => {
    expect(first(given)).toMatch(line);
  });

  test('the last good sample is still shown, with its age', () => {
    const lastGoodSample = { ...sample(), atMs: 95_000 };
    const lines = renderFrame(model(silent, { lastGoodSample, rates: undefined }), printed, false);
    expect(lines[1]).toBe('The data below is 5.0s old.');
    expect(text(lines)).toMatch(/^Masters master-1-7f281730 standby$/m);
    expect(text(lines)).toMatch(/submitted -, ended -/);
    expect(text(lines)).toMatch(/^agent-0/m);
  });
});

describe('the order', () => {
  const ids = (view: Partial<View>, title: string, given: Parameters<typeof model>[0] = {}) => {
    const lines = renderFrame(model(given, { view: { ...defaultView, ...view } }), printed, false);
    const from = lines.findIndex((line) => line.startsWith(title)) + 1;
    const rows = lines.slice(from);
    return rows
      .slice(0, rows.includes('') ? rows.indexOf('') : undefined)
      .map((row) => row.slice(0, 7));
  };
  test.each([
    ['id', ['agent-0', 'agent-1', 'agent-2']],
    ['cpus', ['agent-2', 'agent-1', 'agent-0']],
    ['mem', ['agent-2', 'agent-1', 'agent-0']],
    ['tasks', ['agent-0', 'agent-1', 'agent-2']],
  ] as const)('of agents by %s', (agentOrder, expected) => {
    const shuffled = { ...state(3), agents: agents(3).reverse() };
    expect(ids({ agentOrder }, 'AGENT', { state: shuffled })).toEqual(expected);
  });
  test.each([
    ['waiting', ['b', 'c', 'a']],
    ['running', ['c', 'b', 'a']],
    ['cpus', ['c', 'b', 'a']],
    ['name', ['a', 'b', 'c']],
  ] as const)('of queues by %s', (queueOrder, expected) => {
    const queues = metrics(['a', 'b', 'c']).queues;
    const given = {
      metrics: { ...metrics([]), queues: { ...queues, b: { ...queues.b!, waiting: 9 } } },
    };
    expect(ids({ queueOrder }, 'ROLE', given).map((name) => name.trim())).toEqual(expected);
  });
});
