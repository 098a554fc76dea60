import { expect, test } from 'vitest';
import { PermissionViolations } from './permission-violations.ts';

test('a request that passed before its permission was withdrawn is not reported as denied', () => {
  const violations = new PermissionViolations('the user ada');
  const denied: string[] = [];
  violations.listen('inbox.*', ({ subject }) => denied.push(subject));
  for (const reply of ['inbox.1', 'inbox.2', 'inbox.3']) violations.recordRequest('submit', reply);
  violations.recordRequest('get', 'inbox.4');
  violations.rejectRequest('submit');
  violations.rejectRequest('submit');
  expect(denied).toEqual(['inbox.3', 'inbox.2']);
});
