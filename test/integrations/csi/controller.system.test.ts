/** The CSI controller service over gRPC, against a real daemon. */
import { status } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { block, type Driver, fails, fileSystem, MIB, MODE, range, serveDriver, shareDriver } from './driver.ts';

type CreateRequest = Parameters<Driver['controller']['CreateVolume']>[0];

const csi = shareDriver();
const FOREIGN_CLUSTER = 'f'.repeat(32);

async function create(name: string, request: CreateRequest = {}, { controller }: Driver = csi) {
  return (
    await controller.CreateVolume({ name, volumeCapabilities: [fileSystem()], capacityRange: range(MIB), ...request })
  ).volume!;
}
const createId = async (name: string) => (await create(name)).volumeId;
const snapshot = async (sourceVolumeId: string, name: string) =>
  (await csi.controller.CreateSnapshot({ sourceVolumeId, name })).snapshot!;
const ofSnapshot = (snapshotId: string) => ({ volumeContentSource: { snapshot: { snapshotId }, volume: null } });
const ofVolume = (volumeId: string) => ({ volumeContentSource: { snapshot: null, volume: { volumeId } } });
const publish = (volumeId: string, volumeCapability = fileSystem(), nodeId = 'n1') =>
  csi.controller.ControllerPublishVolume({ volumeId, nodeId, volumeCapability });
const names = async (part: string) =>
  (await csi.api('listVolumes')).map(({ name }) => name).filter((name) => name.includes(part));
const missingId = () => `${csi.clusterId}-999999`;

async function withNbd<Value>(id: string, work: (client: NbdClient) => Promise<Value>): Promise<Value> {
  const { uri } = await csi.api('volumeUri', { name: `id:${id.split('-')[1]}` });
  const client = await NbdClient.connect(uri);
  return work(client).finally(() => client.close());
}
const write = (id: string, byte: number) => withNbd(id, (client) => client.write(0, Buffer.alloc(512, byte)));
const firstByte = (id: string) => withNbd(id, async (client) => (await client.read(0, 512))[0]);

it('gives a volume the account of its StorageClass or its source, and reports it', async () => {
  const [first, second] = [{ parameters: { account: 'first' } }, { parameters: { account: 'second' } }];
  const source = await create('tenant-source', first);
  const { snapshotId } = await snapshot(source.volumeId, 'tenant-snapshot');
  const clones = [
    await create('tenant-1', ofSnapshot(snapshotId)),
    await create('tenant-2', { ...ofSnapshot(snapshotId), ...second }),
    await create('tenant-3', { ...ofVolume(source.volumeId), ...second }),
    await create('tenant-4'),
  ];
  expect([source, ...clones].map(({ volumeContext }) => volumeContext.account)).toEqual([
    'first',
    'first',
    'second',
    'second',
    undefined,
  ]);
  await fails(create('tenant-3', { ...ofVolume(source.volumeId), ...first }), status.ALREADY_EXISTS, "account 'first'");
  await fails(create('tenant-5', { parameters: { account: 'a:b' } }), status.INVALID_ARGUMENT, 'account name');
});

/** A second driver whose first matching request takes effect, but fails with a timeout. */
async function losingResponse(request: RegExp): Promise<Driver> {
  let isLost = false;
  const api: AdminRequest = async (id, ...rest) => {
    const value = await csi.api(id, ...rest);
    if (isLost || !request.test(`${id} ${JSON.stringify(rest[0])}`)) return value;
    isLost = true;
    throw new ArchipelagoError('timeout', 'the response was lost');
  };
  const driver = await serveDriver(api);
  onTestFinished(driver.stop);
  return driver;
}

