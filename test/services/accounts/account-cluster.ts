/**
 * The admin handlers and the object gateway of one node, in this process: the real registry, object service and image
 * unpacking over an in-memory store.
 */

import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { Input } from '../../../src/api/handlers.ts';
import { ArchipelagoError, type Epoch, type Generation, type VolumeId } from '../../../src/base/index.ts';
import { openMemoryStore } from '../../../src/blocker/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { Authentication } from '../../../src/objects/auth/authentication.ts';
import { accountUsage } from '../../../src/objects/index/account-usage.ts';
import { DiskMaps } from '../../../src/objects/index/disk-maps.ts';
import { keptSnapshots } from '../../../src/objects/index/kept-snapshots.ts';
import { type Cleanup, NameCleanup } from '../../../src/objects/index/name-cleanup.ts';
import { PieceMaps } from '../../../src/objects/index/piece-maps.ts';
import { backupCalls } from '../../../src/objects/index/restore/backup-calls.ts';
import { findDisk, storeDisk } from '../../../src/objects/index/stored-disks.ts';
import type { IndexCaller } from '../../../src/objects/index.ts';
import { decodeCommand } from '../../../src/registry/codec.ts';
import { type Command, LATEST_LEVEL, propose, Registry } from '../../../src/registry/index.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { TenantCredentials } from '../../../src/services/accounts/credentials.ts';
import { isSnapshotOf, snapshotPage, snapshotTotals } from '../../../src/services/accounts/snapshots.ts';
import { DiskLayouts } from '../../../src/services/disk-objects/disk-layouts.ts';
import { SnapshotObjects } from '../../../src/services/disk-objects/snapshot-objects.ts';
import { UserChangeLog } from '../../../src/services/object-gateway/user-changes.ts';
import { findAbsent, hasActiveUsers, lookUpUser } from '../../../src/services/object-gateway/user-lookups.ts';
import { type Request, type RequestHeaders, send } from '../../gateway/swift/client.ts';
import { newWorld } from '../../gateway/swift/world.ts';
import { Interceptor, settle, TestClock } from '../../objects/support.ts';

const CREATED_AT = '2026-01-31T00:00:00.000Z';

export type AccountCluster = Awaited<ReturnType<typeof newAccountCluster>>;

async function newRegistry(level: number, calls: Interceptor) {
  const registry = new Registry();
  let index = 0;
  const raft = {
    propose: (command: Uint8Array) =>
      calls.run(decodeCommand(command).type, () => registry.apply(command, ++index, 1).result),
    readBarrier: async () => undefined,
  };
  const apply = <Type extends Command['type']>(command: Extract<Command, { type: Type }>) =>
    propose<Type>(raft, command);
  const addresses = { peerId: 'peer', controlAddresses: [], dataAddresses: [] };
  const { livenessEpoch } = await apply<'startNode'>({
    type: 'startNode',
    name: 'n1',
    ...addresses,
    version: versionOf(level),
  });
  for (let next = 2; next <= level; next++) await apply({ type: 'raiseLevel', level: next });
  const own = async (id: Parameters<Registry['byId']>[0]) => {
    const { record } = await apply<'acquire'>({
      type: 'acquire',
      id,
      node: 'n1',
      livenessEpoch,
      epoch: registry.byId(id)!.epoch,
    });
    return { id, epoch: record.epoch };
  };
  const table = await own((await apply<'createTable'>({ type: 'createTable', createdAt: CREATED_AT })).id);
  const openGeneration = async () =>
    (await apply<'openUploads'>({ type: 'openUploads', ...table, count: 1 }))[0] as Generation;
  /** Takes the first snapshot of a volume. */
  async function snapshot(volume: string, name: string): Promise<void> {
    const owned = await own(registry.byName(volume)!.id);
    const generation = await apply<'reserveGeneration'>({ type: 'reserveGeneration', ...owned });
    await apply({ type: 'snapshot', ...owned, generation, name, root: null, createdAt: CREATED_AT });
  }
  return { registry, raft, openGeneration, snapshot, keeper: { apply, table } };
}

/** Stands in for the control process. */
function snapshotParts(registry: Registry) {
  const blockStore = openMemoryStore();
  const call = async (method: string, { account, after, name }: Record<'account' | 'after' | 'name', string>) => {
    if (method === 'snapshots') return snapshotPage(registry, account, after);
    if (method === 'snapshotTotals') return snapshotTotals(registry, account);
    const record = registry.byName(name);
    return record !== null && isSnapshotOf(record, account) ? record : null;
  };
  return { blockStore, reader: new SnapshotObjects({ blockStore, pageCache: new PageCache(), call: call as never }) };
}

