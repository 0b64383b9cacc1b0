/** The output and exit status of `objects check` and `objects repair`. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { NO_INDEX_REPORT } from '../../../../src/objects/index.ts';
import { serve } from '../../admin/serve.ts';
import { cli } from '../run.ts';

const DAMAGED = {
  ...NO_INDEX_REPORT,
  ok: false,
  problems: ['page 1/2 does not exist'],
  problemCount: 3,
  lost: [
    { kind: 'containers', from: null, to: null },
    { kind: 'objects', from: null, to: 'demo/box/b\u001b' },
  ],
  ownerOnly: ['demo/box'],
  ownerOnlyCount: 1,
};

let node: Awaited<ReturnType<typeof serve>>;
const run = (...args: string[]) => cli(['objects', ...args], { socket: node.socketPath });

beforeEach(async () => {
  node = await serve();
});
afterEach(() => node.stop());

it('exits with 0 for an intact index', async () => {
  for (const command of ['check', 'repair'])
    expect(await run(command)).toMatchObject({ status: 0, stdout: expect.stringContaining('is intact') });
});

it('exits with 1 on damage, and prints the lost ranges', async () => {
  vi.spyOn(node.admin, 'checkObjects').mockResolvedValue(DAMAGED);
  const { status, stdout } = await run('check');
  expect(status).toBe(1);
  expect(stdout).toContain('page 1/2 does not exist\n  and 2 more');
  expect(stdout).toMatch(/containers +\(first\) +\(end\)\nobjects +\(first\) +demo\/box\/b\\u\{1b\}\n/);
  expect(stdout).toContain('would become owner-only:\n  demo/box');
  expect(await run('check', '--json')).toMatchObject({ status: 1, json: DAMAGED });
});

it('accepts a loss only with the flag', async () => {
  vi.spyOn(node.admin, 'repairObjects').mockImplementation(async ({ body }) => ({
    ...DAMAGED,
    repaired: body.acceptLoss,
  }));
  expect(await run('repair')).toMatchObject({ status: 1, stdout: expect.stringContaining('Nothing was changed') });
  expect(await run('repair', '--i-accept-loss')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('are now owner-only'),
  });
});
