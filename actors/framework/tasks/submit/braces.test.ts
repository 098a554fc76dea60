import { expect, test } from 'vitest';
import { type SubmitInput, submitRequest } from '#protocol/tasks/task-request.ts';
import { checkUnreplacedBraces } from './braces.ts';
import { quotePlaceholders } from './placeholders.ts';

type Input = string | string[] | Partial<SubmitInput>;

function toRequest(input: Input, array: SubmitInput['array']) {
  const fields =
    typeof input === 'string' ? { command: input } : Array.isArray(input) ? { argv: input } : input;
  return submitRequest.parse({ name: 'a', array, ...fields });
}
const withValues = (input: Input) => quotePlaceholders(toRequest(input, { values: ['run'] }));
const withIndices = (input: Input) => checkUnreplacedBraces(toRequest(input, { indices: '1-2' }));

const foreign: [Input, string][] = [
  [String.raw`find . -name "*.tmp" -exec rm -r {} \;`, 'find'],
  ['/usr/bin/find . -execdir rm {} +', 'find'],
  [`find . -exec true ';' -ok rm '{}' ';'`, 'find'],
  [String.raw`find . -exec sh -c 'cd /; wc "$1" | cat' sh {} \;`, 'find'],
  [`find . ${'-name a -o '.repeat(100)} -exec rm {} +`, 'find'],
  ['ssh host "find . -exec rm {} +"', 'find'],
  [['find', '.', '-exec', 'rm', '{}', ';'], 'find'],
  [['sh', '-c', 'find . -exec rm {} +'], 'find'],
  ['ls | xargs -I{} rm {}', 'xargs'],
  ["ls|xargs -0 -n 1 -P4 -I '{}' rm {}", 'xargs'],
  ['ls | xargs -0I {} sh -c "cd /; rm {}"', 'xargs'],
  ['ls | xargs --replace={} rm {}', 'xargs'],
  ['ls | xargs -i mv {} old', 'xargs'],
  [['xargs', '-a', 'list', '-I{}', 'rm', '{}'], 'xargs'],
  ['ls | parallel -j2 gzip {}', 'parallel'],
  ['fd -e jpg -x convert {.}.png', 'fd'],
];

test.each(foreign)('the braces of %j belong to %s', (input, program) => {
  expect(() => withValues(input)).toThrow(`may be meant for ${program}, but would become`);
  expect(withIndices(input)).toBeUndefined();
});

const own: Input[] = [
  String.raw`find {} -name "*.tmp" -exec rm -r \{\} \;`,
  String.raw`find . -exec cat \{\} + -newer {} >{}.txt`,
  String.raw`find . -exec cp \{\} {/.} \;`,
  String.raw`ls {} | xargs -I\{\} mv \{\} {}`,
  'ls | xargs -I% cp % {}',
  'ls | xargs sed -i {}',
  String.raw`ls | xargs -i echo \{\} > {}.txt; wc {}`,
  'parallel gzip :::: {}',
  'parallel -a {} gzip',
  'train --mode parallel {}',
  'go test -exec wrap {}',
  ['find', '{}', '-exec', 'true', ';', '-newer', '{}'],
  'echo part_{}.csv',
  'echo "part {}"',
  ['echo', 'part_{}.csv'],
  ['sh', '-c', 'echo {}'],
];

test.each(own.map((input) => [input]))('the braces of %j need values', (input) => {
  expect(() => withValues(input)).not.toThrow();
  expect(() => withIndices(input)).toThrow('write $MESOZOO_INDEX');
});

test.each([{ output: { stdout: 'o_{}.txt' } }, { artifacts: ['{/}'] }])(
  'an array of indices refuses the file name in %j',
  (names) => expect(() => withIndices({ command: 'true', ...names })).toThrow('write %a'),
);

test.each<[Input]>([
  [`python3 -c 'print("{}".format(1))'`],
  [['node', '-e', 'const a = {}']],
  [`train '{"options": {}}'`],
  ['cat <<E\n{}\nE'],
])('an array of indices keeps the braces in the code of %j, with a warning', (input) => {
  expect(withIndices(input)).toContain('MESOZOO_INDEX');
});

test.each<[Input]>([
  [String.raw`echo \{\} # {}`],
  [{ command: 'echo {}', array: { indices: '1', numbered: true } }],
  [{ command: 'echo {}', array: undefined }],
])('%j has no placeholder', (input) => {
  expect(withIndices(input)).toBeUndefined();
});
