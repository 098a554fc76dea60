import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { substituteValue } from '#protocol/tasks/arrays/array-values.ts';
import { type SubmitInput, submitRequest } from '#protocol/tasks/task-request.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { buildElementRequest } from '../model/request.ts';
import type { Task } from '../model/task.ts';
import { quotePlaceholders } from './placeholders.ts';

type Command = Pick<SubmitInput, 'command' | 'argv' | 'container' | 'image'>;

const shells = ['/bin/sh', '/bin/bash'].filter((path) => existsSync(path));

function prepare(command: Command, value: string) {
  return quotePlaceholders(
    submitRequest.parse({ name: 'a', ...command, array: { values: [value] } }),
  );
}

/** Returns all that the only element of the array prints. */
function run(written: Command, value: string, shell = '/bin/sh'): string {
  const array = { id: 'a', request: prepare(written, value), array: { elements: [1] } };
  const {
    command,
    argv = [shell, '-c', command!],
    env,
  } = buildElementRequest(array as unknown as Task, 0);
  const options = {
    env: { ...env, PATH: process.env.PATH },
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  } as const;
  const { stdout, stderr } = spawnSync(argv[0]!, argv.slice(1), {
    ...options,
    stdio: [...options.stdio],
  });
  return stdout + stderr;
}

test.each<[Command, string, string]>([
  [{ command: "echo 'v={}'" }, 'a', 'v=a'],
  [{ command: `echo "$(case a in a) echo '{/}.x';; esac)" '{}'` }, 'a  b', 'a  b.x a  b'],
  [{ command: "echo `echo b # c` '{/}.x'" }, 'a  b', 'b a  b.x'],
  [{ command: 'echo $(({} + 1))' }, '41', '42'],
  [{ argv: ['sh', '-c', 'echo {}'] }, 'a; echo ran', 'a; echo ran'],
  [{ argv: ['sh', '-c', 'echo {} "$0" "$@"', 'name', '{/}'] }, "d/it's", "d/it's name it's"],
  [{ argv: ['env', '-i', '/bin/sh', '-ec', 'echo {.}'] }, '$(echo ran).x', '$(echo ran)'],
  [{ argv: ['sh', '-c', `echo '"{}"' $(({} + 1))`] }, '41', '"41" 42'],
  [{ command: 'echo {} | sh' }, 'echo ran', 'ran'],
  [{ argv: ['sh', '-c', '{}'] }, 'echo ran', 'ran'],
])('%j with the value %j prints %j', (command, value, output) => {
  expect(run(command, value)).toBe(`${output}\n`);
});

test.each<[Command, string, RegExp]>([
  [{ command: "awk 'BEGIN{print 1} END{}' {}" }, '/dev/null', /inside single quotes/],
  [{ command: `echo '{"a":{}}'` }, 'a', /inside single quotes/],
  [{ command: "tmux new 'wc {}'" }, 'a;b', /inside single quotes/],
  [{ command: 'echo \\{}' }, 'a', /follows \\ or \$/],
  [{ command: 'echo ${/}' }, 'a', /follows \\ or \$/],
  [{ command: "cat <<'E'\n{}\nE" }, 'E', /here-document/],
  [{ command: 'cd /; sudo sh -c "echo {}"' }, 'a;b', /part of code/],
  [{ command: 'if true; then eval echo {}; fi' }, 'a;b', /part of code/],
  [{ command: 'python3 - <<E\nprint("{}")\nE' }, 'a"b', /part of code/],
  [{ command: 'echo $(({}))' }, 'a[$(b)]', /part of code/],
  [{ argv: ['ssh', 'host', 'wc', '{}'] }, 'a;b', /part of code/],
  [{ command: 'sudo -u ada ssh host wc {}' }, 'a;b', /part of code/],
  [{ command: 'nice -n 5 timeout -k 1 9s ssh host wc {}' }, 'a;b', /part of code/],
  [{ argv: ['sshpass', '-e', '/usr/bin/ssh', 'host', 'wc', '{}'] }, 'a;b', /part of code/],
  [{ command: 'seq 2 | xargs -n1 sh -c "echo {}"' }, 'a;b', /part of code/],
  [{ argv: ['python3', '-c', 'open("{}")'] }, 'a"b', /part of code/],
  [{ argv: ['python3', '-W', 'ignore', '-c', 'open("{}")'] }, 'a"b', /part of code/],
  [{ argv: ['node', '-p', '"{}"'] }, 'a"b', /part of code/],
  [{ argv: ['awk', '-F,', '/{}/'] }, 'a"b', /part of code/],
])('%j with the value %j is refused', (command, value, reason) => {
  expect(() => prepare(command, value)).toThrow(reason);
});