describe('CreateVolume', () => {
  it('creates a volume once, and refuses the name for another size', async () => {
    const [volume, concurrent] = await Promise.all([create('once'), create('once')]);
    const { id, name, size } = await csi.info(volume.volumeId);
    expect([name, size]).toEqual(['once', MIB]);
    expect(volume).toEqual({
      volumeId: `${csi.clusterId}-${id}`,
      capacityBytes: MIB,
      volumeContext: {},
      contentSource: null,
      accessibleTopology: [{ segments: { 'csi.archipelago/cluster': csi.clusterId } }],
    });
    expect([concurrent, await create('once')]).toEqual([volume, volume]);
    await fails(create('once', { capacityRange: range(2 * MIB) }), status.ALREADY_EXISTS);
  });

  it.each([
    ['no range', null, 2 ** 30],
    ['a required size that is rounded up', range(1025), 1536],
    ['an exact range', range(1024, 1024), 1024],
    ['a limit below the default', range(0, MIB), MIB],
    ['a limit above the default', range(0, 2 ** 31), 2 ** 30],
    ['a size above 32 bits', range(2 ** 40), 2 ** 40],
  ])('chooses the size for %s', async (name, capacityRange, bytes) => {
    const { volumeId, capacityBytes } = await create(name, { capacityRange });
    expect([capacityBytes, (await csi.info(volumeId)).size]).toEqual([bytes, bytes]);
  });

  it.each<[string, CreateRequest, status, string]>([
    ['no name', { name: '' }, status.INVALID_ARGUMENT, 'lacks name'],
    ['no capability', { volumeCapabilities: [] }, status.INVALID_ARGUMENT, 'lacks a volume capability'],
    [
      'one unsupported capability',
      { volumeCapabilities: [block(), fileSystem(MODE.multiWriter)] },
      status.INVALID_ARGUMENT,
      'two nodes',
    ],
    ['an unknown parameter', { parameters: { colour: 'red' } }, status.INVALID_ARGUMENT, 'unknown parameter colour'],
    ['an invalid limit', { parameters: { bandwidth: 'fast' } }, status.INVALID_ARGUMENT, "parameter bandwidth 'fast'"],
    ['a burst without a limit', { parameters: { burst: '5s' } }, status.INVALID_ARGUMENT, 'needs iops or bandwidth'],
    ['a range without a multiple of 512', { capacityRange: range(1025, 1535) }, status.OUT_OF_RANGE, 'at most 1535'],
    ['more than 4 PiB', { capacityRange: range(2 ** 52 + 512) }, status.OUT_OF_RANGE, '4 PiB'],
    ['a missing snapshot', ofSnapshot('unknown'), status.NOT_FOUND, 'no snapshot'],
    ['a missing source volume', ofVolume('unknown'), status.NOT_FOUND, 'no volume'],
  ])('refuses %s and creates nothing', async (_, request, code, details) => {
    await fails(create('refused', request), code, details);
    expect(await names('refused')).toEqual([]);
  });

  it('applies the I/O limits of the StorageClass, also to a clone', async () => {
    const source = await create('gold', { parameters: { iops: '500', bandwidth: '20Mi', burst: '30s' } });
    const clone = await create('bronze', { ...ofVolume(source.volumeId), parameters: { iops: '50' } });
    expect((await csi.info(source.volumeId)).limits).toEqual({ iops: 500, bandwidth: 20 * MIB, burstSeconds: 30 });
    expect((await csi.info(clone.volumeId)).limits).toEqual({ iops: 50, bandwidth: 0, burstSeconds: 0 });
  });

  it('rounds a new XFS volume up to 300 MiB, unless the limit forbids that', async () => {
    const volumeCapabilities = [fileSystem(MODE.writer, 'xfs')];
    expect((await create('small xfs', { volumeCapabilities })).capacityBytes).toBe(300 * MIB);
    await fails(
      create('limited xfs', { volumeCapabilities, capacityRange: range(MIB, 100 * MIB) }),
      status.OUT_OF_RANGE,
    );
  });

  it('is idempotent after its source has been deleted', async () => {
    const volumeId = await createId('deleted source');
    const { snapshotId } = await snapshot(volumeId, 'deleted snapshot');
    const both = async () => [
      await create('orphan-1', ofSnapshot(snapshotId)),
      await create('orphan-2', ofVolume(volumeId)),
    ];
    const clones = await both();
    await csi.controller.DeleteSnapshot({ snapshotId });
    await csi.controller.DeleteVolume({ volumeId });
    expect(await both()).toEqual(clones);
    await fails(create('orphan-2', ofSnapshot(snapshotId)), status.NOT_FOUND);
    await fails(
      create('orphan-1', { ...ofSnapshot(snapshotId), capacityRange: range(2 * MIB) }),
      status.ALREADY_EXISTS,
    );
  });

  it('labels the volume with its claim, truncated to the maximum label length', async () => {
    const labels = async (name: string, parameters: Record<string, string>) =>
      (await csi.info((await create(name, { parameters })).volumeId)).labels;
    const claim = (name: string) => ({
      'csi.storage.k8s.io/pvc/namespace': 'shop',
      'csi.storage.k8s.io/pvc/name': name,
    });
    expect(await labels('claimed', claim('db'))).toEqual({
      'kubernetes/claim': 'shop/db',
      'kubernetes/usage': 'filesystem:ReadWriteOnce',
    });
    expect(await labels('long claim', claim('x'.repeat(253)))).toMatchObject({
      'kubernetes/claim': `shop/${'x'.repeat(250)}`,
    });
    expect(await labels('half a claim', claim(''))).toEqual({});
  });
});

