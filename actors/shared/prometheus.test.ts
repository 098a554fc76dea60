import { expect, test } from 'vitest';
import { parsePrometheus } from '#tests/support/prometheus.ts';
import { formatPrometheus, toMetricFamily } from './prometheus.ts';

test('numbers, labels and summaries are in Prometheus’ text format', () => {
  const text = formatPrometheus([
    toMetricFamily({ name: 'alone', value: 1.5, kind: 'gauge' }, 'Two\nlines and a \\.'),
    {
      name: 'many_total',
      kind: 'counter',
      help: 'Many',
      samples: [
        { value: 1, labels: { role: 'a "quoted" \\ name\n', resource: 'cpus' } },
        { value: Number.POSITIVE_INFINITY, labels: { role: '' } },
      ],
    },
    { name: 'nothing', kind: 'gauge', help: 'No sample', samples: [] },
    {
      name: 'latency',
      kind: 'summary',
      help: 'Latency',
      samples: [
        { value: 2, labels: { quantile: '0.5' } },
        { value: 8, suffix: '_count' },
      ],
    },
  ]);
  expect(text).toBe(
    [
      '# HELP alone Two\\nlines and a \\\\.',
      '# TYPE alone gauge',
      'alone 1.5',
      '# HELP many_total Many',
      '# TYPE many_total counter',
      'many_total{role="a \\"quoted\\" \\\\ name\\n",resource="cpus"} 1',
      'many_total{role=""} +Inf',
      '# HELP latency Latency',
      '# TYPE latency summary',
      'latency{quantile="0.5"} 2',
      'latency_count 8',
      '',
    ].join('\n'),
  );
  const families = parsePrometheus(text);
  expect([...families.keys()]).toEqual(['alone', 'many_total', 'latency']);
  expect(families.get('latency')?.samples.get('_count')).toBe(8);
});

test.each([
  ['no end', '# HELP a a\n# TYPE a gauge\na 1'],
  ['no type', '# HELP a a\na 1\n'],
  ['a foreign sample', '# HELP a a\n# TYPE a gauge\nb 1\n'],
  ['a family twice', '# HELP a a\n# TYPE a gauge\na 1\n# HELP a a\n# TYPE a gauge\na 1\n'],
  ['a sample twice', '# HELP a a\n# TYPE a gauge\na{b="c"} 1\na{b="c"} 2\n'],
  ['a bare quote', '# HELP a a\n# TYPE a gauge\na{b="c"d"} 1\n'],
  ['no number', '# HELP a a\n# TYPE a gauge\na null\n'],
  ['no sample', '# HELP a a\n# TYPE a gauge\n'],
])('the parser that the tests use rejects %s', (_, text) => {
  expect(() => parsePrometheus(text)).toThrow(SyntaxError);
});
