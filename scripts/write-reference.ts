/** The entry point of `npm run generate -- docs`. */
import { writeFileSync } from 'node:fs';
import '../protocol/tools/write-reference.ts';
import { formatSettingsPage, settingsPageUrl } from './settings-page.ts';

writeFileSync(settingsPageUrl, formatSettingsPage());
