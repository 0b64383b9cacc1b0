/**
 * The CSI node service over gRPC, against a real daemon. Block devices and mounts need root, so tables in memory
 * replace the kernel's.
 */
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { status } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { ArchipelagoError, type Clock } from '../../../src/base/index.ts';
import { nodeService } from '../../../src/integrations/csi/node.ts';
import type { FileSystemMount } from '../../../src/integrations/host-device/file-systems.ts';
import type { AttachRequest, HostDevices } from '../../../src/integrations/host-device/host-devices.ts';
import type { Mount } from '../../../src/integrations/host-device/mounts.ts';
import { block, fileSystem, MIB, MODE, range, shareDriver } from './driver.ts';

const host = vi.hoisted(() => ({
  directory: '',
  mounts: [] as (Mount & { options: readonly string[] })[],
  attach: vi.fn(async ({ id }: AttachRequest) => ({ device: `/dev/fake${id}` })),
  detach: vi.fn(async (_id: string) => undefined),
  use: (_id: string, _device: string, work: () => Promise<void>) => work(),
  removeMountCopies: async () => true,
  mountVolume: vi.fn(async (_request: FileSystemMount) => undefined),
  growFileSystem: vi.fn(async () => undefined),
  sizeOf: vi.fn(async (_device: string) => 0),
}));

vi.mock('../../../src/integrations/host-device/host-devices.ts', () => ({ openHostDevices: () => host }));
vi.mock('../../../src/integrations/host-device/private-directory.ts', () => ({
  makePrivateDirectory: async () => undefined,
}));
vi.mock('../../../src/integrations/host-device/file-systems.ts', () => ({
  growFileSystem: host.growFileSystem,
  sizeOf: host.sizeOf,
  async mountVolume(_ask: unknown, request: FileSystemMount) {
    await host.mountVolume(request);
    host.mounts.push({
      path: request.path,
      source: request.device,
      device: request.device,
      root: '/',
      fileSystem: 'xfs',
      options: [],
    });
  },
}));
vi.mock('../../../src/integrations/host-device/mounts.ts', () => {
  const mountAt = async (path: string) => host.mounts.findLast((each) => each.path === path) ?? null;
  return {
    mountAt,
    mounts: async () => host.mounts,
    realPath: async (path: string) => path,
    async mount(source: string, path: string, options: readonly string[]) {
      const origin = (await mountAt(source)) ?? {
        source: 'devtmpfs',
        device: 'devtmpfs',
        root: source,
        fileSystem: 'devtmpfs',
      };
      host.mounts.push({ ...origin, path, options });
    },
    async unmount(path: string) {
      host.mounts = host.mounts.filter((each) => each.path !== path);
    },
  };
});
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  const moved = (path: string) => path.replace(/^\/run\//, `${host.directory}/run/`);
  const isDevice = (path: string) => host.mounts.some((each) => each.path === path && each.fileSystem === 'devtmpfs');
  return {
    ...real,
    mkdir: (path: string, options: object) => real.mkdir(moved(path), options),
    rmdir: (path: string) => real.rmdir(moved(path)),
    stat: async (path: string) => (isDevice(path) ? { isBlockDevice: () => true } : real.stat(path)),
    statfs: async () => ({ bsize: 4096, blocks: 100, bfree: 30, bavail: 20, files: 50, ffree: 45 }),
  };
});

const csi = shareDriver();
let volumes = 0;

beforeEach(() => {
  host.directory = mkdtempSync(join(tmpdir(), 'arch-kubelet-'));
  host.mounts = [];
  vi.resetAllMocks();
});
afterEach(() => rmSync(host.directory, { recursive: true }));

const at = (name: string) => join(host.directory, name);
const mounted = () => host.mounts.map(({ path }) => path);
const fails = (call: Promise<unknown>, code: status, details = '') =>
  expect(call).rejects.toMatchObject({ code, details: expect.stringContaining(details) });

