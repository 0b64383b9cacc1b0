/** The INI dialect of oslo.config, in which OpenStack's services are configured. */
import type { Sections, ServiceSettings } from './settings.ts';

export function formatSettings({ file, notes, sections }: ServiceSettings): string {
  const comments = [file, ...notes].map((line) => `# ${line}`).join('\n');
  const blocks = Object.entries(sections).map(([name, options]) =>
    [`[${name}]`, ...Object.entries(options).map(([key, value]) => `${key} = ${value}`)].join('\n'),
  );
  return `${comments}\n${blocks.join('\n\n')}`;
}

/**
 * The last value of an option applies. Section names other than DEFAULT are returned in lower case, and `$NAME` is not
 * substituted.
 */
export function parseIni(text: string): Sections {
  const sections: Sections = Object.create(null);
  let options: Record<string, string> = {};
  let lastKey: string | null = null;
  for (const line of text
    .replace(/^\ufeff/, '')
    .split('\n')
    .map((each) => each.trimEnd())) {
    const [, section] = /^\[(.+)]$/.exec(line) ?? [];
    const option = /^([^\s#;[][^=:]*)[=:](.*)$/s.exec(line) ?? [];
    const [, key, value = ''] = option.map((part) => part.trim());
    if (section !== undefined) options = sections[section === 'DEFAULT' ? section : section.toLowerCase()] ??= {};
    else if (key !== undefined) options[key] = value.replace(/^(["'])(.*)\1$/, '$2');
    // An indented line continues the value above it.
    const continues: boolean = lastKey !== null && /^\s/.test(line);
    if (continues) options[lastKey!] += `\n${line.trim()}`;
    else lastKey = key ?? null;
  }
  return sections;
}

export const parseList = (value = ''): string[] =>
  value
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');

export const isTrue = (value = ''): boolean => /^(true|yes|on|1)$/i.test(value);
