import { writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { requestInvitation, serveAdmission } from '../../../src/integrations/kubernetes/admission.ts';
import { createCertificate } from '../../sockets/certificate.ts';
import { ACCOUNT, FakeKubernetes } from './fake-api.ts';

async function start() {
  const fake = await FakeKubernetes.start();
  fake.addNode('voter', '127.0.0.1');
  fake.addNode('worker', '127.0.0.2');
  const invitations: unknown[] = [];
  const api = async (_operation: string, input: unknown) => ({ token: `invitation ${invitations.push(input)}` });
  const server = await serveAdmission({
    address: '127.0.0.1',
    port: 0,
    directory: join(fake.directory, 'controller'),
    account: ACCOUNT,
    kubernetes: fake.api,
    api: api as never,
    log: silentLog,
  });
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const request = (directory: string, address = '127.0.0.2') =>
    requestInvitation({ voter: 'voter', port, address, directory, kubernetes: fake.api });
  return { fake, request, invitations };
}

it("gives a node's pod an invitation that expires soon", async () => {
  const { fake, request, invitations } = await start();
  expect(await request(fake.mountToken('worker'))).toBe('invitation 1');
  expect(invitations).toEqual([{ body: { expiresMs: 60_000 } }]);
});

it.each([
  ['is not valid: expired', { authenticated: false, error: 'expired' }],
  ['lacks the audience', { audiences: ['https://kubernetes.default.svc'] }],
  ['lacks the audience', { audiences: undefined }],
  ['is that of', { user: { username: 'system:serviceaccount:other:archipelago-node' } }],
  ['is that of', { user: { username: 'system:serviceaccount:storage:default' } }],
  ['is not bound to a Node', { user: { username: `system:serviceaccount:${ACCOUNT}` } }],
])('refuses a token that %s', async (reason, review) => {
  const { fake, request, invitations } = await start();
  const message = expect.stringContaining(reason);
  await expect(request(fake.mountToken('worker', review))).rejects.toMatchObject({ code: 'forbidden', message });
  expect(invitations).toEqual([]);
});

it('refuses the token of another host, of a deleted Node and of its namesake', async () => {
  const { fake, request, invitations } = await start();
  const token = fake.mountToken('worker');
  await expect(request(token, '127.0.0.3')).rejects.toThrow('was sent from 127.0.0.3');
  fake.nodes.delete('worker');
  await expect(request(token)).rejects.toMatchObject({ code: 'not-found' });
  fake.addNode('worker', '127.0.0.2');
  await expect(request(token)).rejects.toThrow('was issued for a deleted Node worker');
  expect(invitations).toEqual([]);
});

it('sends its token to no server with another certificate', async () => {
  const { fake, request } = await start();
  const directory = fake.mountToken('worker');
  writeFileSync(join(directory, 'ca.crt'), createCertificate(['archipelago-admission']).cert);
  await expect(request(directory)).rejects.toThrow(/the controller at 127.0.0.1 failed: .*certificate/);
});