/** With `servesSnapshots`, the bucket `snapshots` shows the registry's snapshots instead of a fixed one. */
export async function newAccountCluster(
  level: number = LATEST_LEVEL,
  { servesSnapshots = false, addressIssuer = null as string | null } = {},
) {
  const clock = new TestClock();
  /** Registry commands by type, and requests to the object index by name. */
  const calls = new Interceptor();
  const { registry, raft, openGeneration, snapshot, keeper } = await newRegistry(level, calls);
  const changes = new UserChangeLog(registry);
  const authentication = new Authentication(
    {
      user: (account, name) => calls.run('user', () => lookUpUser(registry, account, name)),
      hasUsers: async (...query) => hasActiveUsers(registry, ...query),
      findAbsent: async (names) => findAbsent(registry, names),
      changesSince: (revision) => calls.run('userChanges', () => changes.since(revision)),
      tokenSecret: async () => registry.tokenSecret,
    },
    clock,
  );
  const names = { take: openGeneration, release: () => undefined };
  const { swift, objects, table, blockStore, core } = newWorld(clock, {
    ...(servesSnapshots && {
      ...snapshotParts(registry),
      snapshots: keptSnapshots({ propose: keeper.apply } as never, clock, keeper.table),
    }),
    authentication,
    names,
    credentialService: {
      change: (call) => credentials.change(call),
      reset: (reset) => credentials.reset(reset),
      signOut: (call) => credentials.signOut(call),
      findLinkedUser: (query) => credentials.findLinkedUser(query),
      members: (account) => credentials.members(account),
      get people() {
        return credentials.people;
      },
    },
  });
  const pages = (await blockStore.takeOver(0xffff as VolumeId, 1 as Epoch, true)).store;
  const mapOptions = {
    table: { store: pages, flush: () => pages.sync() },
    generations: { takeForMap: openGeneration, keep: () => undefined, isOpen: () => true },
  };
  const diskMaps = new DiskMaps({ ...mapOptions, findDisk: (query) => findDisk(objects, query) });
  const pieceMaps = new PieceMaps({ ...mapOptions, index: objects, clock });
  const cleanup = new NameCleanup(objects, (name) => keeper.apply<'isNameVacant'>({ type: 'isNameVacant', ...name }));
  const indexCalls = Object.assign(Object.create(objects), {
    scanEntries: (request: never) => backupCalls(objects).scanEntries(request),
    whileVacant: cleanup.run.bind(cleanup),
    accountUsage: (request: { after: string }) => accountUsage(table, request),
    openGeneration,
    keepGenerations: async () => null,
    layOut: (request: Parameters<typeof storeDisk>[1]) => storeDisk(objects, request),
    mapDisk: diskMaps.map.bind(diskMaps),
    mapPieces: pieceMaps.add.bind(pieceMaps),
  });
  const files = ((name, request) =>
    calls.run(name === 'whileVacant' ? (request as Cleanup).name : name, () =>
      indexCalls[name](request),
    )) as IndexCaller;
  const layouts = new DiskLayouts({ blockStore, core, files });
  const access = fakeClusterAccess({
    clock,
    registry,
    propose: raft.propose,
    members: () => ['n1'],
    methods: () => ({
      stats: () => [],
      saveBackup: () => calls.run('saveBackup', () => true),
      storedBlocks: () => [],
      async remove({ id }) {
        await propose(raft, { type: 'remove', id, epoch: registry.byId(id)!.epoch });
        return { blocks: 0 } as never;
      },
    }),
  });
  const leader = { status: () => ({ leader: 'n1' }) as never };
  const credentials: TenantCredentials = new TenantCredentials(access, { raft: leader, files, addressIssuer });
  const handlers = adminHandlers(access, {
    config: { objects: null, nbd: { socket: '/run/nbd.sock' }, store: { kind: 'memory' } },
    raft: leader,
    files,
    layOut: layouts.layOut.bind(layouts),
  } as unknown as AdminOptions);
  const admin = localAdmin(handlers);

  /** Adds `ACCOUNT:USER`, and returns the header with its token. */
  async function addUser(fullName: string, fields: Partial<Input<'addUser'>['body']> = {}): Promise<RequestHeaders> {
    const [account = '', user = ''] = fullName.split(':');
    const { key } = await admin.request('addUser', {
      body: {
        account,
        user,
        operator: false,
        member: false,
        key: null,
        reuse: false,
        ...fields,
      },
    });
    const issued = await authentication.authenticate(account, user, key);
    if (issued === null || issued === 'busy')
      throw new ArchipelagoError('forbidden', `${fullName} could not authenticate`);
    return { 'x-auth-token': issued.token };
  }

  /** Advances the clock until `work` has ended. */
  async function finish<Result>(work: Promise<Result>): Promise<Result> {
    let hasEnded = false;
    void Promise.allSettled([work]).then(() => (hasEnded = true));
    for (await settle(); !hasEnded; await settle()) clock.advance(500);
    return work;
  }

  const request = (each: Request, credentials?: RequestHeaders) => send(swift, each, credentials);
  /** Sends requests that must succeed. */
  async function store(credentials: RequestHeaders, ...requests: Request[]): Promise<void> {
    for (const each of requests) {
      const { status } = await request(each, credentials);
      if (status >= 300) throw new Error(`${each.method} ${each.path} failed with ${status}`);
    }
  }
  return {
    admin,
    handlers,
    registry,
    raft,
    authentication,
    clock,
    calls,
    swift,
    core,
    credentials,
    access,
    files,
    table,
    objects,
    blockStore,
    snapshot,
    addUser,
    finish,
    request,
    store,
  };
}
