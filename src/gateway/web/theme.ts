/** The color scheme: the system's, unless the user has chosen one. */
import { computed, effect, signal } from '@preact/signals';
import { storedSignal } from './storage.ts';

const systemQuery = matchMedia('(prefers-color-scheme: dark)');
const isSystemDark = signal(systemQuery.matches);
systemQuery.addEventListener('change', () => {
  isSystemDark.value = systemQuery.matches;
});

const choice = storedSignal('archipelago.theme');

export const isDark = computed(() => (choice.value === null ? isSystemDark.value : choice.value === 'dark'));

/** Switching to the system's scheme removes the choice, so that the page follows the system again. */
export function switchTheme(): void {
  const other = isDark.value ? 'light' : 'dark';
  choice.value = isDark.value === isSystemDark.value ? other : null;
}

effect(() => {
  document.documentElement.style.colorScheme = isDark.value ? 'dark' : 'light';
});
