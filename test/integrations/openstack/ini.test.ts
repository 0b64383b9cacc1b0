/** The INI dialect of oslo.config. */
import { expect, it } from 'vitest';
import { formatSettings, parseIni, parseList } from '../../../src/integrations/openstack/ini.ts';
import { SERVICES, settingsOf } from '../../../src/integrations/openstack/settings.ts';

it('reads comments, quotes, colons, continuations and repeated sections', () => {
  const text = '[DEFAULT]\n#a = 0\n;b = 0\nc: "x=y"\r\nd = 1,\n  2\n[Fast]\ne = http://h:1\nf = 1\n[fast]\nf = 2\n';
  const sections = parseIni(text);
  expect({ ...sections }).toEqual({ DEFAULT: { c: 'x=y', d: '1,\n2' }, fast: { e: 'http://h:1', f: '2' } });
  expect(parseList(sections['DEFAULT']!['d'])).toEqual(['1', '2']);
});

it('reads the first section after a byte order mark', () => {
  expect({ ...parseIni('\ufeff[DEFAULT]\r\na = 1\r\n') }).toEqual({ DEFAULT: { a: '1' } });
});

it('reads a key with a million blanks, on which a backtracking search would hang', () => {
  const key = `a${' \r'.repeat(500_000)}b`;
  expect(parseIni(`[s]\n${key} = 1`)['s']).toEqual({ [key]: '1' });
});

it.each(SERVICES)('reads the settings that it prints for %s', (service) => {
  const deployment = {
    api: ['https://a:1', 'https://b:1'],
    gateways: ['https://a:2'],
    account: 'g',
    user: 'u',
    bucket: 'i',
  };
  const settings = settingsOf(service, deployment);
  expect({ ...parseIni(formatSettings(settings)) }).toEqual(settings.sections);
});