/** A new volume that the controller has published to this node. */
async function published(volumeCapability = fileSystem()) {
  const name = `volume-${++volumes}`;
  const { volume } = await csi.controller.CreateVolume({
    name,
    volumeCapabilities: [block()],
    capacityRange: range(MIB),
  });
  const { volumeId } = volume!;
  await csi.controller.ControllerPublishVolume({ volumeId, nodeId: 'n1', volumeCapability });
  const { id, hold } = await csi.info(volumeId);
  const request = { volumeId, volumeCapability, stagingTargetPath: at(`${name}-staging`) };
  return {
    ...request,
    id,
    device: `/dev/fake${id}`,
    attaching: { id, name, opening: hold.openings['n1'] },
    stage: () => csi.node.NodeStageVolume(request),
    publish: (pod: string, readonly = false) =>
      csi.node.NodePublishVolume({ ...request, targetPath: at(pod), readonly }),
    unpublish: (pod: string) => csi.node.NodeUnpublishVolume({ volumeId, targetPath: at(pod) }),
  };
}

it('reports its node and its cluster', async () => {
  expect(await csi.node.NodeGetInfo()).toEqual({
    nodeId: 'n1',
    accessibleTopology: { segments: { 'csi.archipelago/cluster': csi.clusterId } },
  });
});

it.each([
  ['NodeStageVolume', 'the staging path'],
  ['NodeUnstageVolume', 'the staging path'],
  ['NodePublishVolume', 'the target path'],
  ['NodeUnpublishVolume', 'the target path'],
  ['NodeGetVolumeStats', 'the path'],
  ['NodeExpandVolume', 'the path'],
] as const)('%s requires a volume and %s', async (method, field) => {
  await expect(csi.node[method]()).rejects.toMatchObject({
    code: status.INVALID_ARGUMENT,
    details: `the request lacks volumeId, ${field}`,
  });
});

