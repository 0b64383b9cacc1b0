/**
 * Admin handlers over a Map, for tests of the server and its clients. It implements only the operations that those
 * tests call.
 */
import { type LocalAdmin, localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { Contract, OperationId, Output, VolumeView } from '../../../src/api/admin.ts';
import type { AssessedCluster } from '../../../src/api/cluster.ts';
import { valuesOf } from '../../../src/api/filters.ts';
import type { AdminHandlers, Input, RequestContext, Stream } from '../../../src/api/handlers.ts';
import { onAbort, startJob } from '../../../src/api/jobs/job.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { ROUTES } from '../../../src/gateway/admin/routes.ts';
import { NO_INDEX_REPORT } from '../../../src/objects/index.ts';

/** Like the handlers, but a job is a plain function. */
type Implementations = {
  [Id in OperationId]?: (
    input: Input<Id>,
  ) => Promise<Contract[Id] extends { kind: 'stream' } ? Stream<Output<Id>> : Output<Id>>;
};

const QUOTA = { usedBytes: 4096, usedObjects: 3, quotaBytes: 16384, quotaObjects: null };

export type MemoryAdmin = ReturnType<typeof memoryAdmin>;

interface State {
  /** Includes the volumes of imports. */
  readonly volumes: Map<string, VolumeView>;
  /** The function that ends the job of each open import. */
  readonly importing: Map<string, () => void>;
  readonly calls: { method: string; input: object }[];
  /** The context of each call. */
  readonly contexts: RequestContext[];
  uriOf: (name: string, node: string | null) => string;
  cluster: AssessedCluster;
  checkProblems: string[];
  /** Thrown by every handler while it is set. */
  failure: unknown;
  /** Awaited by every handler first. */
  gate: Promise<void>;
}

const anna = { account: 'demo', user: 'anna', operator: false, member: false, keyChangedAt: new Date(0).toISOString() };

export function memoryAdmin(nodes: readonly string[] = ['n1', 'n2', 'n3']) {
  const volumes = new Map<string, VolumeView>();
  const importing = new Map<string, () => void>();
  let nextId = 1;
  const find = (name: string): VolumeView => {
    const volume = volumes.get(name) ?? [...volumes.values()].find(({ id }) => name === `id:${id}`);
    if (volume === undefined)
      throw new ArchipelagoError('not-found', `there is no volume '${name}'`, {
        hint: '`archipelago volume ls` lists them',
      });
    return volume;
  };
  const add = (name: string, size: number, fields: Partial<VolumeView> = {}): VolumeView => {
    if (volumes.has(name)) throw new ArchipelagoError('exists', `the name '${name}' is taken`);
    const volume: VolumeView = {
      name,
      id: String(nextId++),
      kind: 'volume',
      size,
      blockSize: 4 * 1024 * 1024,
      origin: null,
      originId: null,
      owner: null,
      clients: 0,
      allocatedBytes: 0,
      createdAt: '2026-01-02T03:04:05.000Z',
      labels: {},
      ...fields,
    };
    volumes.set(name, volume);
    return volume;
  };

  const ownership = (named: string | undefined, inherited?: string) => ({
    account: named ?? inherited ?? null,
    accountInherited: named === undefined && inherited !== undefined,
    warnings: [],
  });

  const withCleanup = <Value>(value: Value, cleanUp: () => void, ended = Promise.withResolvers<void>()) => ({
    value,
    job: startJob('transfer', null, ({ signal }) => {
      onAbort(signal, ended.resolve);
      return ended.promise.then(cleanUp);
    }),
  });

  const implementations = {
    async createVolume({ body: { name, size, blockSize, labels } }) {
      return add(name, size, { ...(blockSize === undefined ? {} : { blockSize }), labels: labels ?? {} });
    },
    async cloneSnapshot({ name: snapshot, body: { name, size, account } }) {
      const origin = find(snapshot);
      if (size !== undefined && size < origin.size)
        throw new ArchipelagoError('invalid-argument', 'a clone cannot be smaller than its snapshot');
      return {
        ...add(name, size ?? origin.size, { origin: snapshot }),
        ...ownership(account, origin.labels['archipelago/account']),
      };
    },
    async cloneFile({ body: { name, size = 0, account } }) {
      return { ...add(name, size, {}), ...ownership(account ?? undefined) };
    },
    async snapshotVolume({ name: volume, body: { name } }) {
      return add(name, find(volume).size, { kind: 'snapshot', origin: volume });
    },
    async listVolumes({ query: { label, after = '', limit } }) {
      const shown = [...volumes.values()].filter(({ name }) => !importing.has(name) && name > after).slice(0, limit);
      return shown.filter(({ labels }) =>
        valuesOf(label).every((each) => Object.entries(labels).some((pair) => pair.join('=') === each)),
      );
    },
    async volumeInfo({ name }) {
      return {
        ...find(name),
        attached: [],
        hold: { mode: null, holder: null, nodes: [], sticky: [], openings: {}, fenced: [] },
        lostWritesAt: null,
      };
    },
    async resizeVolume({ name, body: { size, shrink } }) {
      const volume = find(name);
      if (volume.kind === 'snapshot') throw new ArchipelagoError('read-only', `'${name}' is a snapshot`);
      if (size < volume.size && !shrink)
        throw new ArchipelagoError('conflict', `'${name}' would shrink`, { hint: 'add --shrink' });
      volume.size = size;
      return volume;
    },
    async revertVolume({ name, body: { snapshot } }) {
      return Object.assign(find(name), { size: find(snapshot).size });
    },
    async renameVolume({ name, body: request }) {
      const volume = find(name);
      if (volumes.has(request.name)) throw new ArchipelagoError('exists', `the name '${request.name}' is taken`);
      volumes.delete(name);
      volume.name = request.name;
      volumes.set(request.name, volume);
      return volume;
    },
    async labelVolume({ name, body: labels }) {
      const volume = find(name);
      for (const [key, value] of Object.entries(labels)) {
        if (value === null) delete volume.labels[key];
        else volume.labels[key] = value;
      }
      return volume;
    },
    async removeVolume({ name, query: { ifExists } }) {
      if (ifExists && !volumes.has(name)) return null;
      const volume = find(name);
      if (volume.clients > 0) throw new ArchipelagoError('in-use', `'${name}' has ${volume.clients} client`);
      volumes.delete(name);
      return volume;
    },
    async volumeUri({ name, query: { node = null } }) {
      const { id, labels, kind } = find(name);
      const ids = { id, clusterId: 'c', guestExport: `guest/id:${id}/c` };
      return { uri: state.uriOf(name, node), reconnectSeconds: 300, ...ids, labels, readOnly: kind === 'snapshot' };
    },
    async migrateVolume({ name, body: { to } }) {
      find(name);
      if (!nodes.includes(to)) throw new ArchipelagoError('not-found', `there is no node '${to}'`);
      return { name, from: nodes[0]!, to, epoch: '7', pauseMs: 3.25 };
    },
    async disconnectClients({ name, body: { client } }) {
      find(name);
      return { name, disconnected: 1, clients: [{ node: nodes[0]!, address: client ?? `${nodes[0]}/1` }] };
    },
    async openVolume({ name, body: { shared, node = nodes[0]! } }) {
      find(name);
      return {
        name,
        mode: shared ? 'shared' : 'exclusive',
        holder: shared ? null : node,
        nodes: [node],
        sticky: [],
        openings: {},
        fenced: [],
      };
    },
    async closeVolume({ name }) {
      find(name);
      return { name, mode: null, holder: null, nodes: [], sticky: [], openings: {}, fenced: [] };
    },
    async lockVolume({ name }) {
      find(name);
      return { name, mode: 'locked', holder: nodes[0]!, nodes: [nodes[0]!], sticky: [], openings: {}, fenced: [] };
    },
    async unlockVolume({ name, body: { force } }) {
      find(name);
      return { name, mode: null, holder: null, nodes: [], sticky: [], openings: {}, fenced: force ? [nodes[0]!] : [] };
    },
    async checkVolume({ name }) {
      find(name);
      return { name, ok: state.checkProblems.length === 0, blocks: 12, pages: 3, problems: state.checkProblems };
    },
    async acceptVolume({ name }) {
      return find(name);
    },
    async beginImport({ body: { name, size, blockSize } }) {
      const volume = add(name, size, blockSize === undefined ? {} : { blockSize });
      const ended = Promise.withResolvers<void>();
      importing.set(name, ended.resolve);
      const remove = () => importing.delete(name) && volumes.delete(name);
      return withCleanup({ ...volume, uri: state.uriOf(name, null) }, remove, ended);
    },
    async finishImport({ name }) {
      importing.get(name)?.();
      if (!importing.delete(name)) throw new ArchipelagoError('not-found', `no import of '${name}'`);
      return find(name);
    },
    async beginExport({ body: { volume, name } }) {
      if (name === undefined) return withCleanup(find(volume), () => undefined);
      const snapshot = await client.request('snapshotVolume', { name: volume, body: { name } });
      return withCleanup(snapshot, () => volumes.delete(name));
    },
    async diffVolume({ name: from, query: { to, cursor } }) {
      find(from);
      find(to);
      const page = Number(cursor ?? 0);
      // Three pages; the extent of the second is adjacent to that of the first.
      const extents = [
        [{ offset: 0, length: 4096, zero: false }],
        [{ offset: 4096, length: 4096, zero: false }],
        [{ offset: 8192, length: 512, zero: true }],
      ][page];
      return { extents: extents ?? [], next: page < 2 ? String(page + 1) : null };
    },
    async collect() {
      return { cycle: 1 };
    },
    async collectionStatus() {
      const freed = { freedBytes: 3 * 1024 ** 2, freedObjects: 3 };
      const times = { startedAt: '2026-01-31T12:00:00.000Z', finishedAt: '2026-01-31T12:00:01.000Z' };
      return { running: null, last: { cycle: 1, node: 'n1', ...times, ...freed, error: null }, cycles: 1, ...freed };
    },
    async adopt({ body: { dryRun } }) {
      const made = { kind: 'volume' as const, size: 1024 ** 3 };
      return {
        copy: { savedAt: '2026-01-31T12:00:00.000Z', index: 9 },
        problems: [],
        adopted: [
          { id: '7', name: 'web-adopted', was: 'web', from: 'copy', ...made },
          { id: '8', name: 'found-8', was: 'found-8', from: 'log', ...made },
        ],
        changed: [{ id: '1', name: 'new', kind: 'volume', was: 'old', size: 1024 ** 3 }],
        gone: [{ id: '2', name: 'monday', kind: 'snapshot', reason: 'a page is missing' }],
        collects: !dryRun,
      };
    },
    async identity() {
      return { name: nodes[0]!, clusterId: 'c' };
    },
    async diagnostics() {
      const gc = { suspended: false, pending: false };
      return { configFile: '/srv/n1/node.toml', urls: { admin: null, gateway: null }, gc, members: [], nodes: [] };
    },
    async clusterStatus() {
      return state.cluster;
    },
    async backup() {
      const origin = { clusterId: 'c', incarnation: 0, index: 9, term: 3, savedAt: '2026-01-31T12:00:00.000Z' };
      return { ...origin, level: 3, volumes: 2, snapshots: 1, content: Buffer.from('all').toString('base64') };
    },
    async drainNode({ body: { node } }) {
      return { node: node ?? nodes[0]!, moved: 2 };
    },
    async resumeNode({ body: { node } }) {
      return { node: node ?? nodes[0]!, wasDrained: true };
    },
    async invite({ body: { expiresMs } }) {
      return { id: 'i1', token: 'abc', expiresAt: new Date(expiresMs ?? 3_600_000).toISOString() };
    },
    async listInvitations() {
      return [{ id: 'i1', expiresAt: new Date(0).toISOString() }];
    },
    async revokeInvitation({ id }) {
      if (id !== 'i1') throw new ArchipelagoError('not-found', `there is no invitation '${id}'`);
      return { id, expiresAt: new Date(0).toISOString() };
    },
    async removeNode({ node }) {
      if (!nodes.includes(node)) throw new ArchipelagoError('not-found', `there is no node '${node}'`);
      return { node, voters: [nodes[0]!], learners: nodes.filter((each) => each !== node).slice(1) };
    },
    async transferLeader({ body: { to } }) {
      return { from: nodes[0]!, to, term: 4 };
    },
    async finishUpgrade() {
      state.cluster.level = state.cluster.latestLevel;
      return { level: state.cluster.level };
    },
    addUser: async ({ body: { account, user, operator, key } }) => ({
      ...anna,
      account,
      user,
      operator,
      key: key ?? 'made',
      authUrl: null,
      s3: { endpoint: null, region: 'us-east-1', accessKey: 'demo~anna', secretKey: 'secret' },
    }),
    listUsers: async () => [anna],
    getUser: async () => ({ ...anna, keys: [] }),
    changeKey: async ({ account, user, body: { key } }) => ({
      ...anna,
      account,
      user,
      key: key ?? 'made',
      authUrl: 'http://127.0.0.1:8080/auth/v1.0',
      s3: s3Keys(account, user),
    }),
    issueS3Keys: async ({ account, user }) => ({ ...anna, account, user, s3: s3Keys(account, user) }),
    rotateS3Secret: async () => ({ rotated: true }),
    removeUser: async ({ account, user }) => ({ ...anna, account, user }),
    rotateSecret: async () => ({ rotated: true }),
    listAccounts: async () => [
      {
        account: anna.account,
        users: 1,
        volumes: 0,
        containers: 1,
        objects: 2,
        bytes: 3072,
        unpackedBytes: 0,
        versions: 1,
        versionBytes: 1024,
        partBytes: 0,
        ...QUOTA,
      },
    ],
    getQuota: async ({ account }) => ({ account, ...QUOTA }),
    setQuota: async ({ account, body }) => ({
      account,
      ...QUOTA,
      quotaBytes: body.bytes ?? null,
      quotaObjects: body.objects ?? null,
    }),
    checkObjects: async () => NO_INDEX_REPORT,
    repairObjects: async () => NO_INDEX_REPORT,
    objectsProgress: async () => null,
    suspendUser: async () => ({ ...anna, accountClosed: true, temporaryUrlsRefused: true }),
    resumeUser: async () => ({ ...anna, accountClosed: false, temporaryUrlsRefused: false }),
    linkUser: async () => anna,
    unlinkUser: async () => anna,
    resetAccount: async ({ account }) => ({
      ...anna,
      account,
      key: 'made',
      authUrl: null,
      s3: { endpoint: null, region: 'us-east-1', accessKey: 'demo~anna', secretKey: 'secret' },
      ended: { temporaryUrlKeys: 0, links: 0 },
      review: [],
      unlisted: [],
      unfinished: [],
    }),
    purgeAccount: async ({ account }) => ({
      account,
      users: 1,
      volumes: 0,
      containers: 1,
      objects: 2,
      bytes: 3072,
      remainingBytes: 0,
      done: true,
    }),
  } satisfies Implementations;

  const cluster: AssessedCluster = {
    health: { status: 'ok', checkedAt: '2027-01-01T00:00:00.000Z', findings: [] },
    leader: nodes[0]!,
    term: 3,
    quorum: true,
    nodes: nodes.map((name, index) => ({
      name,
      peerId: `peer-${name}`,
      role: 'voter',
      up: true,
      lease: true,
      volumes: index,
      version: '0.1.0',
      pids: { control: 100 + index, data: [200 + index] },
    })),
    level: 1,
    latestLevel: 2,
    volumes: 0,
    snapshots: 0,
    objectIndex: { state: 'unused', node: null },
    store: { kind: 'memory', location: '', usedBytes: 0, availableBytes: null },
  };
  const state: State = Object.assign(implementations, {
    volumes,
    importing,
    calls: [],
    contexts: [],
    cluster,
    checkProblems: [],
    failure: undefined,
    gate: Promise.resolve(),
    uriOf: (name: string, node: string | null) =>
      `nbd+unix:///${encodeURIComponent(name)}?socket=/nowhere/${node ?? nodes[0]}/nbd.sock`,
  });
  const handlers = handlersOf(implementations, state);
  const client: LocalAdmin = localAdmin(handlers);
  const operations: Required<Pick<Implementations, keyof typeof implementations>> = implementations;
  return Object.assign(operations, state, client, { handlers });
}

/** Records each call, and applies `gate` and `failure`. A test may replace an implementation at any time. */
function handlersOf(implementations: Implementations, state: State): AdminHandlers {
  const handlerOf = (method: OperationId) => (input: { query: object }, context: RequestContext) => {
    const { query, ...rest } = input;
    state.calls.push({ method, input: Object.keys(query).length === 0 ? rest : input });
    state.contexts.push(context);
    const run = async () => {
      await state.gate;
      if (state.failure !== undefined) throw state.failure;
      const result = await implementations[method]!(input as never);
      return kind === 'stream' ? result : structuredClone(result);
    };
    const { kind } = ROUTES.find(({ id }) => id === method)!;
    return kind === 'job' ? startJob(method, null, run) : run();
  };
  return Object.fromEntries(ROUTES.map(({ id }) => [id, handlerOf(id)])) as unknown as AdminHandlers;
}

function s3Keys(account: string, user: string) {
  return {
    endpoint: 'http://127.0.0.1:8080',
    region: 'us-east-1',
    accessKey: `${account}~${user}`,
    secretKey: 'secret',
  };
}