describe('DeleteVolume', () => {
  it('deletes a volume by its id, and not a later volume with its name', async () => {
    const volumeId = await createId('reused');
    await csi.controller.DeleteVolume({ volumeId });
    expect(await names('reused')).toEqual([]);
    await create('reused');
    for (const gone of [volumeId, 'reused', missingId()]) await csi.controller.DeleteVolume({ volumeId: gone });
    expect(await names('reused')).toEqual(['reused']);
  });

  it('refuses a protected volume, and moves any other to the trash once', async () => {
    const setRetention = async (retentionMs: number) =>
      void (await csi.api('setTrashRetention', { body: { retentionMs } }));
    await setRetention(3_600_000);
    onTestFinished(() => setRetention(0));
    const name = 'precious';
    const volumeId = await createId(name);
    await write(volumeId, 7);
    await csi.api('protectVolume', { name });
    await fails(csi.controller.DeleteVolume({ volumeId }), status.FAILED_PRECONDITION, 'is protected');
    await csi.api('unprotectVolume', { name });
    for (let attempt = 0; attempt < 2; attempt++) await csi.controller.DeleteVolume({ volumeId });
    expect(await names(name)).toEqual([]);
    await csi.api('restoreFromTrash', { name });
    expect(await firstByte(volumeId)).toBe(7);
  });

  it.each([MODE.writer, MODE.multiWriter])('refuses a volume that is published in mode %i', async (mode) => {
    const volumeId = await createId(`published-${mode}`);
    await publish(volumeId, block(mode));
    await fails(csi.controller.DeleteVolume({ volumeId }), status.FAILED_PRECONDITION, 'still published to n1');
    await csi.controller.ControllerUnpublishVolume({ volumeId, nodeId: 'n1' });
    await csi.controller.DeleteVolume({ volumeId });
    expect(await names(`published-${mode}`)).toEqual([]);
  });
});

