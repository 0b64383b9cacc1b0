/** The texts of the volume forms and snippets, compared with the CLI's parser and a real shell. */

import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseSize } from '../../../src/api/text/quantities.ts';
import { exactSize } from '../../../src/gateway/web/format.ts';
import { labelChanges, labelLines, parseLabels, shellWord } from '../../../src/gateway/web/texts.ts';

test('a size in a form is exact, so that submitting it unchanged resizes nothing', () => {
  const sizes = [512, 1024, 1536, 10 * 2 ** 30, 10 * 2 ** 30 + 512, 2 ** 52];
  expect(sizes.map(exactSize)).toEqual(['512', '1K', '1536', '10G', '10737418752', '4P']);
  expect(exactSize(0)).toBe('0');
  expect(sizes.map((size) => parseSize(exactSize(size)))).toEqual(sizes);
});

test('editing labels changes only the edited ones', () => {
  const before = { a: ' x=y- ', constructor: '007', empty: '', separator: 'a\u2028b' };
  const text = labelLines(before).join('\n');
  expect(labelChanges(before, text)).toEqual({});
  expect(labelChanges(before, `${text.replace('constructor=007', '')}\r\n toString =1\n`)).toEqual({
    constructor: null,
    toString: '1',
  });
  expect(parseLabels('a-\nb=c-')).toEqual({ a: null, b: 'c-' });
  for (const line of ['a', '=a', '-', '=a-']) expect(() => parseLabels(line)).toThrow('KEY=VALUE');
});

test('spaces around a label are dropped, and those of an existing one are quoted', () => {
  expect(parseLabels('tier = gold \nvm=a b\u00a0\nsaid="x"')).toEqual({ tier: 'gold', vm: 'a b', said: '"x"' });
  const before = { tier: 'gold ', odd: '" "' };
  expect(labelLines(before)).toEqual(['tier="gold "', 'odd=" "']);
  expect(labelChanges(before, 'tier=gold \nodd=" "')).toEqual({ tier: 'gold' });
});

test('a shell reads a quoted name as that one word', () => {
  const name = fc.string({ unit: fc.constantFrom(...`a-=~#*?!$\`"'\\ ;&|<>(){}[]😀`), minLength: 1, maxLength: 5 });
  const names = fc.sample(name, { seed: 1, numRuns: 500 });
  const printed = execFileSync('sh', ['-c', `printf '%s\\n' ${names.map(shellWord).join(' ')}`], { encoding: 'utf8' });
  expect(printed.split('\n').slice(0, -1)).toEqual(names);
});
