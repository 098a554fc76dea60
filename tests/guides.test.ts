/** Checks the page on frameworks against the API schemas and the example. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { readEvent } from '#actors/framework/sdk/event-stream.ts';
import { frameworkCall } from '#protocol/frameworks/framework-api.ts';

const read = (path: string) => readFileSync(new URL(`../${path}`, import.meta.url), 'utf8');
const guide = read('docs/integrations/frameworks.md');
const lines = [...guide.matchAll(/```json\n([\s\S]*?)```/g)].flatMap(([, text]) =>
  text!.trim().split('\n'),
);
const messages = lines.map((line) => JSON.parse(line) as { type: string; sequence?: number });
const listMessageTypes = (isEvent: boolean) =>
  messages.filter(({ sequence }) => (sequence !== undefined) === isEvent).map(({ type }) => type);

describe('the documentation of frameworks', () => {
  test('shows a valid example of every call', () => {
    const known = frameworkCall.options.map(({ shape }) => shape.type.value);
    expect(listMessageTypes(false).sort()).toEqual([...known].sort());
    for (const call of messages.filter(({ sequence }) => sequence === undefined))
      expect(frameworkCall.safeParse(call)).toMatchObject({ success: true });
  });

  test('shows events that the SDK can parse', () => {
    const types = ['SUBSCRIBED', 'OFFERS', 'RESCIND', 'UPDATE', 'FAILURE', 'HEARTBEAT', 'ERROR'];
    expect(listMessageTypes(true)).toEqual(types);
    for (const line of lines.filter((each) => each.startsWith('{"sequence"')))
      expect(readEvent(new TextEncoder().encode(line)).sequence).toBeGreaterThan(0);
  });

  test('quotes the first example verbatim', () => {
    const example = read('examples/hello-framework.ts');
    expect(guide).toContain(example.slice(example.indexOf('import')).trimEnd());
  });

  test('links to existing files', () => {
    for (const [, path] of guide.matchAll(/\]\((\.\.\/\.\.\/[^)]+\.(?:ts|md))\)/g))
      expect(read(`docs/integrations/${path}`)).not.toBe('');
  });
});