describe('staging', () => {
  it.each([
    ['writer', false],
    ['reader', true],
    ['multiReader', true],
  ] as const)('in access mode %s attaches the current open of the volume, and mounts it', async (access, readOnly) => {
    const {
      stage,
      attaching,
      device,
      stagingTargetPath: path,
    } = await published(fileSystem(MODE[access], 'xfs', ['noatime']));
    await stage();
    expect(host.attach.mock.calls).toEqual([[{ ...attaching, readOnly, isForMount: true }]]);
    expect(host.mountVolume.mock.calls).toMatchObject([
      [{ device, path, fileSystem: 'xfs', readOnly, options: ['noatime'] }],
    ]);
    expect(statSync(path).isDirectory()).toBe(true);
  });

  it('never formats or mounts a block volume', async () => {
    await (await published(block())).stage();
    expect([host.attach.mock.calls.length, host.mountVolume.mock.calls]).toEqual([1, []]);
  });

  it('creates no device for a late call, a missing volume or an unsupported capability', async () => {
    const { volumeId, stagingTargetPath, stage, publish } = await published(block());
    const unsupported = {
      volumeId,
      stagingTargetPath,
      targetPath: at('pod'),
      volumeCapability: fileSystem(MODE.multiWriter),
    };
    await fails(csi.node.NodeStageVolume(unsupported), status.INVALID_ARGUMENT);
    await fails(csi.node.NodePublishVolume(unsupported), status.INVALID_ARGUMENT);
    await csi.controller.ControllerUnpublishVolume({ volumeId });
    await fails(stage(), status.FAILED_PRECONDITION, 'not published to node n1');
    await fails(publish('pod'), status.FAILED_PRECONDITION, 'not published to node n1');
    await csi.controller.DeleteVolume({ volumeId });
    await fails(stage(), status.NOT_FOUND);
    expect(host.attach).not.toHaveBeenCalled();
  });

  it('replaces the mount of an earlier open, and keeps the mount after any other error', async () => {
    const { stage, stagingTargetPath } = await published();
    await stage();
    host.attach.mockRejectedValueOnce(new ArchipelagoError('io-error', 'no device'));
    await fails(stage(), status.INTERNAL, 'no device');
    expect(mounted()).toEqual([stagingTargetPath]);
    const stale = host.mounts[0];
    host.attach.mockRejectedValueOnce(new ArchipelagoError('in-use', 'the device of an earlier open is mounted'));
    await stage();
    expect(mounted()).toEqual([stagingTargetPath]);
    expect(host.mounts[0]).not.toBe(stale);
  });

  it('is undone after a final error, unless a pod uses the volume', async () => {
    const { stage, publish, unpublish, id, stagingTargetPath } = await published();
    host.mountVolume.mockRejectedValueOnce(new ArchipelagoError('unavailable', 'no quorum'));
    await fails(stage(), status.UNAVAILABLE);
    await stage();
    await publish('pod');
    host.mountVolume.mockRejectedValue(new ArchipelagoError('io-error', 'bad option'));
    await fails(stage(), status.INTERNAL);
    expect([mounted(), host.detach.mock.calls]).toEqual([[stagingTargetPath, at('pod')], []]);
    await unpublish('pod');
    host.detach.mockRejectedValueOnce(new ArchipelagoError('in-use', 'udev has it open'));
    for (let attempt = 0; attempt < 2; attempt++) await fails(stage(), status.INTERNAL, 'bad option');
    expect([mounted(), host.detach.mock.calls.map(([each]) => each)]).toEqual([[], [id, id]]);
  });

  it('is undone by unmounting, then detaching; an unknown id detaches nothing', async () => {
    const { stage, volumeId, id, stagingTargetPath } = await published();
    await stage();
    host.detach.mockImplementation(async () => void expect(mounted()).toEqual([]));
    for (const each of [volumeId, volumeId, 'unknown'])
      await csi.node.NodeUnstageVolume({ volumeId: each, stagingTargetPath });
    expect(host.detach.mock.calls).toEqual(Array(2).fill([id, csi.clusterId]));
  });
});

describe('publishing to a pod', () => {
  it('binds the staged file system once per pod, read-only on request', async () => {
    const { stage, publish, unpublish, device, stagingTargetPath } = await published();
    await stage();
    for (const pod of ['a', 'a', 'b']) await publish(pod, pod === 'b');
    expect(
      host.mounts
        .slice(1)
        .map(({ path, source, options }) => [path, source, options.includes('bind'), options.includes('ro')]),
    ).toEqual([
      [at('a'), device, true, false],
      [at('b'), device, true, true],
    ]);
    expect(statSync(at('a')).isDirectory()).toBe(true);
    for (const pod of ['a', 'a']) await unpublish(pod);
    expect([mounted(), existsSync(at('a'))]).toEqual([[stagingTargetPath, at('b')], false]);
  });

  it('stages the file system again if it is of an earlier open, unless a pod still uses it', async () => {
    const { stage, publish, unpublish, stagingTargetPath } = await published();
    const earlierOpen = new ArchipelagoError('in-use', 'the device of an earlier open is mounted');
    await stage();
    await publish('old');
    const [stale] = host.mounts;
    host.attach.mockRejectedValueOnce(earlierOpen);
    await fails(publish('new'), status.FAILED_PRECONDITION, 'earlier open');
    expect(host.mounts[0]).toBe(stale);
    await unpublish('old');
    host.attach.mockRejectedValueOnce(earlierOpen);
    await publish('new');
    expect(mounted()).toEqual([stagingTargetPath, at('new')]);
    expect(host.mounts[0]).not.toBe(stale);
  });

  it('binds a device to a file, and removes that file', async () => {
    const { publish, unpublish, device } = await published(block());
    await publish('pods/a');
    expect([host.mounts, statSync(at('pods/a')).isFile()]).toMatchObject([
      [{ path: at('pods/a'), root: device }],
      true,
    ]);
    await unpublish('pods/a');
    expect([mounted(), existsSync(at('pods/a'))]).toEqual([[], false]);
  });

  it('needs a staged file system', async () => {
    const { publish, volumeId, volumeCapability } = await published();
    await fails(publish('a'), status.FAILED_PRECONDITION, 'nothing is staged');
    await fails(
      csi.node.NodePublishVolume({ volumeId, volumeCapability, targetPath: at('a') }),
      status.INVALID_ARGUMENT,
      'the staging path',
    );
    expect(mounted()).toEqual([]);
  });

  it.each([
    ['file system', fileSystem],
    ['device', block],
  ])('gives a single-writer %s to one pod at a time', async (_, capability) => {
    const [other, volume] = [
      await published(capability(MODE.singleWriter)),
      await published(capability(MODE.singleWriter)),
    ];
    await other.stage();
    await other.publish('other');
    await volume.stage();
    await volume.publish('a');
    await fails(volume.publish('b'), status.FAILED_PRECONDITION, at('a'));
    expect([mounted().includes(at('b')), existsSync(at('b'))]).toEqual([false, false]);
    await volume.unpublish('a');
    await volume.publish('b');
  });

  it('never deletes files at the target path', async () => {
    mkdirSync(at('a'));
    writeFileSync(at('a/data'), '');
    await fails(csi.node.NodeUnpublishVolume({ volumeId: 'any', targetPath: at('a') }), status.INTERNAL);
    expect(existsSync(at('a/data'))).toBe(true);
  });
});

