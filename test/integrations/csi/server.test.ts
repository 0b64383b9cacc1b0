/**
 * The parts of the CSI driver that need no daemon: its socket, identity, error codes, call ordering, paging and wire
 * format.
 */
import { statSync } from 'node:fs';
import { status } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { ArchipelagoError, type ErrorCode, nextTurn } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { CallQueues } from '../../../src/integrations/csi/call-queues.ts';
import { failureOf } from '../../../src/integrations/csi/errors.ts';
import { list } from '../../../src/integrations/csi/lists.ts';
import { SERVICES } from '../../../src/integrations/csi/messages.ts';
import type { Message } from '../../../src/integrations/csi/protobuf.ts';
import { type DriverOptions, startDriver } from '../../../src/integrations/csi/server.ts';
import { waitFor } from '../../support/wait.ts';
import { serveDriver } from './driver.ts';

const noNode = () => Promise.reject(new ArchipelagoError('unavailable', 'no node', { hint: 'start one' }));
const idOf = (number: number) => `${'a'.repeat(32)}-${number}`;

async function serve(api: AdminRequest = noNode, mode?: DriverOptions['mode'], options?: Partial<DriverOptions>) {
  const driver = await serveDriver(api, mode, options);
  onTestFinished(driver.stop);
  return driver;
}

describe('the socket', () => {
  it('is accessible only to its owner', async () => {
    expect(statSync((await serve()).socket).mode & 0o777).toBe(0o600);
  });

  it.each(['tcp://127.0.0.1:1', 'unix:relative.sock', 'csi.sock'])('is not %s', async (endpoint) => {
    const started = startDriver({
      endpoint,
      mode: 'both',
      version: '1',
      clock: systemClock,
      client: noNode,
      note: () => undefined,
    });
    await expect(started).rejects.toMatchObject({ code: 'invalid-argument' });
  });

  it.each([
    ['controller', [status.OK, status.OK, status.OK, status.UNIMPLEMENTED]],
    ['node', [status.OK, status.UNIMPLEMENTED, status.UNIMPLEMENTED, status.OK]],
  ] as const)('serves only the services of mode %s', async (mode, codes) => {
    const { identity, controller, groups, node } = await serve(noNode, mode);
    const results = await Promise.allSettled([
      identity.GetPluginInfo(),
      controller.ControllerGetCapabilities(),
      groups.GroupControllerGetCapabilities(),
      node.NodeGetCapabilities(),
    ]);
    expect(results.map((result) => (result.status === 'fulfilled' ? status.OK : result.reason.code))).toEqual(codes);
  });
});

describe('the driver', () => {
  it('announces its name, version and capabilities', async () => {
    const { identity, controller, groups, node } = await serve();
    expect(await identity.GetPluginInfo()).toEqual({ name: 'csi.archipelago', vendorVersion: '1.2.3' });
    expect((await identity.GetPluginCapabilities()).capabilities).toMatchObject([
      { service: { type: 1 } },
      { service: { type: 2 } },
      { service: { type: 3 } },
      { volumeExpansion: { type: 1 } },
    ]);
    expect((await controller.ControllerGetCapabilities()).capabilities.map(({ rpc }) => rpc?.type)).toEqual([
      1, 2, 3, 4, 5, 6, 7, 9, 13, 14,
    ]);
    expect(await groups.GroupControllerGetCapabilities()).toEqual({ capabilities: [{ rpc: { type: 1 } }] });
    expect((await node.NodeGetCapabilities()).capabilities.map(({ rpc }) => rpc?.type)).toEqual([1, 2, 3, 4, 5]);
  });

  it('is ready only while its node is ready', async () => {
    let isReady = false;
    const api = async () => (isReady ? {} : noNode());
    const { identity } = await serve(api as AdminRequest);
    expect(await identity.Probe()).toEqual({ ready: { value: false } });
    isReady = true;
    expect(await identity.Probe()).toEqual({ ready: { value: true } });
  });

  it('logs changes and failures, but no successful query', async () => {
    const { identity, controller, notes } = await serve();
    await identity.GetPluginInfo();
    await controller.DeleteVolume({ volumeId: 'unknown' });
    await expect(controller.GetCapacity()).rejects.toMatchObject({
      code: status.UNAVAILABLE,
      details: 'no node (start one)',
    });
    expect(notes.map((line) => line.replace(/, after \d+ ms$/, ''))).toEqual([
      'DeleteVolume unknown: done',
      'GetCapacity : failed with 14: no node (start one)',
    ]);
  });
});