describe('an id', () => {
  it('of another cluster never names the volume with the same number', async () => {
    const own = await createId('local');
    const volumeId = own.replace(csi.clusterId, FOREIGN_CLUSTER);
    await fails(csi.controller.DeleteVolume({ volumeId }), status.FAILED_PRECONDITION, 'another cluster');
    await fails(publish(volumeId), status.FAILED_PRECONDITION, 'another cluster');
    await fails(
      csi.controller.ListSnapshots({ sourceVolumeId: volumeId }),
      status.FAILED_PRECONDITION,
      'another cluster',
    );
    for (const malformed of [`x${own}`, `${own}x`]) await fails(publish(malformed), status.NOT_FOUND);
    expect((await csi.info(own)).hold.nodes).toEqual([]);
  });

  it('of a lost cluster is detached without an effect on the volume with the same number', async () => {
    const own = await createId('replacement');
    await publish(own);
    const { hold } = await csi.info(own);
    for (const nodeId of ['n1', ''])
      await csi.controller.ControllerUnpublishVolume({ volumeId: own.replace(csi.clusterId, FOREIGN_CLUSTER), nodeId });
    expect((await csi.info(own)).hold).toEqual(hold);
  });

  it('of a snapshot is not a volume, and the reverse', async () => {
    const volumeId = await createId('kind-volume');
    const { snapshotId } = await snapshot(volumeId, 'kind-snapshot');
    await csi.controller.DeleteVolume({ volumeId: snapshotId });
    await csi.controller.DeleteSnapshot({ snapshotId: volumeId });
    await fails(publish(snapshotId), status.NOT_FOUND);
    await fails(create('kind-clone', ofSnapshot(volumeId)), status.NOT_FOUND);
    expect(await names('kind-')).toEqual(['kind-snapshot', 'kind-volume']);
  });

  it('is not treated as deleted when its lookup fails', async () => {
    const volumeId = await createId('unreachable');
    const { controller } = await losingResponse(/^volumeInfo/);
    await fails(controller.DeleteVolume({ volumeId }), status.DEADLINE_EXCEEDED);
  });
});

it.each([
  ['DeleteVolume', 'volumeId'],
  ['ControllerPublishVolume', 'volumeId, nodeId'],
  ['ControllerUnpublishVolume', 'volumeId'],
  ['ControllerExpandVolume', 'volumeId, capacityRange'],
  ['ValidateVolumeCapabilities', 'volumeId, a volume capability'],
  ['CreateSnapshot', 'sourceVolumeId, name'],
  ['DeleteSnapshot', 'snapshotId'],
] as const)('%s requires %s', async (method, fields) => {
  await expect(csi.controller[method]()).rejects.toMatchObject({
    code: status.INVALID_ARGUMENT,
    details: `the request lacks ${fields}`,
  });
});