test.each<[Command, string]>([
  [{ command: 'python3 main.py eval -c conf/{} >{.}.log' }, 'a b'],
  [{ command: 'sudo rsync -ave ssh {} host:' }, 'a b'],
  [{ command: 'sudo journalctl -u ssh --since {}' }, '1 hour ago'],
  [{ command: 'timeout 5 grep -c ssh {}' }, 'a b'],
  [{ command: 'python3 -I t.py -c conf/{}.yaml' }, 'a b'],
  [{ command: 'perl -W t.pl -e x{}' }, 'a b'],
  [{ command: 'ssh {} uptime' }, 'ada@host-1'],
  [{ argv: ['python3', '-c', 'print({})'] }, '0.5'],
  [{ argv: ['sh', '-c', 'wc "$1"', 'sh', '{}'] }, 'a b'],
])('%j with the value %j is stored as it is', (command, value) => {
  expect(prepare(command, value)).toMatchObject(command);
});

test("a container's entrypoint counts as the program", () => {
  const command = { image: 'debian', container: { entrypoint: '/bin/sh' }, argv: ['-c', 'wc {}'] };
  expect(prepare(command, 'a b').argv!.slice(2)).toEqual(['sh', '{}']);
});

/** Shell text, and the text that it means when each placeholder is its value. */
type Piece = readonly [written: string, meant: string];

const placeholder = fc.constantFrom('{}', '{}', '{.}', '{/}', '{//}', '{/.}');
const textOf = (...units: string[]) =>
  fc
    .array(fc.oneof(placeholder, fc.constantFrom(...units)), { maxLength: 3 })
    .map((all) => all.join(''));
const piece = fc.oneof(
  textOf(...'a=/.').map((text): Piece => [text, text]),
  textOf(..."a '#;(*").map((text): Piece => [`"${text}"`, text]),
  textOf(...'a =#;(*').map((text): Piece => [`'${text}'`, text]),
  textOf(...'a"$\\').map((text): Piece => [`'${text}'`, text]),
  fc.constantFrom(...` '"$\\#`).map((text): Piece => [`\\${text}`, text]),
);
const word = fc.array(piece, { minLength: 1, maxLength: 3 }).map((pieces): Piece => {
  const [written, meant] = [0, 1].map((at) => pieces.map((one) => one[at]).join(''));
  return [written || "''", meant!];
});
/** Each prints one word between `<` and `>`. */
const statement = fc.oneof(
  word.map(([written, meant]): Piece => [`printf '<%s>' ${written}`, `<${meant}>`]),
  word.map(([written, meant]): Piece => [`printf %s "$(printf '<%s>' ${written})"`, `<${meant}>`]),
  word.map(
    ([written, meant]): Piece => [`x=${written}; printf '<%s>' "$x" # it's {}`, `<${meant}>`],
  ),
  word.map(
    ([written, meant]): Piece => [`case a in a) printf '<%s>' ${written};; esac`, `<${meant}>`],
  ),
  textOf(...'a \'"#').map((text): Piece => [`cat <<E\n<${text}>\nE`, `<${text}>\n`]),
);
const value = fc.oneof(
  fc.stringMatching(/^[a-z0-9./-]{1,6}$/),
  fc.string({
    unit: fc.constantFrom(...` \t\n'"\\$\`;&|<>()*?#~=é/.aE`, '{}', '$(echo ran)', '; echo ran'),
    maxLength: 6,
  }),
);

test('a real shell gets any value as one word under any quoting, or the command is refused', async () => {
  const statements = fc.array(statement, { minLength: 1, maxLength: 2 });
  const numRuns = scaleRuns(800);
  let refused = 0;
  await fc.assert(
    fc.property(
      statements,
      value,
      fc.constantFrom(...shells),
      fc.boolean(),
      (all, text, shell, isArgv) => {
        const script = all.map(([written]) => written).join('\n');
        const command = isArgv ? { argv: [shell, '-c', script] } : { command: script };
        try {
          prepare(command, text);
        } catch (error) {
          expect(String(error)).toMatch(/inside single quotes/);
          refused += 1;
          return;
        }
        expect(run(command, text, shell)).toBe(
          substituteValue(all.map(([, meant]) => meant).join(''), text),
        );
      },
    ),
    { numRuns },
  );
  expect(refused).toBeLessThan(numRuns / 2);
});
