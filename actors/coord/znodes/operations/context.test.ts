import { describe, expect, it } from 'vitest';

import { createEvent, openAcl } from '../model/acl.ts';
import { emitEvents, NO_EVENTS } from './context.ts';

describe('emitEvents', () => {
  it('appends to one array, because closing a session may emit 100,000 events', () => {
    const context = { events: NO_EVENTS };
    emitEvents(
      context,
      createEvent('created', '/a', openAcl),
      createEvent('childrenChanged', '/', openAcl),
    );
    const gathered = context.events;
    emitEvents(context, createEvent('dataChanged', '/a', openAcl));
    expect(context.events).toBe(gathered);
    expect(gathered.map(({ type }) => type)).toEqual(['created', 'childrenChanged', 'dataChanged']);
    expect(NO_EVENTS).toEqual([]);
  });
});
