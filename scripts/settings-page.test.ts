import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { formatSettingsPage, settingsPageUrl } from './settings-page.ts';

test('the reference of settings matches their table (otherwise run npm run generate -- docs)', () => {
  expect(readFileSync(settingsPageUrl, 'utf8')).toBe(formatSettingsPage());
});
