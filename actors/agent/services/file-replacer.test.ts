import { expect, it } from 'vitest';
import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { Processes } from '../../ports/processes.ts';
import type { Attempt } from '../model/attempt.ts';
import { FileReplacer } from './file-replacer.ts';

it('writes a revision again, but no earlier one and none before the task runs', () => {
  let attempt: Attempt | undefined;
  const written: string[] = [];
  const replaceFiles: Processes['replaceFiles'] = (_, [file]) => void written.push(file!.data);
  const replacer = new FileReplacer({ running: () => attempt }, { replaceFiles });
  const replace = (revision: number) => {
    const message: object = { revision, files: [{ path: 'a', data: String(revision) }] };
    return replacer.replace(message as MasterMessages['replaceFiles']);
  };
  expect(replace(3)).toBe('the task is not running');
  attempt = {} as Attempt;
  expect([2, 1, 2].map(replace)).toEqual([undefined, 'a later revision has arrived', undefined]);
  expect(written).toEqual(['2', '2']);
});
