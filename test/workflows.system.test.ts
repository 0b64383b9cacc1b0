import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { requireTools } from './support/tools.ts';
import { ROOT } from './tiers.ts';

requireTools(['actionlint'])('the hosted workflows', () => {
  it('pass actionlint', () => {
    const { status, stdout, stderr } = spawnSync('actionlint', ['-no-color'], { cwd: ROOT, encoding: 'utf8' });
    expect({ status, output: stdout + stderr }).toEqual({ status: 0, output: '' });
  });
});
