import { expect, test } from 'vitest';
import { openAcl, readOnlyAcl } from '../model/acl.ts';
import { NodePage } from './node-store.ts';

test('each row of a page has its own ACL, initially the open one', () => {
  const page = new NodePage();
  page.setAcl(1, openAcl);
  expect(page.getAcl(1)).toBe(openAcl);
  page.setAcl(2, readOnlyAcl);
  expect([1, 2, 3].map((row) => page.getAcl(row))).toEqual([openAcl, readOnlyAcl, openAcl]);
  page.setAcl(2, openAcl);
  expect(page.getAcl(2)).toBe(openAcl);
});
