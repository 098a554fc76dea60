/** The colour theme (light, dark or system), stored in localStorage. */
import { signal } from '@preact/signals';

export type Theme = 'auto' | 'light' | 'dark';

const themes: readonly Theme[] = ['auto', 'light', 'dark'];
const storageKey = 'mesozoo-theme';

export const theme = signal<Theme>(
  themes.find((name) => name === localStorage.getItem(storageKey)) ?? 'auto',
);

// Follow changes from other tabs, and between the web UI and its embedded inspector.
addEventListener('storage', ({ key, newValue }) => {
  if (key !== storageKey) return;
  theme.value = themes.find((name) => name === newValue) ?? 'auto';
  applyTheme();
});

export function applyTheme(): void {
  document.documentElement.style.colorScheme = theme.value === 'auto' ? 'light dark' : theme.value;
}

export function cycleTheme(): void {
  theme.value = themes[(themes.indexOf(theme.value) + 1) % themes.length]!;
  localStorage.setItem(storageKey, theme.value);
  applyTheme();
}
