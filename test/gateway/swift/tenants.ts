/**
 * Two accounts with the same layout, for tests of authorization. Every stored value is recognizable, so a test can see
 * what a response discloses.
 *
 *     box       objects `report` and `listed-name`; the ACL under test in `demo`, none in `other`
 *     empty     no objects; the same ACL as `box`
 *     private   objects `report` and `listed-name`; no ACL
 *     open      objects `report` and `listed-name`; every client may read, every user may write
 *     snapshots one snapshot, named `ACCOUNT-disk`
 */

import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { openMemoryStore } from '../../../src/blocker/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { SnapshotObjects, type SnapshotObjectsOptions } from '../../../src/services/disk-objects/snapshot-objects.ts';
import { SnapshotsInMemory } from '../../objects/kept-snapshots.ts';
import { type Request, type RequestHeaders, type Response, send } from './client.ts';
import { Users } from './users.ts';
import { newWorld, type World } from './world.ts';

const ACCOUNTS = ['demo', 'other'];
export const SNAPSHOT_CONTENT = '\0'.repeat(512);
export const contentOf = (container: string) => `content of ${container}`;
/** The temporary URL key of `ACCOUNT` or `ACCOUNT/CONTAINER`. */
export const keyOf = (path: string, slot: 1 | 2 = 1) => `secret key ${slot} of ${path}`;

export interface Acl {
  readonly read?: string;
  readonly write?: string;
}

export interface Outcome extends Response {
  /** Whether the object index or the block store changed. */
  readonly hasChanged: boolean;
}

export interface Tenants {
  readonly clock: ManualClock;
  readonly users: Users;
  /** Sends a request to the initial state: the effect of the previous attempt is discarded. */
  attempt(request: Request, credentials?: RequestHeaders): Promise<Outcome>;
  /** Sends a request as an operator, to the state that the last attempt left. */
  asOperator(request: Request): Promise<Response>;
  /** The space that blocks take in the store. */
  usedBytes(): Promise<number>;
}

export async function newTenants(acl: Acl = {}): Promise<Tenants> {
  const clock = new ManualClock();
  clock.advance(Date.UTC(2026, 0, 1));
  const users = new Users(clock);
  // An account without users serves only operators.
  for (const account of ACCOUNTS) users.set(`${account}:founder`, 'owner');
  const [blockStore, snapshots] = [openMemoryStore(), new SnapshotsInMemory()];
  const reader = new SnapshotObjects({ blockStore, pageCache: new PageCache(), call: registryWith(snapshots) });
  const parts = { authentication: users.authentication, reader, blockStore, snapshots: snapshots.of(1) };
  let world = newWorld(clock, parts);
  // A new token each time, since a test may advance the clock beyond the life of a token.
  const asOperator = async (request: Request) => send(world.swift, request, await users.add('ops:setup', 'operator'));
  const operator = await users.add('ops:setup', 'operator');
  for (const request of ACCOUNTS.flatMap((account) => setupOf(account, account === 'demo' ? acl : {}))) {
    const { status } = await send(world.swift, request, operator);
    if (status >= 300) throw new Error(`${request.method} ${request.path} failed with ${status}`);
  }
  const initial = world.table.entries;
  const usedBytes = async () => (await blockStore.status()).usedBytes;
  const stateOf = async ({ table }: World) => [table.entries, await usedBytes(), snapshots.present.size];
  async function attempt(request: Request, credentials?: RequestHeaders): Promise<Outcome> {
    if (world.table.entries !== initial) world = newWorld(clock, { ...parts, table: new SortedTable(initial) });
    const before = await stateOf(world);
    const response = await send(world.swift, request, credentials);
    return { ...response, hasChanged: (await stateOf(world)).some((value, place) => value !== before[place]) };
  }
  return { clock, users, attempt, asOperator, usedBytes };
}

function setupOf(account: string, acl: Acl): Request[] {
  const metadata = (level: string, path: string) => ({
    [`x-${level}-meta-note`]: 'private note',
    [`x-${level}-meta-temp-url-key`]: keyOf(path),
    [`x-${level}-meta-temp-url-key-2`]: keyOf(path, 2),
  });
  const acls: Record<string, Acl> = {
    box: acl,
    empty: acl,
    private: {},
    open: { read: '.r:*,.rlistings', write: '*:*' },
  };
  const requests: Request[] = [{ method: 'POST', path: account, headers: metadata('account', account) }];
  for (const [container, { read = '', write = '' }] of Object.entries(acls)) {
    const path = `${account}/${container}`;
    requests.push({
      method: 'PUT',
      path,
      headers: { ...metadata('container', path), 'x-container-read': read, 'x-container-write': write },
    });
    for (const name of container === 'empty' ? [] : ['report', 'listed-name']) {
      const headers = { 'x-object-meta-note': 'private note', 'x-object-meta-public-title': 'public title' };
      requests.push({ method: 'PUT', path: `${path}/${name}`, headers, body: contentOf(path) });
    }
  }
  return requests;
}

/**
 * Stands in for the control process, which returns the snapshots of one account, or with null those of all accounts.
 */
function registryWith(snapshots: SnapshotsInMemory): SnapshotObjectsOptions['call'] {
  const rows = ACCOUNTS.map((account) => {
    const snapshot = snapshots.present.get(snapshots.add(SNAPSHOT_CONTENT.length));
    return { ...snapshot, account, name: `${account}-disk`, createdAt: '2026-01-01T00:00:00Z' };
  });
  const ask = async (method: string, { account, name }: { account: string | null; name?: string }) => {
    const visible = rows.filter((row) => account === null || row.account === account);
    if (method === 'snapshotTotals') {
      const bytes = visible.length * SNAPSHOT_CONTENT.length;
      return { objects: visible.length, bytes, modifiedAtMs: Date.parse(rows[0]!.createdAt) };
    }
    return method === 'snapshots' ? visible : (visible.find((row) => row.name === name) ?? null);
  };
  return ask as unknown as SnapshotObjectsOptions['call'];
}

const DISCLOSURES = {
  acl: /x-container-(read|write)/,
  content: /content of|\0/,
  counts: /-object-count|-bytes-used/,
  etag: /"etag"/,
  keys: /secret key/,
  metadata: /private note/,
  names: /listed-name|^private$|^\w+-disk$|"name":"private"|<name>private</m,
};

export type Disclosure = keyof typeof DISCLOSURES;

/** The kinds of stored data that appear in the headers or the body, in alphabetical order. */
function disclosuresOf({ headers, body }: Response): Disclosure[] {
  const text = `${JSON.stringify(headers)}\n${body}`;
  return (Object.keys(DISCLOSURES) as Disclosure[]).filter((kind) => DISCLOSURES[kind].test(text));
}

/** The status, side effects and disclosures in one line. For a correct denial the line is the status alone. */
export function summaryOf(outcome: Outcome): string {
  const isDenial = outcome.status === 401 || outcome.status === 403;
  const flags = [
    ...(outcome.hasChanged ? ['changes state'] : []),
    ...(isDenial && outcome.wasBodyRead ? ['reads the body'] : []),
  ];
  return [outcome.status, ...flags, ...disclosuresOf(outcome)].join(', ');
}