describe('a driver whose node is down', () => {
  async function watched(mode: DriverOptions['mode']) {
    const clock = new ManualClock();
    const node = { isReady: false };
    const losses: string[] = [];
    const api = (async () => (node.isReady ? {} : noNode())) as AdminRequest;
    const { identity } = await serve(api, mode, { clock, onNodeLost: ({ message }) => losses.push(message) });
    const pass = async (seconds: number, isReady: boolean) => {
      node.isReady = isReady;
      for (let second = 0; second < seconds; second++) {
        clock.advance(1000);
        await nextTurn();
      }
    };
    return { identity, node, losses, pass };
  }

  it('ends as a controller, but not before the node was first ready, nor during a restart', async () => {
    const { identity, losses, pass } = await watched('controller');
    await pass(60, false);
    for (let restart = 0; restart < 3; restart++) {
      await pass(4, true);
      await pass(16, false);
    }
    expect([losses, await identity.Probe()]).toEqual([[], { ready: { value: false } }]);
    await pass(6, false);
    expect(losses).toEqual(['the node has not been ready for 20 seconds']);
    await expect(identity.Probe()).rejects.toMatchObject({
      code: expect.toBeOneOf([status.UNAVAILABLE, status.CANCELLED]),
    });
  });

  it("ends as a controller if only a sidecar's Probe has found the node ready", async () => {
    const { identity, node, losses, pass } = await watched('controller');
    node.isReady = true;
    await identity.Probe();
    await pass(22, false);
    expect(losses).toHaveLength(1);
  });

  it.each(['node', 'both'] as const)('keeps serving in mode %s, because unmounting needs no node', async (mode) => {
    const { identity, node, losses, pass } = await watched(mode);
    node.isReady = true;
    await identity.Probe();
    await pass(60, false);
    expect([losses, await identity.Probe()]).toEqual([[], { ready: { value: false } }]);
  });
});

it.each<[ErrorCode, keyof typeof status]>([
  ['invalid-argument', 'INVALID_ARGUMENT'],
  ['not-found', 'NOT_FOUND'],
  ['exists', 'ALREADY_EXISTS'],
  ['in-use', 'FAILED_PRECONDITION'],
  ['read-only', 'FAILED_PRECONDITION'],
  ['conflict', 'FAILED_PRECONDITION'],
  ['already-running', 'FAILED_PRECONDITION'],
  ['removed', 'FAILED_PRECONDITION'],
  ['stale-epoch', 'UNAVAILABLE'],
  ['unavailable', 'UNAVAILABLE'],
  ['timeout', 'DEADLINE_EXCEEDED'],
  ['no-space', 'RESOURCE_EXHAUSTED'],
  ['corrupt', 'DATA_LOSS'],
  ['unsupported-version', 'UNIMPLEMENTED'],
  ['forbidden', 'PERMISSION_DENIED'],
  ['io-error', 'INTERNAL'],
  ['internal', 'INTERNAL'],
])('reports the error %s as %s', (code, name) => {
  expect(failureOf(new ArchipelagoError(code, 'why'), 'a call')).toEqual({ code: status[name], details: 'why' });
});

describe('changes to one volume', () => {
  it('wait for each other, but queries and other volumes do not wait', async () => {
    const gate = Promise.withResolvers<void>();
    let inFlight = 0;
    const { controller } = await serve(async () => {
      inFlight++;
      await gate.promise;
      return noNode();
    });
    const volumeId = idOf(1);
    const calls = Promise.allSettled([
      controller.DeleteVolume({ volumeId }),
      controller.ControllerUnpublishVolume({ volumeId }),
      controller.ValidateVolumeCapabilities({
        volumeId,
        volumeCapabilities: [{ block: {}, mount: null, accessMode: null }],
      }),
      controller.DeleteVolume({ volumeId: idOf(2) }),
      controller.DeleteSnapshot({ snapshotId: idOf(3) }),
      controller.DeleteSnapshot({ snapshotId: idOf(4) }),
      controller.CreateSnapshot({ sourceVolumeId: idOf(5), name: 'a' }),
      controller.CreateSnapshot({ sourceVolumeId: idOf(5), name: 'b' }),
    ]);
    onTestFinished(() => gate.resolve());
    // The calls share one connection, so all earlier ones have arrived when this one returns.
    await controller.ControllerGetCapabilities();
    await waitFor(() => expect(inFlight).toBeGreaterThanOrEqual(7));
    expect(inFlight).toBe(7);
    gate.resolve();
    await calls;
    expect(inFlight).toBe(8);
  });

  it('are aborted beyond 8 in the queue, and accepted again afterwards', async () => {
    const calls = new CallQueues();
    const gates = Array.from({ length: 8 }, () => Promise.withResolvers<void>());
    const queued = Promise.allSettled(gates.map((gate) => calls.run('a', () => gate.promise)));
    await expect(calls.run('a', async () => 1)).rejects.toMatchObject({ status: status.ABORTED });
    gates[0]!.reject(new Error('failed'));
    await nextTurn();
    let hasRun = false;
    const last = calls.run('a', async () => (hasRun = true));
    await nextTurn();
    expect(hasRun).toBe(false);
    for (const gate of gates) gate.resolve();
    await last;
    expect((await queued).map((result) => result.status)).toEqual(['rejected', ...Array(7).fill('fulfilled')]);
    expect(hasRun).toBe(true);
  });
});

