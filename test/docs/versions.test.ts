import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { VERSION } from '../../src/daemon/version.ts';

it.each(['getting-started/installing.md', 'guides/upgrading.md'])('%s pins APT to this minor version', (page) => {
  const pins = readFileSync(`docs/${page}`, 'utf8').match(/(?<=Pin: version )\d+\.\d+/g);
  expect(pins).toEqual([VERSION.split('.', 2).join('.')]);
});
