/** The agent and the wrapper agree on the fields of a request. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { findScript } from './launcher.ts';
import { encodeRequest, listFields, type NamedFields } from './request.ts';
import declared from './request-fields.json' with { type: 'json' };

const names = Object.keys(declared);
const readScript = (name: string) => readFileSync(findScript(name), 'utf8');

it('the wrapper reads each value under the name that the agent gave it', () => {
  const source = readScript('wrapper.pl');
  const parts = [/^my @FIELDS = .*$/m, /^sub read_(file|bytes|message|request) \{$.*?^\}$/gms];
  const program = `
    our ($HERE, $agent) = (shift, \\*STDIN);
    ${parts.flatMap((part) => source.match(part)).join('\n')}
    my $request = read_request();
    $request->{limits} = $request->{limits}[0][0];
    print "$_=", ref $request->{$_} ? "@{ $request->{$_} }" : $request->{$_}, "\\n" for keys %$request;
    print "variable=$ENV{NAME}\\n";`;
  // In reverse, because the order in which the agent names the fields must not matter.
  const values = Object.fromEntries(names.toReversed().map((name) => [name, `the ${name}`]));
  const input = encodeRequest({
    fields: listFields(values as NamedFields, ['echo', 'a'], ['0', 'sandbox', '/work']),
    environment: new Map([['NAME', 'value']]),
    affinity: '',
  });
  const output = execFileSync('perl', ['-e', program, import.meta.dirname], { input });
  const lines = String(output).trimEnd().split('\n');
  expect(Object.fromEntries(lines.map((line) => line.split('=')))).toEqual({
    ...values,
    argv: 'echo a',
    checks: '0 sandbox /work',
    variable: 'value',
  });
});

// Perl takes a misspelled or renamed field for an empty one, and says nothing.
it('the scripts use exactly the declared fields', () => {
  const scripts = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.pl'));
  const uses = scripts
    .map(readScript)
    .join('\n')
    .matchAll(/(?:[$@]request(?:->)?|@\{ \$_\[0\] \})\{(?:qw\()?([a-z_ ]+)\)?\}/g);
  const used = new Set([...uses].flatMap(([, list]) => list!.split(' ')));
  expect([...used].sort()).toEqual([...names, 'argv', 'checks'].sort());
});
