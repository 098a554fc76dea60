/** `--secret NAME` and `--secret NAME=@FILE`: values come from where no list of processes and no shell history shows them. */
import { readFileSync } from 'node:fs';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { SECRET_RECOGNISED_LENGTH } from '../../../protocol/tasks/spec/task-secrets.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** `pathOf`: of a file as it was named. Throws BAD_ARGUMENT, which repeats no value. */
export function secretsOf(
  given: readonly string[],
  env: Environment,
  pathOf: (file: string) => string,
): Record<string, string> {
  return Object.fromEntries(
    given.map((word) => {
      const [, name = '', source] = /^([^=]*)(?:=(.*))?$/s.exec(word)!;
      if (!/^[A-Za-z_]\w*$/.test(name))
        throw new MesozooError(
          'BAD_ARGUMENT',
          '--secret takes the name of a variable, without "$"',
        );
      return [name, source === undefined ? variable(name, env) : fileText(name, source, pathOf)];
    }),
  );
}

/** The name of a secret whose value the shell has put into the request: `"… $TOKEN"` in double quotes. */
export function exposedIn(
  request: object,
  secrets: Readonly<Record<string, string>>,
): string | undefined {
  const values = Object.entries(secrets).filter(
    ([, { length }]) => length >= SECRET_RECOGNISED_LENGTH,
  );
  const text = values.length === 0 ? '' : JSON.stringify(request);
  return values.find(([, value]) => text.includes(JSON.stringify(value).slice(1, -1)))?.[0];
}

function variable(name: string, env: Environment): string {
  const value = env[name];
  if (value !== undefined) return value;
  throw wrong(name, `you have no such variable: export it, or name a file: ${name}=@FILE`);
}

/** Without the line's end that editors and `echo` add, as in `$(cat FILE)`. */
function fileText(name: string, source: string, pathOf: (file: string) => string): string {
  if (!source.startsWith('@'))
    throw wrong(
      name,
      `everybody on this machine sees arguments: export it, or name a file: ${name}=@FILE`,
    );
  let bytes: Buffer;
  try {
    bytes = readFileSync(pathOf(source.slice(1)));
  } catch (cause) {
    throw wrong(name, `its file cannot be read (${(cause as NodeJS.ErrnoException).code})`);
  }
  const text = bytes.toString();
  if (text.includes('\0') || !Buffer.from(text).equals(bytes))
    throw wrong(name, 'a variable holds text: put the file into base64 first');
  return text.replace(/\r?\n$/, '');
}

function wrong(name: string, what: string): MesozooError {
  return new MesozooError('BAD_ARGUMENT', `--secret ${name}: ${what}`);
}