describe('publishing', () => {
  it.each([
    ['writer', 'exclusive'],
    ['reader', 'exclusive'],
    ['singleWriter', 'exclusive'],
    ['singleNodeMultiWriter', 'exclusive'],
    ['multiReader', 'shared'],
    ['multiSingleWriter', 'shared'],
    ['multiWriter', 'shared'],
  ] as const)('in access mode %s opens the volume %s and sticky, once', async (access, mode) => {
    const volumeId = await createId(access);
    await publish(volumeId, block(MODE[access]));
    const { hold } = await csi.info(volumeId);
    expect(hold).toMatchObject({ mode, nodes: ['n1'], sticky: ['n1'] });
    await publish(volumeId, block(MODE[access]));
    expect((await csi.info(volumeId)).hold).toEqual(hold);
  });

  it('never forces a volume away from another node', async () => {
    const volumeId = await createId('contended');
    const opens: unknown[] = [];
    const { controller, stop } = await serveDriver((id, ...rest) => {
      if (id !== 'openVolume') return csi.api(id, ...rest);
      opens.push((rest[0] as { body: unknown }).body);
      return Promise.reject(new ArchipelagoError('in-use', 'the volume is open at n1'));
    });
    onTestFinished(stop);
    await fails(
      controller.ControllerPublishVolume({ volumeId, nodeId: 'n2', volumeCapability: block() }),
      status.FAILED_PRECONDITION,
      'open at n1',
    );
    expect(opens).toEqual([{ node: 'n2', shared: false, sticky: true }]);
  });

  it('refuses an unknown volume, node or capability', async () => {
    const volumeId = await createId('unpublishable');
    await fails(publish(missingId()), status.NOT_FOUND);
    await fails(publish(volumeId, block(), 'n9'), status.NOT_FOUND, "no node 'n9'");
    await fails(publish(volumeId, fileSystem(MODE.multiWriter)), status.INVALID_ARGUMENT);
    await fails(
      csi.controller.ControllerPublishVolume({ volumeId, nodeId: 'n1' }),
      status.INVALID_ARGUMENT,
      'lacks a volume capability',
    );
    expect((await csi.info(volumeId)).hold.nodes).toEqual([]);
  });

  it.each(['n1', ''])("is undone for node '%s' only, and is idempotent", async (nodeId) => {
    const volumeId = await createId(`unpublish-${nodeId}`);
    await publish(volumeId);
    await csi.controller.ControllerUnpublishVolume({ volumeId, nodeId: 'n2' });
    expect((await csi.info(volumeId)).hold.nodes).toEqual(['n1']);
    for (const id of [volumeId, volumeId, missingId()])
      await csi.controller.ControllerUnpublishVolume({ volumeId: id, nodeId });
    expect((await csi.info(volumeId)).hold.nodes).toEqual([]);
  });

  it('fences a node that still has a client when it is unpublished', async () => {
    const volumeId = await createId('fenced');
    await publish(volumeId);
    await withNbd(volumeId, async (client) => {
      await client.write(0, Buffer.alloc(512, 1));
      await csi.controller.ControllerUnpublishVolume({ volumeId, nodeId: 'n1' });
      expect((await csi.info(volumeId)).hold).toMatchObject({ nodes: [], fenced: ['n1'] });
    });
  });
});

it('refuses access modes that the attacher cannot combine', async () => {
  const volumeCapabilities = [block(MODE.singleNodeMultiWriter), block(MODE.multiReader)];
  await fails(create('combined', { volumeCapabilities }), status.INVALID_ARGUMENT, 'ReadWriteOnce and ReadOnlyMany');
  expect(await names('combined')).toEqual([]);
  await create('combined', { volumeCapabilities: [...volumeCapabilities, block(MODE.multiWriter)] });
});

it('returns the snapshot of a deleted volume to a retry, and to no other call', async () => {
  const volumeId = await createId('short-lived');
  const first = await snapshot(volumeId, 'outliving');
  await csi.controller.DeleteVolume({ volumeId });
  expect(await snapshot(volumeId, 'outliving')).toEqual(first);
  await fails(snapshot(missingId(), 'outliving'), status.NOT_FOUND);
  await fails(snapshot(volumeId, 'too-late'), status.NOT_FOUND);
});

describe('ControllerExpandVolume', () => {
  it('grows a volume to a multiple of 512 bytes, and never shrinks it', async () => {
    const volumeId = await createId('growing');
    const expand = (capacityRange: ReturnType<typeof range>, volumeCapability = fileSystem()) =>
      csi.controller.ControllerExpandVolume({ volumeId, capacityRange, volumeCapability });
    const capacityBytes = 2 * MIB + 512;
    expect(await expand(range(2 * MIB + 1))).toEqual({ capacityBytes, nodeExpansionRequired: true });
    expect(await expand(range(MIB), block())).toEqual({ capacityBytes, nodeExpansionRequired: false });
    expect(await expand(range(MIB), fileSystem(MODE.multiReader))).toMatchObject({ nodeExpansionRequired: false });
    await fails(expand(range(MIB, MIB)), status.OUT_OF_RANGE);
    expect((await csi.info(volumeId)).size).toBe(capacityBytes);
    await fails(
      csi.controller.ControllerExpandVolume({ volumeId: missingId(), capacityRange: range(MIB) }),
      status.NOT_FOUND,
    );
  });
});

