/**
 * A strict parser of Prometheus' text format, version 0.0.4. Each family must be contiguous and
 * appear once, with HELP and TYPE before its samples. Names and labels must be valid, and samples
 * must be unique.
 * https://prometheus.io/docs/instrumenting/exposition_formats/
 */

export interface ParsedFamily {
  readonly help: string;
  readonly type: string;
  /** Keyed by the name's suffix and the labels as written, such as `{resource="cpus"}`. */
  readonly samples: ReadonlyMap<string, number>;
}

const NAME = '[a-zA-Z_:][a-zA-Z0-9_:]*';
const LABEL = '[a-zA-Z_][a-zA-Z0-9_]*="(?:[^"\\\\\\n]|\\\\["\\\\n])*"';
const helpLine = new RegExp(`^# HELP (${NAME}) ((?:[^\\\\]|\\\\[\\\\n])*)$`);
const typeLine = new RegExp(`^# TYPE (${NAME}) (counter|gauge|histogram|summary|untyped)$`);
const sampleLine = new RegExp(`^(${NAME})(\\{${LABEL}(?:,${LABEL})*\\})? (\\S+)$`);
const numberForm = /^(?:[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?|[+-]Inf|NaN)$/;

/** Throws SyntaxError with the line number. */
export function parsePrometheus(text: string): ReadonlyMap<string, ParsedFamily> {
  const families = new Map<string, ParsedFamily & { readonly samples: Map<string, number> }>();
  const lines = text.split('\n');
  if (lines.pop() !== '') throw new SyntaxError('the last line does not end with a newline');
  let name = '';
  for (let index = 0; index < lines.length; index++) {
    const line = lines[index]!;
    const fail = (reason: string) => new SyntaxError(`line ${index + 1}: ${reason}: ${line}`);
    const help = helpLine.exec(line);
    if (help !== null) {
      const type = typeLine.exec(lines[++index] ?? '');
      if (type === null || type[1] !== help[1]) throw fail('HELP is not followed by TYPE');
      name = help[1]!;
      if (families.has(name)) throw fail('duplicate family');
      families.set(name, { help: help[2]!, type: type[2]!, samples: new Map() });
      continue;
    }
    const sample = sampleLine.exec(line);
    if (sample === null) throw fail('neither HELP nor a sample');
    const [, sampleName, labels = '', value] = sample;
    const family = families.get(name);
    const suffixes = family?.type === 'summary' ? ['', '_count', '_sum'] : [''];
    const suffix = suffixes.find((each) => sampleName === name + each);
    if (family === undefined || suffix === undefined) throw fail(`not a sample of ${name}`);
    if (!numberForm.test(value!)) throw fail('no number');
    const labelNames = [...labels.matchAll(/([a-zA-Z0-9_]+)="(?:[^"\\]|\\.)*"/g)].map(([, l]) => l);
    if (new Set(labelNames).size < labelNames.length) throw fail('duplicate label');
    const key = suffix + labels;
    if (family.samples.has(key)) throw fail('duplicate sample');
    family.samples.set(key, Number(value!.replace('Inf', 'Infinity')));
  }
  for (const [sampleName, { samples }] of families)
    if (samples.size === 0) throw new SyntaxError(`${sampleName} has no samples`);
  return families;
}
