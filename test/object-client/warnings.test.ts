/** The checks before and after a tenant's command. */
import { expect, it, vi } from 'vitest';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { cliInProcess } from '../gateway/cli/in-process.ts';
import { startGateway } from './support.ts';

async function start(user?: string) {
  const gateway = await startGateway();
  await gateway.store({ 'a/x': '1' });
  for (const pair of Object.entries(gateway.sessionOf(user).environment)) vi.stubEnv(...pair);
  const fail = (pattern: RegExp, status: number) =>
    gateway.intercept(async ({ url }, handle) => (pattern.test(url) ? text(status, 'Injected.') : handle()));
  return { ...gateway, fail, run: (line: string) => cliInProcess(line.split(' ')) };
}

it.each([
  ['objects trash object:/demo/box 30d', /box_segments/],
  ['objects restore object:/demo/box/a/x', /trash=$/],
  ['objects ls', /usage/],
])('`%s` warns of a failed check, but not of a denied one', async (line, pattern) => {
  for (const injected of [403, 500]) {
    const { fail, run, request } = await start();
    await request('POST', 'box/a/?update', '', { 'x-object-sharing': 'read=other' });
    fail(pattern, injected);
    const { status, stdout, stderr } = await run(line);
    expect([status, /Could not check .*Injected/.test(stdout + stderr)]).toEqual([0, injected === 500]);
  }
});

it("refuses a member's reset before it shows a key", async () => {
  const { status, stderr } = await (await start('demo:carl')).run('account reset --yes');
  expect([status, stderr]).toEqual([1, expect.stringContaining('not an account admin')]);
  expect(stderr).not.toContain('may already be');
});

it('sends a reset at the rate limit, and withdraws the key of a refused one', async () => {
  const { fail, run, requests } = await start('demo:carl');
  fail(/whoami/, 429);
  expect((await run('account reset --yes')).stderr).toContain('has changed no key');
  expect(requests.slice(2)).toEqual(['GET /v1/whoami', 'POST /v1/reset']);
});
