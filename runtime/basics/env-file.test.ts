// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the syntax of environment files
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseEnvFile } from './env-file.ts';

const read = (text: string) =>
  parseEnvFile(`H=db\nEMPTY=\n${text}`, 'env', { OUTER: 'out', H: 'x' });

test.each([
  ['A=a#b=$c', 'a#b=$c'],
  ['\n # comment\nexport A = a b # comment\n', 'a b'],
  ['A=', ''],
  ['A= # comment', ''],
  [String.raw`A="a\n\"b\" # \\ \x \f\0101" # comment`, 'a\n"b" # \\ \\x \fA'],
  ["A='one\n\\n two'\n", 'one\n\\n two'],
  [String.raw`A='it\'s \\'`, "it's \\\\"],
  ['A=postgres://${H}/$H/${OUTER}', 'postgres://db/db/out'],
  ["A='${H} $$'", '${H} $$'],
  ['A="\\$H \\\\$H $$H"', '$H \\db $H'],
  ['A=pa$$word pa$word $constructor $1 $', 'pa$word pa$word $constructor $1 $'],
  ['A=${EMPTY:-a}${EMPTY-b}${EMPTY:+c}${EMPTY+d}${U+e}${H:?f}${EMPTY?g}', 'addb'],
  ['A=${U:-${H}x} ${H:-${U}} ${U:-{a}b}c ${H}}', 'dbx db {a}bc db}'],
  ['A=1\nA=${A}2', '12'],
])('reads %j', (text, value) => {
  expect(read(text).A).toBe(value);
});

test.each([
  ['swordfish', 'expected NAME=VALUE'],
  ['B="swordfish', 'expected NAME=VALUE'],
  ["B='sword' fish", 'expected NAME=VALUE'],
  ['B: swordfish', 'expected NAME=VALUE'],
  ['B=sword${U}', 'U has no value'],
  ['B=${EMPTY:?sword}', 'EMPTY has no value'],
  ['B=${H/sword/fish}', 'expected ${NAME}'],
  ['B=${U:-sword', 'expected ${NAME}'],
  [`B=${'${U:-'.repeat(100)}${'}'.repeat(100)}`, 'expected ${NAME}'],
  ['B="sword\\0000"', 'write the character'],
])('refuses %j with its line, and without its value', (line, message) => {
  expect(() => read(`${line}\n`)).toThrow(`env:3: ${message}`);
  expect(() => read(`${line}\n`)).not.toThrow('sword');
});

test('refuses lines that double a value again and again', () => {
  expect(() => read('H=$H$H\n'.repeat(64))).toThrow('longer than 1 MiB');
});

test('a value comes back from each way to write it, and a reference never reads it again', async () => {
  const unit = fc.constantFrom(...'aH \t\n#="\'\\${}:-ü😀', '${H}', '$H');
  const write = (value: string) => [
    `"${value.replace(/["\\$]/g, '\\$&')}"`,
    `"${value.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n').replaceAll('$', '$$$$')}"`,
    ...(value.includes('\\') ? [] : [`'${value.replaceAll("'", "\\'")}'`]),
    ...(/^['"\s#]|\s$|\s#|\n/.test(value) ? [] : [value.replaceAll('$', '$$$$')]),
  ];
  const before = fc.constantFrom('A=', ' A = ', 'export A=', '\n# it\'s "\nA=');
  const after = fc.constantFrom('', ' ', ' # it\'s "$', '\n');
  await fc.assert(
    fc.property(fc.string({ unit }), before, after, (value, start, end) => {
      for (const written of write(value))
        expect(read(`${start}${written}${end}\nB=<\${A}>\nC="\${U:-$A}"`)).toEqual({
          ...{ H: 'db', EMPTY: '' },
          ...{ A: value, B: `<${value}>`, C: value },
        });
    }),
  );
});