describe('ValidateVolumeCapabilities', () => {
  it.each([
    ['a device for writers on several nodes', block(MODE.multiWriter)],
    ['a file system for readers on several nodes', fileSystem(MODE.multiReader, 'xfs')],
    ['a file system for writers on one node', fileSystem(MODE.singleNodeMultiWriter, 'ext4')],
  ])('confirms %s', async (_, capability) => {
    const request = { volumeCapabilities: [capability], volumeContext: { a: 'b' }, parameters: { c: 'd' } };
    expect(
      await csi.controller.ValidateVolumeCapabilities({ volumeId: await createId('validated'), ...request }),
    ).toEqual({
      confirmed: { ...request, mutableParameters: {} },
      message: '',
    });
  });

  it.each([
    ['writes from two nodes', fileSystem(MODE.multiWriter)],
    ['writes from two nodes', fileSystem(MODE.multiSingleWriter)],
    ["file system 'zfs' is not supported", fileSystem(MODE.writer, 'zfs')],
    ['access mode is unknown', block(0)],
    ['access mode is unknown', block(8)],
    ['must be block or mount', { ...block(), block: null }],
  ])('does not confirm: %s', async (message, capability) => {
    const response = await csi.controller.ValidateVolumeCapabilities({
      volumeId: await createId('validated'),
      volumeCapabilities: [block(), capability],
    });
    expect(response).toEqual({ confirmed: null, message: expect.stringContaining(message) });
  });

  it('needs an existing volume', async () => {
    await fails(
      csi.controller.ValidateVolumeCapabilities({ volumeId: missingId(), volumeCapabilities: [block()] }),
      status.NOT_FOUND,
    );
  });
});

describe('a snapshot', () => {
  it('is created once, and deleted once', async () => {
    const sourceVolumeId = await createId('snapped');
    const made = await snapshot(sourceVolumeId, 'nightly');
    const createdMs = Date.parse((await csi.info(made.snapshotId)).createdAt);
    expect(made).toMatchObject({ sourceVolumeId, sizeBytes: MIB, readyToUse: true });
    expect(made.creationTime!.seconds * 1000 + made.creationTime!.nanos / 1e6).toBe(createdMs);
    expect(await snapshot(sourceVolumeId, 'nightly')).toEqual(made);
    await fails(snapshot(await createId('other source'), 'nightly'), status.ALREADY_EXISTS);
    await fails(snapshot(missingId(), 'weekly'), status.NOT_FOUND);
    for (let round = 0; round < 2; round++) await csi.controller.DeleteSnapshot({ snapshotId: made.snapshotId });
    expect(await names('nightly')).toEqual([]);
  });

  it('is restored once, with its data and at least its size', async () => {
    const volumeId = await createId('saved');
    await write(volumeId, 1);
    const source = ofSnapshot((await snapshot(volumeId, 'saved-1')).snapshotId);
    await write(volumeId, 2);
    const restored = await create('restored', { ...source, capacityRange: range(512) });
    expect(restored).toMatchObject({ capacityBytes: MIB, contentSource: source.volumeContentSource });
    expect(await firstByte(restored.volumeId)).toBe(1);
    expect(await create('restored', source)).toEqual(restored);
    expect(await create('restored larger', { ...source, capacityRange: range(2 * MIB) })).toMatchObject({
      capacityBytes: 2 * MIB,
    });
    await fails(create('restored smaller', { ...source, capacityRange: range(512, 512) }), status.OUT_OF_RANGE);
    await fails(create('saved', source), status.ALREADY_EXISTS);
  });
});

