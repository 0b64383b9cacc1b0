/** The client's part in keeping a member's plain name from meaning another tenant. */
import { expect, it, vi } from 'vitest';
import type { CredentialService } from '../../src/objects/index.ts';
import { cliInProcess } from '../gateway/cli/in-process.ts';
import { startGateway } from './support.ts';

const DOCS = 'object:/demo/box/docs';
const REFUSED = { status: 2, stderr: expect.stringContaining('write demo:carl for the member') };

/** Like version 0.7.0, the gateway accepts every name. */
async function start() {
  const service = { members: async () => [{ name: 'carl', keys: [] }], people: { checkGrantees: async () => null } };
  const gateway = await startGateway({ credentialService: service as unknown as CredentialService });
  await gateway.store({ 'docs/a': '1' });
  const share = (...args: string[]) => {
    for (const pair of Object.entries(gateway.sessionOf().environment)) vi.stubEnv(...pair);
    return cliInProcess(['share', ...args]);
  };
  return { ...gateway, share };
}

it('refuses the name if the gateway does not check it', async () => {
  const { share, intercept } = await start();
  intercept(async ({ url }, handle) => {
    const response = await handle();
    return url === '/info'
      ? { ...response, body: String(response.body).replace('checks_names', 'ignores_keys') }
      : response;
  });
  expect(await share(DOCS, '--read', 'Carl')).toMatchObject(REFUSED);
  expect(await share('group', 'crew', 'carl')).toMatchObject(REFUSED);
  expect((await share(DOCS, '--read', 'AUTH_carl,demo:carl')).status).toBe(0);
});

it('fails a revocation by that name, unless it has removed such an account', async () => {
  const { share } = await start();
  await share(DOCS, '--read', 'demo:carl,carl');
  await share('group', 'crew', 'demo:carl,carl');
  for (const args of [
    [DOCS, '--revoke', '--read', 'carl'],
    ['group', 'crew', 'carl', '--revoke'],
  ]) {
    expect((await share(...args)).status).toBe(0);
    expect(await share(...args)).toMatchObject(REFUSED);
  }
});