describe('a mounted volume', () => {
  async function inPod(capability: ReturnType<typeof block>) {
    const volume = await published(capability);
    await volume.stage();
    await volume.publish('pod');
    host.sizeOf.mockResolvedValue(MIB);
    return {
      device: volume.device,
      request: { volumeId: volume.volumeId, volumePath: at('pod'), capacityRange: range(MIB) },
    };
  }

  it('reports the bytes and inodes of its file system', async () => {
    const { request } = await inPod(fileSystem());
    expect((await csi.node.NodeGetVolumeStats(request)).usage).toEqual([
      { unit: 1, total: 100 * 4096, used: 70 * 4096, available: 20 * 4096 },
      { unit: 2, total: 50, used: 5, available: 45 },
    ]);
  });

  it('reports the size of its device, and has no file system to grow', async () => {
    const { request } = await inPod(block());
    expect((await csi.node.NodeGetVolumeStats(request)).usage).toEqual([
      { unit: 1, total: MIB, used: 0, available: 0 },
    ]);
    expect(await csi.node.NodeExpandVolume(request)).toEqual({ capacityBytes: MIB });
    expect([host.sizeOf.mock.lastCall, host.growFileSystem.mock.calls]).toEqual([[at('pod')], []]);
  });

  it('is not found at a path without a mount', async () => {
    const request = { volumeId: (await published()).volumeId, volumePath: host.directory };
    await fails(csi.node.NodeGetVolumeStats(request), status.NOT_FOUND);
    await fails(csi.node.NodeExpandVolume(request), status.NOT_FOUND);
  });

  it('grows its file system when the device has the size of the volume', async () => {
    const { request, device } = await inPod(fileSystem());
    await fails(csi.node.NodeExpandVolume({ ...request, capacityRange: range(MIB + 1) }), status.OUT_OF_RANGE);
    host.sizeOf.mockResolvedValueOnce(512);
    expect(await csi.node.NodeExpandVolume(request)).toEqual({ capacityBytes: MIB });
    expect([host.sizeOf.mock.calls, host.growFileSystem.mock.calls]).toEqual([
      [[device], [device]],
      [[device, at('pod'), 'xfs']],
    ]);
  });

  it('keeps its file system if all its mounts are read-only', async () => {
    const { request } = await inPod(fileSystem());
    host.mounts = host.mounts.map((each) => ({ ...each, options: ['ro'] }));
    expect(await csi.node.NodeExpandVolume(request)).toEqual({ capacityBytes: MIB });
    expect(host.growFileSystem).not.toHaveBeenCalled();
  });

  it('is not grown when the device keeps its old size', async () => {
    const { request } = await inPod(fileSystem());
    host.sizeOf.mockResolvedValue(512);
    let nowMs = 0;
    const clock: Clock = {
      nowMs: () => nowMs,
      wallMs: () => nowMs,
      setTimer(delayMs, callback) {
        nowMs += delayMs;
        const immediate = setImmediate(callback);
        return { cancel: () => clearImmediate(immediate) };
      },
    };
    const service = nodeService({
      api: csi.api,
      devices: host as unknown as HostDevices,
      clock,
      nodeIds: null as never,
    });
    await expect(service.NodeExpandVolume(request)).rejects.toMatchObject({ status: status.UNAVAILABLE });
    expect(host.growFileSystem).not.toHaveBeenCalled();
  });
});

