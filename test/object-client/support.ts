/** The real Swift handler behind a real HTTP server, a scratch folder, and `sync` between the two. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { onTestFinished } from 'vitest';
import { type Clock, silentLog } from '../../src/base/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import type { HttpRequest, HttpResponse } from '../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../src/gateway/object-http/server.ts';
import { BLOCK_BYTES } from '../../src/object-client/blocks.ts';
import type { SyncOptions } from '../../src/object-client/sync/run.ts';
import { sync } from '../../src/object-client/sync/sync.ts';
import { type RequestHeaders, send } from '../gateway/swift/client.ts';
import { Users } from '../gateway/swift/users.ts';
import { newWorld, type WorldParts } from '../gateway/swift/world.ts';

/** Shortens the pauses between retries. */
const hastyClock: Clock = {
  nowMs: () => systemClock.nowMs(),
  wallMs: () => systemClock.wallMs(),
  setTimer: (_, callback) => systemClock.setTimer(1, callback),
};

/** Stands between the server and the handler, to observe requests and to inject faults. */
type Interceptor = (request: HttpRequest, handle: () => Promise<HttpResponse>) => Promise<HttpResponse>;

/** The users are `demo:anna` and `other:bob`, who own their accounts, and the member `demo:carl`. */
export async function startGateway(parts: Partial<WorldParts> = {}) {
  let skippedMs = 0;
  const users = new Users({
    ...hastyClock,
    nowMs: () => systemClock.nowMs() + skippedMs,
    wallMs: () => systemClock.wallMs() + skippedMs,
  });
  users.set('other:bob', 'owner');
  users.set('demo:carl', 'member');
  const credentials = await users.add('demo:anna', 'owner');
  const { swift, objects: index } = newWorld(systemClock, { ...parts, authentication: users.authentication });
  const requests: string[] = [];
  let intercept: Interceptor = (_, handle) => handle();
  const handler = {
    classify: swift.classify.bind(swift),
    handle(request: HttpRequest) {
      requests.push(`${request.method} ${request.url}`);
      return intercept(request, () => swift.handle(request));
    },
  };
  const server = await startObjectServer({ host: '127.0.0.1', port: 0, tls: null, handler, log: silentLog });
  const root = mkdtempSync(join(tmpdir(), 'arch-sync-'));
  onTestFinished(async () => {
    await server.close();
    rmSync(root, { recursive: true });
  });
  const environmentOf = (user: string) => ({
    ST_AUTH: `http://127.0.0.1:${server.port}/auth/v1.0`,
    ST_USER: user,
    ST_KEY: 'key',
  });
  const sessionOf = (user = 'demo:anna') => ({
    environment: environmentOf(user),
    clock: hastyClock,
    signal: new AbortController().signal,
  });
  const warnings: string[] = [];
  const path = (name: string) => join(root, name);
  /** Sends a request as anna. `resource` follows her account. */
  const request = (method: string, resource: string, body?: string | Uint8Array, headers: RequestHeaders = {}) =>
    send(swift, { method, path: `demo/${resource}`, headers, ...(body !== undefined && { body }) }, credentials);
  return {
    index,
    users,
    swift,
    handler,
    requests,
    warnings,
    path,
    request,
    sessionOf,
    expireTokens() {
      skippedMs += 25 * 3_600_000;
    },
    intercept(interceptor: Interceptor = (_, handle) => handle()) {
      intercept = interceptor;
    },
    /** Local paths are relative to the scratch folder. */
    sync(from: string, to: string, { user, ...options }: Partial<SyncOptions> & { user?: string } = {}) {
      const [source, target] = [from, to].map((each) => (each.startsWith('object:') ? each : `${root}/${each}`));
      return sync(source!, target!, {
        ...sessionOf(user),
        deletes: false,
        isDryRun: false,
        verifies: false,
        confirmEmptying: async () => true,
        onProgress() {},
        onWarning: (message) => void warnings.push(message),
        ...options,
      });
    },
    /** A name that ends with a slash is a folder. */
    write(files: Readonly<Record<string, string | Uint8Array>>) {
      for (const [name, content] of Object.entries(files)) {
        mkdirSync(name.endsWith('/') ? path(name) : dirname(path(name)), { recursive: true });
        if (!name.endsWith('/')) writeFileSync(path(name), content);
      }
    },
    /** Returns a folder's content in the form that `write` takes. Only empty folders are named. */
    read(folder: string): Record<string, string> {
      const entries = readdirSync(path(folder), { recursive: true, withFileTypes: true }).flatMap((entry) => {
        const full = join(entry.parentPath, entry.name);
        const name = relative(path(folder), full);
        if (entry.isDirectory()) return readdirSync(full).length === 0 ? [[`${name}/`, '']] : [];
        return [[name, entry.isFile() ? readFileSync(full, 'utf8') : 'special']];
      });
      return Object.fromEntries(entries);
    },
    /** Stores objects in `demo/box`. */
    async store(objects: Readonly<Record<string, string | Uint8Array>>) {
      await request('PUT', 'box');
      for (const [name, content] of Object.entries(objects))
        await request('PUT', `box/${encodeURIComponent(name)}`, content);
    },
    async names(): Promise<string[]> {
      const rows: { name: string }[] = JSON.parse(String((await request('GET', 'box?format=json')).body));
      return rows.map(({ name }) => name);
    },
  };
}

/** Returns an image with one block for each text, and zeros after the text. The last block has only 100 bytes. */
export function image(...blocks: readonly string[]): Buffer {
  const content = Buffer.alloc((blocks.length - 1) * BLOCK_BYTES + 100);
  for (const [index, text] of blocks.entries()) content.write(text, index * BLOCK_BYTES);
  return content;
}
