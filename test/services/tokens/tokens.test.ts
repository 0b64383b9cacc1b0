/** The handlers for tokens and the audit log, and the limits of an operator, with the real registry. */
import { describe, expect, it } from 'vitest';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { AuditEntry, OperationId } from '../../../src/api/admin.ts';
import type { AdminHandlers } from '../../../src/api/handlers.ts';
import { type Role, SOCKET_CLIENT } from '../../../src/api/roles.ts';
import { ACCOUNT_LABEL, ArchipelagoError, DOUBT_LABEL } from '../../../src/base/index.ts';
import { parseInput, ROUTES } from '../../../src/gateway/admin/routes.ts';
import { hashToken } from '../../../src/gateway/admin/token-format.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { settle } from '../../objects/support.ts';
import { id, MIB, ownedDisk } from '../../registry/harness.ts';
import { tokenNamed } from '../../registry/tokens.ts';

/** The registry has the volume 1, `disk`, and its snapshot 2. */
function newCluster() {
  const harness = ownedDisk();
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  harness.release(id(1));
  const { registry } = harness;
  const clock = new ManualClock();
  const state = { commit: Promise.resolve(), isStoreFull: false, entries: new Map<string, AuditEntry[]>() };
  const access = fakeClusterAccess({
    clock,
    registry,
    async propose(command) {
      await state.commit;
      return registry.apply(command, 1, 1).result;
    },
    members: () => ['n1', 'n2', 'n3'],
    methods: (node) => ({
      stats: () => [],
      storedBlocks: () => [],
      settle: () => undefined,
      saveBackup: () => !state.isStoreFull || Promise.reject(new ArchipelagoError('no-space', 'the store is full')),
      audit: () => ({ entries: [...state.entries.get(node)!], suppressed: 1 }),
    }),
  });
  const options = { config: { clusterId: 'c', nbd: { socket: '/nbd' } }, raft: { status: () => ({ leader: 'n2' }) } };
  const handlers = adminHandlers(access, options as AdminOptions);
  const as =
    (role: Role, signal = new AbortController().signal) =>
    async <Id extends OperationId>(operation: Id, input: { name?: string; query?: object; body?: unknown } = {}) => {
      const { query = {}, body, ...params } = input;
      const parsed = parseInput(ROUTES.find((route) => route.id === operation)!, { params, query, body });
      const context = { principal: { ...SOCKET_CLIENT, role }, signal, requestId: '' };
      return handlers[operation](parsed as never, context) as Awaited<ReturnType<AdminHandlers[Id]>>;
    };
  return { harness, registry, clock, state, access, as, admin: as('admin'), operator: as('operator') };
}

const ANNA = { body: { name: 'anna', role: 'operator' } };

describe('tokens', () => {
  it('are shown once, stored as a hash, listed until their removal, and unique by name', async () => {
    const { admin, registry, clock } = newCluster();
    const { token, ...view } = await admin('createToken', { body: { ...ANNA.body, expiresInMs: 1000 } });
    expect(view).toEqual({
      ...ANNA.body,
      createdAt: expect.any(String),
      expiresAt: new Date(1000).toISOString(),
      expired: false,
    });
    expect(registry.tokens()).toMatchObject([{ secretHash: hashToken(token) }]);
    for (const { value } of registry.entries()) expect(Buffer.from(value).toString()).not.toContain(token.slice(-64));
    await expect(admin('createToken', ANNA)).rejects.toMatchObject({ code: 'exists' });
    clock.advance(1000);
    expect(await admin('listTokens')).toEqual([{ ...view, expired: true }]);
    expect(await admin('removeToken', { name: 'anna' })).toEqual({ ...view, expired: true, backedUp: true });
    await expect(admin('removeToken', { name: 'anna' })).rejects.toMatchObject({ code: 'not-found' });
    expect((await admin('createToken', ANNA)).token).not.toBe(token);
  });

  it.each(['', 'admin socket', 'token file', '-x', 'a/b', 'x'.repeat(65)])('cannot have the name %j', async (name) => {
    const { admin, harness } = newCluster();
    await expect(admin('createToken', { body: { name, role: 'reader' } })).rejects.toMatchObject({
      code: 'invalid-argument',
    });
    harness.refuse({ type: 'createToken', token: tokenNamed(name) }, 'invalid-argument');
  });

  it('are limited to 1000, and survive a restart', () => {
    const { harness } = newCluster();
    for (let count = 0; count < 1000; count++) harness.do({ type: 'createToken', token: tokenNamed(`t${count}`) });
    harness.refuse({ type: 'createToken', token: tokenNamed('more') }, 'conflict', /1000 tokens/);
    harness.do({ type: 'removeToken', tokenId: harness.registry.tokens()[0]!.tokenId });
    harness.do({ type: 'createToken', token: tokenNamed('more') });
    expect(harness.reload().tokens()).toEqual(harness.registry.tokens());
  });

  it.each(['times out', 'loses its client'])('are withdrawn if the request %s, and a retry succeeds', async (how) => {
    const { admin, as, registry, clock, state } = newCluster();
    const commit = Promise.withResolvers<void>();
    state.commit = commit.promise;
    const connection = new AbortController();
    const first = Promise.allSettled([as('admin', connection.signal)('createToken', ANNA)]);
    await settle();
    if (how === 'times out') clock.advance(10_000);
    else connection.abort();
    const retry = admin('createToken', ANNA);
    await settle();
    commit.resolve();
    const { token } = await retry;
    expect(await first).toMatchObject([{ status: 'rejected' }]);
    expect(registry.tokens()).toMatchObject([{ secretHash: hashToken(token) }]);
  });

  it('are revoked on a full store, with a warning', async () => {
    const { admin, registry, clock, state } = newCluster();
    await admin('createToken', ANNA);
    state.isStoreFull = true;
    const removal = admin('removeToken', { name: 'anna' });
    for (let waitedMs = 0; waitedMs <= 3000; waitedMs += 500, clock.advance(500)) await settle();
    expect([await removal, registry.tokens()]).toMatchObject([{ backedUp: false }, []]);
  });
});

