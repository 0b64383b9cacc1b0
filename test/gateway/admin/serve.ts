/** Starts the real server over in-memory handlers, in a temporary directory, and sends raw HTTP requests to it. */

import { mkdtemp, rm } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Role } from '../../../src/api/roles.ts';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { AuditLog } from '../../../src/gateway/admin/audit-log.ts';
import { Authenticator } from '../../../src/gateway/admin/authenticator.ts';
import { JobTable } from '../../../src/gateway/admin/job-table.ts';
import { type HttpServer, type HttpServerOptions, startHttpServer } from '../../../src/gateway/admin/server.ts';
import { generateToken } from '../../../src/gateway/admin/token-format.ts';
import type { Token } from '../../../src/registry/index.ts';
import type { TcpListen } from '../../../src/sockets/listeners.ts';
import { type MemoryAdmin, memoryAdmin } from './memory-admin.ts';

export const listAccounts = () => ['demo', 'media'];

export interface Served {
  admin: MemoryAdmin;
  directory: string;
  socketPath: string;
  server: HttpServer;
  ready: boolean;
  audit: AuditLog;
  /** Returns the secret of a new token. */
  createToken(name: string, role: Role, expiresAtMs?: number | null): Promise<string>;
  removeToken(name: string): Promise<void>;
  stop(): Promise<void>;
}

interface ServeOptions extends Partial<Omit<HttpServerOptions, 'tcp'>> {
  /** `token` is the content of the token file. */
  tcp?: (TcpListen & { token?: string | (() => string) }) | null;
}

export async function serve(options: ServeOptions = {}): Promise<Served> {
  const directory = await mkdtemp(join(tmpdir(), 'arch-http-'));
  const socketPath = options.socketPath ?? join(directory, 'admin.sock');
  const admin = memoryAdmin();
  const { token = '' } = options.tcp ?? {};
  const tokens = new Map<string, Token>();
  const log = options.log ?? silentLog;
  const audit = new AuditLog({ node: 'n1', clock: systemClock, log });
  const authenticator = new Authenticator(
    typeof token === 'string' ? () => token : token,
    { find: (tokenId) => tokens.get(tokenId) ?? null, catchUp: async () => true, mayHaveQuorum: () => true },
    systemClock,
  );
  const served: Omit<Served, 'server'> = {
    admin,
    directory,
    socketPath,
    ready: true,
    audit,
    async createToken(name, role, expiresAtMs = null) {
      const { token, ...ids } = generateToken();
      tokens.set(ids.tokenId, { ...ids, name, role, createdAtMs: 0, expiresAtMs });
      return token;
    },
    async removeToken(name) {
      for (const [tokenId, token] of tokens) if (token.name === name) tokens.delete(tokenId);
    },
    async stop() {
      await server.close();
      await rm(directory, { recursive: true });
    },
  };
  const server = await startHttpServer({
    handlers: admin.handlers,
    jobs: new JobTable({ node: 'n1', runId: '00000000', clock: systemClock, log: silentLog }),
    socketPath,
    access: { group: null, mode: 0o660 },
    tcp: null,
    gate: {
      authenticator,
      audit,
      listAccounts,
      nameOf: (reference) => reference,
      servesOnlyReaders: async () => false,
    },
    metrics: { contentType: 'text/plain; version=0.0.4', metrics: async () => 'archipelago_up 1\n' },
    isReady: () => served.ready,
    clock: systemClock,
    log: silentLog,
    version: '1.2.3',
    ...options,
  });
  return Object.assign(served, { server });
}

export interface Answer {
  status: number;
  headers: Record<string, string | string[] | undefined>;
  text: string;
  // biome-ignore lint/suspicious/noExplicitAny: each test knows the form that it asked for.
  json: any;
}

/** Sends `body` unchanged if it is a string, and as JSON otherwise. */
export function ask(
  where: string,
  method: string,
  path: string,
  body?: unknown,
  headers: Record<string, string> = {},
): Promise<Answer> {
  const text = body === undefined || typeof body === 'string' ? body : JSON.stringify(body);
  const type: Record<string, string> =
    body === undefined || typeof body === 'string' ? {} : { 'content-type': 'application/json' };
  const target = where.startsWith('http')
    ? { host: new URL(where).hostname, port: new URL(where).port }
    : { socketPath: where };
  return new Promise((resolve, reject) => {
    const sent = request({ ...target, method, path, headers: { ...type, ...headers }, agent: false }, (response) => {
      let received = '';
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        received += chunk;
      });
      response.once('error', reject);
      response.once('end', () => {
        const isJson = method !== 'HEAD' && response.headers['content-type']?.includes('json') === true;
        resolve({
          status: response.statusCode!,
          headers: response.headers,
          text: received,
          json: isJson ? JSON.parse(received) : undefined,
        });
      });
    });
    sent.once('error', reject);
    sent.end(text);
  });
}