describe('a file system for readers on several nodes', () => {
  const create = async (name: string, capability = fileSystem(MODE.multiReader, 'xfs')) =>
    (await csi.controller.CreateVolume({ name, volumeCapabilities: [capability], capacityRange: range(MIB) })).volume!
      .volumeId;
  const holdOf = async (name: string) => (await csi.api('volumeInfo', { name })).hold;

  it('is mounted for writing once under an exclusive open, so that its journal is replayed', async () => {
    let hold = null as Awaited<ReturnType<typeof holdOf>> | null;
    host.mountVolume.mockImplementation(async () => {
      hold = await holdOf('prepared');
    });
    const volumeId = await create('prepared');
    const { id } = await csi.info(volumeId);
    expect(hold).toMatchObject({ mode: 'exclusive', sticky: ['n1'] });
    expect(host.attach.mock.calls).toEqual([
      [{ id, name: 'prepared', readOnly: false, opening: hold?.openings['n1'] }],
    ]);
    expect(host.mountVolume.mock.calls).toMatchObject([[{ readOnly: false, fileSystem: 'xfs' }]]);
    expect([mounted(), host.detach.mock.calls, (await holdOf('prepared')).nodes]).toEqual([[], [[id]], []]);

    await csi.controller.ControllerPublishVolume({
      volumeId,
      nodeId: 'n1',
      volumeCapability: fileSystem(MODE.multiReader),
    });
    await create('prepared');
    expect([host.attach.mock.calls.length, (await holdOf('prepared')).mode]).toEqual([1, 'shared']);
  });

  it('is detached and closed after a transient failure', async () => {
    host.mountVolume.mockRejectedValueOnce(new ArchipelagoError('unavailable', 'no quorum'));
    await fails(create('interrupted'), status.UNAVAILABLE);
    expect([host.detach.mock.calls.length, (await holdOf('interrupted')).nodes]).toEqual([1, []]);
  });

  it('is removed after a final failure, unless it existed before the claim', async () => {
    await create('existing');
    host.mountVolume.mockRejectedValueOnce(new ArchipelagoError('unavailable', 'no quorum'));
    await fails(create('retried'), status.UNAVAILABLE);
    host.mountVolume.mockRejectedValue(new ArchipelagoError('conflict', 'it has ext4 on it'));
    for (const name of ['refused', 'retried', 'existing'])
      await fails(create(name), status.FAILED_PRECONDITION, 'it has ext4 on it');
    for (const name of ['refused', 'retried']) await expect(holdOf(name)).rejects.toMatchObject({ code: 'not-found' });
    expect((await holdOf('existing')).nodes).toEqual([]);
  });

  it('is the only kind of volume that the controller mounts', async () => {
    for (const capability of [block(MODE.multiReader), fileSystem(MODE.reader), fileSystem()])
      await create('unprepared', capability);
    expect(host.attach).not.toHaveBeenCalled();
  });
});
