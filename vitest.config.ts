import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    include: ['**/*.test.ts'],
    exclude: ['node_modules/**', '.mesozoo/**'],
    // Times are shown in the user's zone; the tests that spell them out name this one.
    // Their clients connect without credentials, whatever accounts the machine has.
    env: { TZ: 'UTC', MESOZOO_ANONYMOUS: 'on' },
    setupFiles: ['tests/support/property-seed.ts'],
    // Against hanging, not against a slow machine.
    expect: { poll: { timeout: 30_000 } },
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
});
