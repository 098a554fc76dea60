import { expect, test } from 'vitest';
import { toValidationError } from '../core/validation.ts';
import { policyRequests, roleRequests } from './role-api.ts';

test('role.set accepts the given fields, and null to reset a setting', () => {
  const given = {
    role: 'team/a',
    weight: 2,
    guarantee: '25%',
    maximum: { cpus: 4 },
    tasksMax: null,
  };
  expect(roleRequests.set.parse(given)).toEqual({
    role: 'team/a',
    weight: 2,
    guarantee: { fraction: 0.25 },
    maximum: { amounts: { cpus: 4000 } },
    tasksMax: null,
    force: false,
  });
  expect(roleRequests.set.parse({ role: '*' }).role).toBe('default');
});

const weight = /"weight" is not valid: expected a number from 0.001 to 1000000 \(given: /;
test.each([
  [{ role: 'a', wieght: 1 }, /^unknown field "wieght"$/],
  [{}, /^the field "role" is missing/],
  [{ role: '' }, /"role" is not valid: a role name must not be empty/],
  [{ role: '-a' }, /"role" is not valid: a role component must not begin with "-"/],
  [{ role: 'a/../b' }, /"role" is not valid: a role component must not be "\." or "\.\."/],
  [{ role: 'a/a' }, /"role" is not valid: the role "a" cannot be nested under itself/],
  [{ role: 'x/a/b/a' }, /"role" is not valid: the role "a" cannot be nested under itself/],
  // Valid as a framework's role but not as a znode path: writing it would end the leadership.
  [{ role: '😀' }, /"role" is not valid: the path has the character U\+d83d/],
  [{ role: 'a', weight: 0 }, weight],
  [{ role: 'a', weight: -1 }, weight],
  [{ role: 'a', weight: Number.NaN }, weight],
  [{ role: 'a', weight: Number.POSITIVE_INFINITY }, weight],
  [{ role: 'a', weight: '2' }, weight],
  [{ role: 'a', priority: 0.5 }, /"priority" is not valid: expected a whole number from -1000000/],
  [{ role: 'a', tasksMax: -1 }, /"tasksMax" is not valid: expected a number of tasks/],
  [
    { role: 'a', guarantee: 5 },
    /"guarantee" is not valid: expected an amount such as .* \(given: 5\)/,
  ],
  [
    { role: 'a', guarantee: { cpus: Number.NaN } },
    /"guarantee.*" is not valid: expected an amount/,
  ],
  [{ role: 'a', maximum: 'cpu=4' }, /"maximum" is not valid: unknown resource "cpu": write "cpus"/],
])('%j is rejected', (request, message) => {
  const { error } = roleRequests.set.safeParse(request);
  expect(toValidationError(error!, request).message).toMatch(message);
});

test.each([
  [
    { policy: 'fair' },
    /"policy" is not valid: expected one of fcfs, lrf, capacity, drf \(given: "fair"\)/,
  ],
  [{}, /"policy" is missing: expected one of fcfs, lrf, capacity, drf/],
  [{ policy: 'drf', strict: true }, /"strict" is not valid: only fcfs can be strict/],
])('the policy %j is rejected', (request, message) => {
  const { error } = policyRequests.set.safeParse(request);
  expect(toValidationError(error!, request).message).toMatch(message);
});