describe('a clone of a volume', () => {
  it('is created once, with the data of its source and no snapshot left', async () => {
    const volumeId = await createId('original');
    await write(volumeId, 7);
    const clone = await create('copy', { ...ofVolume(volumeId), capacityRange: range(512) });
    expect([clone.capacityBytes, await firstByte(clone.volumeId), await names('copy')]).toEqual([MIB, 7, ['copy']]);
    expect(await create('copy', ofVolume(volumeId))).toEqual(clone);
    await fails(create('copy', { ...ofVolume(volumeId), capacityRange: range(2 * MIB) }), status.ALREADY_EXISTS);
    await fails(create('copy', ofVolume(await createId('another original'))), status.ALREADY_EXISTS);
    expect(await names('copy')).toEqual(['copy']);
  });

  it.each(['snapshotVolume', 'cloneSnapshot', 'labelVolume'])(
    'is finished by a retry after the response to %s was lost',
    async (operation) => {
      const source = ofVolume(await createId('retried original'));
      const name = `after-${operation}`;
      await fails(create(name, source, await losingResponse(new RegExp(`^${operation}`))), status.DEADLINE_EXCEEDED);
      const clone = await create(name, source);
      expect([await create(name, source), await names(name)]).toEqual([clone, [name]]);
    },
  );

  it('is not attempted when the lookup of an earlier attempt fails', async () => {
    const source = ofVolume(await createId('retried original'));
    await create('looked-up', source);
    await fails(create('looked-up', source, await losingResponse(/^volumeInfo .*looked-up/)), status.DEADLINE_EXCEEDED);
  });
});

describe('lists', () => {
  it('return each volume once across pages, and no snapshots', async () => {
    await snapshot(await createId('listed'), 'listed-snapshot');
    const volumes = (await csi.api('listVolumes')).filter(({ kind }) => kind === 'volume');
    const expected = volumes.map(({ id, size }) => ({
      volume: { volumeId: `${csi.clusterId}-${id}`, capacityBytes: size },
    }));
    expect(await csi.controller.ListVolumes()).toMatchObject({ entries: expected, nextToken: '' });
    const first = await csi.controller.ListVolumes({ maxEntries: 1 });
    expect(first.entries).toMatchObject(expected.slice(0, 1));
    const rest = await csi.controller.ListVolumes({ maxEntries: expected.length - 1, startingToken: first.nextToken });
    expect(rest).toMatchObject({ entries: expected.slice(1), nextToken: '' });
    await fails(csi.controller.ListVolumes({ startingToken: 'invalid' }), status.ABORTED);
  });

  it('find snapshots by id and by source, also when the source is deleted', async () => {
    const sourceVolumeId = await createId('history');
    const entries = [
      { snapshot: await snapshot(sourceVolumeId, 'history-1') },
      { snapshot: await snapshot(sourceVolumeId, 'history-2') },
    ];
    await snapshot(await createId('unrelated'), 'unrelated-1');
    await csi.controller.DeleteVolume({ volumeId: sourceVolumeId });
    const list = csi.controller.ListSnapshots;
    expect((await list()).entries).toEqual(expect.arrayContaining(entries));
    const first = await list({ sourceVolumeId, maxEntries: 1 });
    const second = await list({ sourceVolumeId, startingToken: first.nextToken });
    expect([first.entries, second.entries]).toEqual([[entries[0]], [entries[1]]]);
    expect((await list({ snapshotId: entries[1]!.snapshot.snapshotId })).entries).toEqual([entries[1]]);
    for (const request of [
      { snapshotId: missingId() },
      { sourceVolumeId: missingId() },
      { sourceVolumeId: 'unknown' },
    ]) {
      expect((await list(request)).entries).toEqual([]);
    }
  });
});

it('reports the free space of the store', async () => {
  const view = await csi.api('clusterStatus');
  let availableBytes: number | null = 0;
  const { controller, stop } = await serveDriver(
    async <Value>() => ({ ...view, store: { ...view.store, availableBytes } }) as Value,
  );
  onTestFinished(stop);
  for (availableBytes of [0, 2 ** 40, null]) {
    expect(await controller.GetCapacity()).toEqual({ availableCapacity: availableBytes ?? Number.MAX_SAFE_INTEGER });
  }
});