it('merges the audit logs by time, limits each kind, and names the nodes that are missing', async () => {
  const entry = (kind: string, time: string) => ({ kind, time }) as AuditEntry;
  const logs = new Map([
    ['n1', [entry('change', '1'), entry('refusal', '6'), entry('refusal', '4')]],
    ['n3', [entry('change', '2'), entry('refusal', '5')]],
  ]);
  const current = newCluster();
  current.state.entries = logs;
  const { entries, ...rest } = await current.admin('listAudit', { query: { limit: '2' } });
  expect([entries.map(({ time }) => time).join(''), rest]).toEqual(['6521', { missing: ['n2'], suppressed: 2 }]);
});

describe('an operator', () => {
  const NEW = { name: 'new', size: MIB };
  const [DISK, SNAPSHOT] = ['id:1', 'id:2'];

  /** Both records belong to the account `first`. */
  function tenantCluster() {
    const cluster = newCluster();
    const assign = (volume: number, account: string | null) =>
      cluster.harness.do({ type: 'label', id: id(volume), labels: { [ACCOUNT_LABEL]: account } });
    assign(1, 'first');
    assign(2, 'first');
    return { ...cluster, assign };
  }

  it.each<[string, OperationId, object]>([
    ['create a volume for an account', 'createVolume', { body: { ...NEW, account: 'other' } }],
    ['do so with ifMissing', 'createVolume', { query: { ifMissing: 'true' }, body: { ...NEW, account: 'other' } }],
    ['do so with a label', 'createVolume', { body: { ...NEW, labels: { [ACCOUNT_LABEL]: 'other' } } }],
    ['clone into an account', 'cloneSnapshot', { name: SNAPSHOT, body: { name: 'new', account: 'other' } }],
    ["change a volume's account", 'labelVolume', { name: DISK, body: { a: 'b', [ACCOUNT_LABEL]: 'other' } }],
    ["change a snapshot's account", 'labelVolume', { name: SNAPSHOT, body: { [ACCOUNT_LABEL]: 'other' } }],
    ['remove the account', 'labelVolume', { name: DISK, body: { [ACCOUNT_LABEL]: null } }],
    ['empty the account', 'labelVolume', { name: DISK, body: { [ACCOUNT_LABEL]: '' } }],
    ['record a backup', 'labelVolume', { name: SNAPSHOT, body: { 'archipelago/backup-base.1': 'a' } }],
    ['accept a doubtful volume', 'labelVolume', { name: DISK, body: { [DOUBT_LABEL]: null } }],
  ])('cannot %s, but an admin can', async (_, operation, input) => {
    const { operator, admin, registry } = tenantCluster();
    const before = [...registry.volumes()];
    await expect(operator(operation, input)).rejects.toMatchObject({ code: 'forbidden' });
    expect([...registry.volumes()]).toEqual(before);
    await admin(operation, input);
  });

  it.each([
    ['first', 'other'],
    ['first', null],
    [null, 'other'],
  ])('cannot revert to a snapshot of account %s after the volume has moved to %s', async (before, after) => {
    const { operator, admin, assign, registry } = tenantCluster();
    assign(2, before);
    assign(1, after);
    const input = { name: DISK, body: { snapshot: SNAPSHOT } };
    await expect(operator('revertVolume', input)).rejects.toMatchObject({ code: 'forbidden' });
    expect(registry.byId(id(1))?.reverted).toBeUndefined();
    await admin('revertVolume', input);
  });

  it('cannot substitute another snapshot by a rename after the check', async () => {
    const { operator, harness, access, registry } = tenantCluster();
    const { name } = registry.byId(id(2))!;
    const find = access.find.bind(access);
    access.find = async (reference) => {
      const found = await find(reference);
      if (reference === 'disk') harness.do({ type: 'rename', id: id(2), name: 'renamed' });
      return found;
    };
    await operator('revertVolume', { name: 'disk', body: { snapshot: name } });
    expect(registry.byId(id(1))?.reverted?.snapshotId).toBe(2);
  });

  it('cannot name an account or a label in an import', async () => {
    for (const field of [{ account: 'other' }, { labels: { [ACCOUNT_LABEL]: 'other' } }]) {
      const refusal = expect(newCluster().operator('beginImport', { body: { ...NEW, ...field } }));
      await refusal.rejects.toMatchObject({ code: 'invalid-argument' });
    }
  });

  it("manages a tenant's volumes, and their data stays in the account", async () => {
    const { operator, registry } = tenantCluster();
    const existing = { name: 'disk', size: registry.byId(id(1))!.sizeBytes };
    await operator('createVolume', { query: { ifMissing: 'true' }, body: existing });
    await operator('cloneSnapshot', { name: SNAPSHOT, body: { name: 'clone' } });
    await operator('labelVolume', { name: DISK, body: { team: 'web' } });
    await operator('revertVolume', { name: DISK, body: { snapshot: SNAPSHOT } });
    await operator('renameVolume', { name: DISK, body: { name: 'renamed' } });
    expect(Array.from(registry.volumes(), ({ labels }) => labels[ACCOUNT_LABEL])).toEqual(['first', 'first', 'first']);
  });
});
