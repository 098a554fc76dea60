import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { findScript } from '../../core/shell-script.ts';
import { explainUnsafe, listContexts, renderScript } from './shell.ts';
import { formatParts, listPlaceholders, parseText } from './syntax.ts';

const X = '${{ config.x }}';

test('any text survives being escaped, also beside a placeholder', () => {
  const [, placeholder] = parseText(X);
  const pieces = ['', '$', '{', '{{', '${{', '}}', '"', ' index }}', '\\'];
  const texts = pieces.flatMap((a) => pieces.flatMap((b) => pieces.map((c) => a + b + c)));
  for (const text of texts) {
    const values = parseText(formatParts([text, placeholder!, text])).map((part) => {
      if (typeof part === 'string') return part;
      return part.kind === 'text' ? part.text : `<${part.kind}>`;
    });
    expect(values.join('')).toBe(`${text}<config>${text}`);
  }
});

test('leaves the syntax of shells, Hadoop and Go templates alone', () => {
  const text = '${PORT0} $${x} ${hadoop.tmp.dir}/${user.name} {{ .Name }} $$ ${a:-{{b}}}';
  expect(parseText(text)).toEqual([text]);
});

test.each([
  `printf %s ${X}`,
  `printf %s "${X}"`,
  `printf %s '${X}'`,
  `printf %s "$(printf %s ${X})"`,
  `printf %s "\`printf %s ${X}\`"`,
  `: "it's" 'a "' \\' $((1 << 2)) # don't\n(printf %s ${X})`,
  `: <<-'A'\n\tit's $(\n\tA\ncat <<B\n${X}\nB\n`,
  `: <<A\n"\nA\nprintf %s ${X}`,
])('a value is one literal word in %j', (script) => {
  const value = `a  b'; echo "injected" $(echo x) \`echo y\` * \\ $HOME\nB\nz`;
  const rendered = renderScript(
    parseText(script),
    () => value,
    () => 'V',
  );
  const output = execFileSync('/bin/sh', ['-c', rendered], { env: { V: value } });
  expect(String(output).trimEnd()).toBe(value);
});

test.each([
  [`cat <<'E'\n${X}\nE`, /here-document/],
  [`echo $(( ${X} + 1 ))`, /evaluate/],
  [`echo $(( "${X}" + 1 ))`, /evaluate/],
  [`(( ${X} > 1 ))`, /evaluate/],
  [`(( 1 > 0 )) && echo ${X}`, /^$/],
  ['echo $(( ${{ index }} + 1 ))', /^$/],
  ["cat <<'E'\n${{ port.0 }}\nE", /^$/],
])('judges %j', (script, reason) => {
  const parts = parseText(script);
  expect(explainUnsafe(listPlaceholders(parts)[0]!, listContexts(parts)[0]!) ?? '').toMatch(reason);
});

test.each([
  ['sh -c SCRIPT', 2],
  ['/bin/bash -Eeuc SCRIPT name -c', 2],
  ['sh -c -e -- SCRIPT', 4],
  ['bash --login -eo pipefail -c SCRIPT', 5],
  ['bash -co pipefail SCRIPT', 3],
  ['bash --norc start.sh -c app.conf', undefined],
  ['redis-cli -c PING', undefined],
])('the script of %j is at %s', (words, position) => {
  expect(findScript(words.split(' '))).toBe(position);
});
