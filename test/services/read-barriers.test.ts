/** With an outdated registry, these decisions could delete data, copy outdated data or keep revoked access. */
import { expect, it, vi } from 'vitest';
import { fakeClusterAccess } from '../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn } from '../../src/base/index.ts';
import type { ClusterAccess } from '../../src/cluster/cluster-access.ts';
import { MemberOperations } from '../../src/cluster/membership/member-operations.ts';
import { nodeHandlers } from '../../src/cluster/node-handlers.ts';
import { Gate } from '../../src/gateway/admin/gate.ts';
import { adminHandlers } from '../../src/node/control/handlers.ts';
import { serviceMethods } from '../../src/node/data/services.ts';
import { REVOCATION_MS } from '../../src/objects/auth/authentication.ts';
import { beforeUserRemoval } from '../../src/recovery/adoption/lost-users.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';
import { TenantCredentials } from '../../src/services/accounts/credentials.ts';
import { identifyAccounts } from '../../src/services/accounts/identities.ts';
import { AccountRemoval } from '../../src/services/accounts/removal.ts';
import { releaseSnapshot } from '../../src/services/backups/snapshots.ts';
import { ObjectChild } from '../../src/services/object-gateway/child.ts';
import { currentSchedule } from '../../src/services/schedules/run.ts';
import { adminGate } from '../../src/services/tokens/gate.ts';
import { id, ownedDisk } from '../registry/harness.ts';

/** A node whose barriers fail while `lag.isBehind`. `lag.reads` has what it reads from its registry meanwhile. */
function newNode() {
  const harness = ownedDisk();
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const lag = { isBehind: false, reads: [] as PropertyKey[] };
  const registry = new Proxy(harness.registry, {
    get(target, name) {
      if (lag.isBehind) lag.reads.push(name);
      return Reflect.get(target, name);
    },
  });
  const cluster = fakeClusterAccess({
    ...{ node: 'a', clock: new ManualClock(), registry, members: () => [], methods: () => ({}) },
    propose: async (command) => harness.registry.apply(command, 0, 1).result,
  });
  const barrier = vi.spyOn(cluster.raft, 'readBarrier').mockImplementation(async () => {
    if (lag.isBehind) throw new ArchipelagoError('unavailable', 'no quorum');
  });
  const runJob = vi.fn();
  const config = { objects: null, nbd: {}, http: { socket: '/nonexistent/admin.sock' } };
  const handlers = adminHandlers(cluster, { config, runJob } as never);
  return { harness, cluster, handlers, barrier, runJob, lag };
}

const CONTEXT = { signal: new AbortController().signal } as never;

it.each([
  'acceptBlock',
  'adopt',
  'backup',
  'beginObjectTransfer',
  'beginSiteRestore',
  'confirmSiteRestore',
  'describeSite',
  'describeSiteVolumes',
  'describeVolumes',
  'emptyTrash',
  'listUsers',
  'purgeAccount',
  'purgeFromTrash',
  'removeToken',
  'restoreAccounts',
  'setTrashRetention',
  'unprotectRecovered',
  'updateSchedule',
] as const)('`%s` reads nothing before its barrier', async (operation) => {
  const { handlers, lag } = newNode();
  lag.isBehind = true;
  const input = { name: 'disk', account: 'demo', query: {}, body: { dryRun: true, resume: true } };
  const started: object = handlers[operation](input as never, CONTEXT);
  await expect('result' in started ? started.result : started).rejects.toThrow('no quorum');
  expect(lag.reads).toEqual([]);
});

it.each<[string, (cluster: ClusterAccess) => unknown]>([
  ['the lookup of a volume', (cluster) => cluster.find('disk')],
  ['the retention of a schedule', (cluster) => currentSchedule(cluster, {} as never)],
  [
    'the addition of a user',
    (cluster) => new AccountRemoval(cluster, vi.fn<() => never>()).prepareForUser('demo', 'anna', false),
  ],
  ['the removal of a user', ({ raft, registry }) => beforeUserRemoval(raft, registry)],
  [
    'the removal of a node',
    (cluster) => new MemberOperations({ ...cluster, self: 'a' } as never).remove('b', { force: true }),
  ],
  [
    'the check of a token',
    (cluster) => {
      const raft = { ...cluster.raft, unappliedCommands: () => [] };
      const services = adminGate({ ...cluster, raft, tokenFile: null } as never);
      const gate = new Gate({ ...services, clock: cluster.clock, protect: () => vi.fn() } as never);
      const principal = { name: 'revoked', role: 'admin', isValid: () => true } as never;
      return gate['admitRemote']({} as never, {} as never, principal, 'admin', new AbortController().signal);
    },
  ],
  [
    "a gateway's lookup of a user",
    (cluster) => {
      const child = new ObjectChild({ ...cluster, config: {}, barrier: () => cluster.barrier() } as never);
      return child['handlers'].user({ account: 'demo', name: 'anna' });
    },
  ],
  [
    "the renewal of a gateway's cached users",
    (cluster) => {
      const child = new ObjectChild({ ...cluster, config: {}, barrier: () => cluster.barrier() } as never);
      return child['handlers'].userChanges({ since: 0 });
    },
  ],
  [
    "a tenant's change of keys",
    (cluster) => new TenantCredentials(cluster, {} as never).change({ by: {}, change: {} } as never),
  ],
  [
    'the confirmation of a revocation',
    (cluster) => nodeHandlers({ request: vi.fn(), barrier: () => cluster.barrier() } as never).settle({}),
  ],
  [
    'a request for another epoch',
    (cluster) => {
      const data = { volumes: { serves: () => false, removeVolume: vi.fn() }, barrier: () => cluster.barrier() };
      return serviceMethods(() => data as never).remove({ id: id(1), epoch: 1 } as never);
    },
  ],
])('%s reads nothing before its barrier', async (_, decide) => {
  const { cluster, lag } = newNode();
  lag.isBehind = true;
  await expect(decide(cluster)).rejects.toThrow('no quorum');
  expect(lag.reads).toEqual([]);
});

it('the end of a backup does not examine its snapshot before a barrier', async () => {
  const { harness, cluster, barrier, lag } = newNode();
  lag.isBehind = true;
  barrier.mockImplementation(async () => {
    await nextTurn();
    lag.isBehind = false;
  });
  await releaseSnapshot(cluster, harness.volume(id(2)), false);
  expect(lag.reads).toEqual([]);
});

it('a catalog passes a barrier after it has listed the accounts', async () => {
  const { cluster, lag } = newNode();
  lag.isBehind = true;
  await expect(identifyAccounts(cluster, [])).rejects.toThrow('no quorum');
});

it('a running restore confirms a tenant only after a barrier', async () => {
  const { handlers, runJob, lag } = newNode();
  await handlers.beginObjectTransfer({ body: { direction: 'restore' } } as never, CONTEXT);
  lag.isBehind = true;
  await expect(runJob.mock.lastCall![2].handlers.confirmTenant({ account: 'demo' })).rejects.toThrow('no quorum');
  expect(lag.reads).toEqual([]);
});

it('a purge passes another barrier after the revocation, because a user may have been added', async () => {
  const { cluster, lag } = newNode();
  const purge = new AccountRemoval(cluster, vi.fn<() => never>()).purge('demo', { resume: false });
  await nextTurn();
  lag.isBehind = true;
  (cluster.clock as ManualClock).advance(REVOCATION_MS);
  await expect(purge).rejects.toThrow('no quorum');
  expect(lag.reads).toEqual([]);
});
