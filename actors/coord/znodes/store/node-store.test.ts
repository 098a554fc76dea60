import { expect, test } from 'vitest';
import { openAcl, readOnlyAcl } from '../operations/acl.ts';
import { NodePage } from './node-store.ts';

test('each row of a page has its own ACL, the open one at first', () => {
  const page = new NodePage();
  page.setAcl(1, openAcl);
  expect(page.aclOf(1)).toBe(openAcl);
  page.setAcl(2, readOnlyAcl);
  expect([1, 2, 3].map((row) => page.aclOf(row))).toEqual([openAcl, readOnlyAcl, openAcl]);
  page.setAcl(2, openAcl);
  expect(page.aclOf(2)).toBe(openAcl);
});
