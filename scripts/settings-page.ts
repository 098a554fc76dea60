/** Formats the reference of a host's settings from their table. */
import { toOptionName } from '../supervisor/config/options.ts';
import { settingRows } from '../supervisor/config/settings-table.ts';

export const settingsPageUrl = new URL('../docs/reference/settings.md', import.meta.url);

export function formatSettingsPage(): string {
  const rows = settingRows.map(
    ({ key, argument, section, help, childVariable, fallbackVariable }) => {
      const variable = childVariable ?? fallbackVariable;
      const cells = [
        `\`--${toOptionName(key)} <${argument}>\``,
        section === 'host' ? '`up`, `join`' : '`up`',
        variable === undefined ? '' : `\`${variable}\``,
        help,
      ];
      return `| ${cells.join(' | ')} |`;
    },
  );
  return `# Settings of a host

Generated from \`supervisor/config/settings-table.ts\` by \`npm run generate -- docs\`.

[Every later start keeps these options](../operations/installation.md#change-a-setting), until \`--unset\` removes one. A variable applies to one start, and only where there is no setting.

| option | commands | variable | meaning |
| --- | --- | --- | --- |
${rows.join('\n')}
`;
}
