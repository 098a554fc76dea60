/** These checks are made by the compiler: an unused `@ts-expect-error` fails the type check. */
import { expectTypeOf, test } from 'vitest';
import type { EndpointName } from '#protocol/nats/endpoints.ts';
import type { EndpointHandlers } from './handlers.ts';

const accept = (_: EndpointHandlers<'role.remove' | 'user.remove'>) => undefined;

test('a missing handler, or one with the wrong reply, does not compile', () => {
  accept({ 'role.remove': ({ role }) => ({ role }), 'user.remove': ({ name }) => ({ name }) });
  // @ts-expect-error `user.remove` has no handler.
  accept({ 'role.remove': ({ role }) => ({ role }) });
  // @ts-expect-error The reply of `user.remove` lacks `name`.
  accept({ 'role.remove': ({ role }) => ({ role }), 'user.remove': () => ({}) });
  expectTypeOf<keyof EndpointHandlers>().toEqualTypeOf<EndpointName>();
});
