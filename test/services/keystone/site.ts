/** Gateways of one cluster, and a stand-in for Keystone. `e2e/openstack/keystone.long.test.ts` has the real one. */
import { vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { Swift } from '../../../src/gateway/swift/swift.ts';
import { Authentication } from '../../../src/objects/index.ts';
import { Enrollment } from '../../../src/services/accounts/enrollment.ts';
import type { KeystoneSettings } from '../../../src/services/keystone/settings.ts';
import { KeystoneTokens } from '../../../src/services/keystone/tokens.ts';
import type { Transport } from '../../../src/sockets/transport.ts';
import { PROJECT, tokenDocument } from '../../support/keystone-token.ts';
import { newAccountCluster } from '../accounts/account-cluster.ts';

export const SETTINGS: KeystoneSettings = {
  url: 'http://127.0.0.1:1/v3',
  caFile: null,
  adminRoles: ['member'],
  readerRoles: ['reader'],
  quotaBytes: 100,
  quotaObjects: 50,
};
export const HOME = `/v1/AUTH_${PROJECT}`;

export const fernetToken = (serial: number): string => `gAAAAAB${String(serial).padStart(176, 'x')}`;

export async function setUp() {
  const cluster = await newAccountCluster();
  const { clock } = cluster;
  const documents = new Map<string, object>();
  let serial = 0;
  const respond = async (token: string) =>
    documents.has(token)
      ? Response.json(documents.get(token))
      : Response.json({ error: { code: 401, message: `Not authorized: ${token}` } }, { status: 401 });
  const keystone = vi.fn(respond);
  const transport: Transport =
    () =>
    (_url, { headers, signal }) =>
      new Promise((resolve, reject) => {
        signal?.addEventListener('abort', () => reject(signal.reason));
        keystone(headers['x-subject-token'] ?? '').then(resolve, reject);
      });
  const log = { ...silentLog, warn: vi.fn(), info: vi.fn() };
  const { users } = cluster.authentication;
  const nodes = Array.from({ length: 5 }, () => {
    const enrollment = new Enrollment(cluster.access, cluster.files);
    const findUser = enrollment.findUser.bind(enrollment);
    const tokens = new KeystoneTokens({ settings: SETTINGS, env: {}, transport, users, findUser, clock, log });
    const core = { ...cluster.core, authentication: new Authentication(users, clock, tokens) };
    return { tokens, core, swift: new Swift(core, 'test') };
  });

  function issue(changes: object = {}): string {
    const token = fernetToken(++serial);
    documents.set(token, tokenDocument(clock.wallMs(), changes));
    return token;
  }

  async function send(token: string | null, line: string, { headers = {}, body = '', node = 0 }: Extras = {}) {
    const [method = '', url = ''] = line.split(' ');
    const own =
      typeof body === 'string' ? { 'content-length': String(body.length) } : { 'transfer-encoding': 'chunked' };
    const response = await nodes[node]!.swift.handle({
      method,
      url,
      origin: 'http://gateway.test',
      headers: { ...own, ...headers, ...(token !== null && { 'x-auth-token': token }) },
      body: typeof body === 'string' ? ReadableStream.from(body === '' ? [] : [Buffer.from(body)]) : body,
    });
    let text = typeof response.body === 'string' ? response.body : '';
    if (typeof response.body === 'object') for await (const chunk of response.body) text += Buffer.from(chunk);
    return { ...response, text };
  }

  const statusOf = async (token: string | null, line = `HEAD ${HOME}`, extras?: Extras) =>
    (await send(token, line, extras)).status;
  const revoke = (token: string) => documents.delete(token);
  return { ...cluster, nodes, keystone, respond, log, issue, revoke, send, statusOf };
}

interface Extras {
  readonly headers?: Record<string, string>;
  readonly body?: string | AsyncIterable<Uint8Array>;
  readonly node?: number;
}
