/** Generates shell scripts that write in many ways, and always write the same. */
import * as fc from 'fast-check';

/** Which files a script leaves in the directory `results`. */
export type Files = 'large' | 'anyName';

/** Only the large file has more. */
export const WRITE_BYTES_MAX = 1_300_000;
/** Enough that the test can suspend a copy on its way. */
const LARGE_LINES = 3_000_000;
/** The script reports that it is here, and waits for the test. */
const PAUSE = 'echo >>paused; until [ -e resumed ]; do sleep 0.1; done';

const word = fc.stringMatching(/^[a-z]{1,8}$/);
const source = fc.oneof(
  word.map((text) => `echo ${text}`),
  word.map((text) => `printf '${text}é'`),
  fc.constant(String.raw`printf '\377\000\r\n'`),
  // Some exceed a pipe's capacity, and what a master relays.
  fc.constantFrom(3, 1000, 20_000, 200_000).map((count) => `seq ${count}`),
);
const path = fc.constantFrom(
  ...['/dev/stdout', '/dev/fd/1', '/proc/self/fd/1'],
  ...['/dev/stderr', '/dev/fd/2', '/proc/self/fd/2'],
);
const write = fc
  .tuple(source, path)
  .chain(([command, target]) =>
    fc.constantFrom(
      command,
      `${command} >&2`,
      `${command} >${target}`,
      `${command} >>${target}`,
      `${command} | tee /dev/stderr`,
      `${command} | dd of=${target} status=none`,
      `(${command} >${target}) & wait`,
    ),
  );
const writes = fc.array(write, { minLength: 2, maxLength: 5 });

/** As formats for printf. */
const validName = fc.constantFrom('a b', '-n', '.hidden', 'café', '*', String.raw`a\nb`, '%%41');
const invalidName = fc.constantFrom(String.raw`caf\351`, String.raw`\377/a`, String.raw`d/\303`);
const createFile = (name: fc.Arbitrary<string>) =>
  fc
    .tuple(source, name)
    .map(
      ([command, format]) =>
        `file=$(printf 'results/${format}'); mkdir -p "\${file%/*}"; ${command} >"$file"`,
    );
const fileWrites = {
  large: fc.tuple(createFile(validName), fc.constant(`seq ${LARGE_LINES} >results/.a`)),
  anyName: fc.tuple(createFile(validName), createFile(invalidName)),
};

/** Each script prints something before its pause, and creates the file `ended` at its end. */
export function script(files: Files | undefined): fc.Arbitrary<string> {
  return fc
    .tuple(writes, writes, files === undefined ? fc.constant([]) : fileWrites[files])
    .map(([before, after, last]) =>
      ['echo begin', ...before, PAUSE, ...after, ...last, ': >ended'].join('\n'),
    );
}
