/** The Swift handler over an index and a store in memory. Each input gets its own copy of the index. */
import assert from 'node:assert/strict';
import { validateHeaderValue } from 'node:http';
import { ArchipelagoError, type Generation } from '../../../src/base/index.ts';
import { openMemoryStore } from '../../../src/blocker/index.ts';
import { eitherProtocol, type ProtocolHandler } from '../../../src/gateway/object-http/exchange.ts';
import { Swift } from '../../../src/gateway/swift/swift.ts';
import { TicketDownloads } from '../../../src/gateway/swift/tickets/downloads.ts';
import { PageCache, type TableEntry } from '../../../src/mapper/index.ts';
import * as objects from '../../../src/objects/index.ts';
import { SortedTable } from '../../fixtures/sorted-table.ts';
import { ManualClock } from '../../sim/manual-clock.ts';

export const ORIGIN = 'http://127.0.0.1:1';
export const NOW_MS = Date.UTC(2026, 0, 31);
export const SECRET = 'ab'.repeat(32);

export function stoppedClock(): ManualClock {
  const clock = new ManualClock();
  clock.advance(NOW_MS);
  return clock;
}

const user = {
  ...{ account: 'acme', name: 'u', keyHash: objects.hashGeneratedKey('key'), changedAtMs: 0 },
  role: 'owner',
  sso: { id: 'link', issuer: ORIGIN, subject: 'person', displayName: null, linkedAtMs: 0 },
} as const;

export const authentication = new objects.Authentication(
  {
    user: async (account, name) => (account === 'acme' && name === 'u' ? { user, tokenSecret: SECRET } : null),
    hasUsers: async () => true,
    tokenSecret: async () => SECRET,
  },
  stoppedClock(),
);
const { token } = (await authentication.authenticate('acme', 'u', 'key')) as objects.IssuedToken;

/** Stands in for the registry, which validates names, and relies on the gateway for the other fields. */
const credentialService = {
  async change({ change }: objects.CredentialCall) {
    if (change.kind !== 'createKey') return {};
    const { isReadOnly, bucket, lifetimeMs } = change;
    assert(typeof isReadOnly === 'boolean' && (bucket === null || bucket.isWellFormed()));
    assert(lifetimeMs === null || (lifetimeMs > 0 && new Date(NOW_MS + lifetimeMs).toJSON() !== null));
    return {};
  },
  reset: async ({ key }: objects.KeyReset) => ({ keyHash: objects.hashGeneratedKey(key ?? '') }),
  people: {
    labels: async () => ({}),
    findAddress: async () => ({}),
    checkGrantees: async () => null,
    hiddenShares: async () => [],
  },
} as unknown as objects.CredentialService;

export function openGateway(entries: readonly TableEntry[] = []) {
  const [table, clock] = [new SortedTable(entries), stoppedClock()];
  const rules = { epoch: 1, isOpen: () => true, snapshots: {} as never };
  const index = new objects.ObjectService({ table, clock, ...rules });
  // The copied entries have lower generations.
  let generation = entries.length * 1000;
  const data = new objects.ObjectData({
    ...{ blockStore: openMemoryStore(), index, clock, uploadBytes: 64 << 20, pageCache: new PageCache() },
    names: { take: async () => ++generation as Generation, release: () => undefined },
  });
  const virtual = { has: () => false, containers: async () => [] } as unknown as objects.VirtualContainers;
  const core = { credentialService, authentication, index, data, virtual, clock };
  return { table, handler: eitherProtocol(new TicketDownloads(core), new Swift(core, '0')) };
}

export type Call = readonly [method: string, url: string, headers?: Record<string, string>, body?: string];

/** Throws a coded error for a refusal. A server error, or a header that Node would not send, is a failure. */
export async function send(handler: Pick<ProtocolHandler, 'handle'>, [method, url, given, text = '']: Call) {
  const content = Buffer.from(text);
  const { status, headers, body, error } = await handler.handle({
    ...{ method, url, origin: ORIGIN, body: ReadableStream.from([content]) },
    headers: { 'x-auth-token': token, 'content-length': String(content.length), ...given },
  });
  if (status >= 500 && status !== 501) throw new Error(`${method} ${url} gets ${status}`, { cause: error });
  for (const [name, value] of Object.entries(headers)) validateHeaderValue(name, String(value));
  let received = typeof body === 'string' ? body : '';
  if (typeof body === 'object') for await (const chunk of body) received += Buffer.from(chunk).toString();
  if (status >= 400) throw new ArchipelagoError('invalid-argument', `${status} ${received.trim().replaceAll('"', '')}`);
  return { headers, body: received };
}