it('lists across the pages of the admin API, also across a page without a match', async () => {
  const all = Array.from({ length: 2500 }, (_, index) => ({
    name: String(index).padStart(4, '0'),
    kind: index < 1500 ? 'snapshot' : 'volume',
  }));
  const api = (async (_id: string, { query }: { query: { after?: string; limit: number } }) =>
    all.filter(({ name }) => name > (query.after ?? '')).slice(0, query.limit)) as AdminRequest;
  expect(await list(api, 'volume', { maxEntries: 0, startingToken: '' })).toEqual({
    found: all.slice(1500),
    nextToken: '',
  });
  const { found, nextToken } = await list(api, 'snapshot', { maxEntries: 1200, startingToken: '' });
  expect(found).toEqual(all.slice(0, 1200));
  expect(await list(api, 'snapshot', { maxEntries: 1200, startingToken: nextToken })).toEqual({
    found: all.slice(1200, 1500),
    nextToken: '',
  });
});

// The other tests use one set of definitions on both ends, so they cannot notice a wrong field number.
it('keeps the field numbers of the CSI specification', () => {
  const capability = { mount: { fsType: 'f', mountFlags: ['o'] }, accessMode: { mode: 1 } };
  const topology = { segments: { k: 'v' } };
  const volume = {
    capacityBytes: 2,
    volumeId: 'v',
    contentSource: { snapshot: { snapshotId: 's' } },
    accessibleTopology: [topology],
  };
  const snapshot = {
    sizeBytes: 3,
    snapshotId: 's',
    sourceVolumeId: 'o',
    creationTime: { seconds: 4, nanos: 5 },
    readyToUse: true,
  };
  const confirmed = {
    volumeContext: { c: 'x' },
    volumeCapabilities: [{ block: {} }],
    parameters: { p: 'y' },
    mutableParameters: { i: 'j' },
  };
  // Each message uses only the fields that it declares.
  const fields = {
    ...{
      name: 'n',
      vendorVersion: 'w',
      volumeId: 'v',
      nodeId: 'd',
      snapshotId: 's',
      sourceVolumeId: 'o',
      message: 'm',
      ...confirmed,
    },
    ...{
      stagingTargetPath: 'g',
      targetPath: 't',
      volumePath: 'p',
      readonly: true,
      volumeCapability: capability,
      ready: { value: true },
    },
    ...{
      capacityRange: { requiredBytes: 6, limitBytes: 7 },
      capacityBytes: 8,
      availableCapacity: 9,
      nodeExpansionRequired: true,
    },
    ...{
      maxEntries: 10,
      startingToken: 'a',
      nextToken: 'z',
      entries: [{ volume, snapshot }],
      volume,
      snapshot,
      confirmed,
    },
    ...{
      volumeContentSource: { volume: { volumeId: 'v' } },
      accessibleTopology: topology,
      usage: [{ available: 11, total: 12, used: 13, unit: 1 }],
    },
    ...{
      sourceVolumeIds: ['o', 'q'],
      groupSnapshotId: 'G',
      snapshotIds: ['s', 'u'],
      groupSnapshot: { ...snapshot, groupSnapshotId: 'G', snapshots: [{ groupSnapshotId: 'G' }] },
    },
    volumeCondition: { abnormal: true, message: 'c' },
    capabilities: [{ rpc: { type: 1 }, service: { type: 2 } }, { volumeExpansion: { type: 1 } }],
  };
  const calls = Object.values(SERVICES).flatMap(
    (service): [string, Record<'request' | 'response', Message<unknown>>][] => Object.entries(service),
  );
  const lines = calls.map(([name, { request, response }]) =>
    `${name} ${request.encode(fields).toString('hex')} -> ${response.encode(fields).toString('hex')}`.trimEnd(),
  );
  expect(lines.join('\n')).toMatchSnapshot();
});
