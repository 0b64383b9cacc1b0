/** An admin port beyond loopback that has neither TLS nor `http.insecure`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Role } from '../../../src/api/roles.ts';
import { FEATURES, silentLog as log } from '../../../src/base/index.ts';
import { systemClock as clock } from '../../../src/daemon/clock.ts';
import { isUnprotectedPort } from '../../../src/daemon/http-access.ts';
import { AuditLog } from '../../../src/gateway/admin/audit-log.ts';
import { generateToken } from '../../../src/gateway/admin/token-format.ts';
import { adminGate } from '../../../src/services/tokens/gate.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { RegistryHarness } from '../../registry/harness.ts';
import { ask, serve } from './serve.ts';

const LEVEL = FEATURES.clearTextReaders;

/** The node is one level short, and applies `committedLevel` at its next read barrier. */
async function startNode(isUnprotected: boolean, committedLevel: number) {
  const harness = new RegistryHarness();
  harness.do({ type: 'raiseLevel', level: LEVEL - 1 });
  const tokenFile = join(temporaryDirectory(), 'token');
  writeFileSync(tokenFile, 'of-the-file');
  const raft = {
    status: () => ({ leader: 'n1', voters: ['n1'] }),
    unappliedCommands: () => [],
    readBarrier: async () => void harness.do({ type: 'raiseLevel', level: committedLevel }),
  };
  const shared = { node: 'n1', registry: harness.registry, clock, log };
  const links = { isConnected: () => true };
  const gate = adminGate({ ...shared, tokenFile, isUnprotected, raft, links, audit: new AuditLog(shared) });
  const served = await serve({ tcp: { host: '127.0.0.1', port: 0 }, gate });
  onTestFinished(served.stop);
  const createToken = (role: Role) => {
    const { token, ...ids } = generateToken();
    harness.do({ type: 'createToken', token: { ...ids, name: role, role, createdAtMs: 0, expiresAtMs: null } });
    return token;
  };
  const send = (token: string, method: string, path: string, body?: object) =>
    ask(served.server.url!, method, path, body, { authorization: `Bearer ${token}` });
  return { ...served, createToken, send };
}

it.each([
  ['10.0.0.1', null, false, true],
  ['0.0.0.0', null, false, true],
  ['::', null, false, true],
  ['node.example.org', null, false, true],
  ['10.0.0.1', null, true, false],
  ['10.0.0.1', { certFile: 'cert', keyFile: 'key' }, false, false],
  ['127.0.0.1', null, false, false],
  ['::1', null, false, false],
])('%s with the TLS files %j and insecure=%s is unprotected: %s', (host, tls, insecure, expected) => {
  expect(isUnprotectedPort({ listen: { host, port: 7003, tls }, insecure })).toBe(expected);
});

it('serves only readers, even if the node has not applied the new level yet', async () => {
  const { createToken, send, socketPath } = await startNode(true, LEVEL);
  for (const token of ['of-the-file', createToken('admin'), createToken('operator')]) {
    for (const { status, text } of [
      await send(token, 'POST', '/v1/volumes', { name: 'disk', size: 512 }),
      await send(token, 'GET', '/metrics'),
      await send(token, 'POST', '/v1/sessions'),
    ])
      expect([status, text]).toEqual([403, expect.stringMatching(/serves only readers.*http\.insecure/)]);
  }
  expect(await send(createToken('reader'), 'GET', '/metrics')).toMatchObject({ status: 200 });
  expect(await send('', 'GET', '/readyz')).toMatchObject({ status: 200 });
  expect(await ask(socketPath, 'POST', '/v1/volumes', { name: 'disk', size: 512 })).toMatchObject({ status: 201 });
});

it.each([
  ['at the previous level', true, LEVEL - 1],
  ['on any other port', false, LEVEL],
])('all roles are served %s', async (_, isUnprotected, level) => {
  const { createToken, send } = await startNode(isUnprotected, level);
  for (const [name, token] of Object.entries({ a: 'of-the-file', b: createToken('operator') }))
    expect(await send(token, 'POST', '/v1/volumes', { name, size: 512 })).toMatchObject({ status: 201 });
});
