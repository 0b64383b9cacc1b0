/** Host devices: they reconnect after a resize, and wait through outages. */
import { expect, it } from 'vitest';
import { ArchipelagoError, type Clock } from '../../../src/base/index.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { RamVolume } from './ram-device.ts';
import { noise, RawClient, requestHeader, serve, turns, until } from './support.ts';

const MIB = 1024 * 1024;

/** A clock whose timers run on demand. */
class SteppedClock implements Clock {
  now = 1;
  timers: { atMs: number; run: () => void }[] = [];
  nowMs = () => this.now;
  wallMs = () => this.now;

  setTimer(delayMs: number, run: () => void) {
    const timer = { atMs: this.now + delayMs, run };
    this.timers.push(timer);
    const cancel = () => {
      this.timers = this.timers.filter((each) => each !== timer);
    };
    return { cancel };
  }

  pass(ms: number): void {
    this.now += ms;
    const due = this.timers.filter(({ atMs }) => atMs <= this.now);
    this.timers = this.timers.filter(({ atMs }) => atMs > this.now);
    for (const { run } of due) run();
  }
}

function grow(volume: RamVolume): void {
  volume.bytes = Buffer.concat([volume.bytes, Buffer.alloc(MIB)]);
}

const writes = (cookie: bigint) => [requestHeader({ command: nbd.CMD_WRITE, length: 512, cookie }), noise(512, 1)];

it('a resize disconnects a host device after its replies, and no other client', async () => {
  const held: (() => void)[] = [];
  const volume = new RamVolume(MIB, { schedule: (run) => void held.push(run) });
  const { server, path } = await serve({ v: volume });
  const [device, guest] = [new RawClient(path), new RawClient(path)];
  await device.attach('device/v');
  await guest.attach('v');
  server.checkSizes();
  device.send(...writes(1n));
  await until(() => held.length === 1);
  grow(volume);
  server.checkSizes();
  device.send(...writes(2n));
  await turns(5);
  expect(volume.submitted, 'nothing is begun any more').toBe(1);
  held.pop()?.();
  expect(await device.simpleReply()).toEqual({ errno: 0, cookie: 1n });
  expect((await device.closed()).length, 'the second has no reply').toBe(0);
  guest.send(...writes(3n));
  await until(() => held.length === 1);
  held.pop()?.();
  expect(await guest.simpleReply()).toEqual({ errno: 0, cookie: 3n });
});

it('a resize during a handover to the next process also disconnects the device', async () => {
  const [before, after] = [new RamVolume(MIB), new RamVolume(2 * MIB)];
  const [first, second] = [await serve({ v: before }), await serve({ v: after })];
  const device = new RawClient(first.path);
  await device.attach('device/v');
  await first.server.leave((client, handle) => second.server.take(client, handle), new AbortController().signal);
  expect((await device.closed()).length).toBe(0);
});

const DAY_MS = 24 * 3_600_000;

async function deviceAndGuest() {
  const clock = new SteppedClock();
  const volume = new RamVolume(MIB);
  const { server, path } = await serve({ v: volume }, { clock });
  const [device, guest] = [new RawClient(path), new RawClient(path)];
  await device.attach('device/v');
  await guest.attach('v');
  return { clock, volume, server, device, guest };
}

const REQUESTS = {
  write: writes,
  read: (cookie: bigint) => [requestHeader({ command: nbd.CMD_READ, length: 512, cookie })],
  flush: (cookie: bigint) => [requestHeader({ command: nbd.CMD_FLUSH, length: 0, cookie })],
};

it.each([
  ['write', 'no-space', nbd.ENOSPC],
  ['write', 'unavailable', nbd.EIO],
  ['write', 'timeout', nbd.EIO],
  ['flush', 'unavailable', nbd.EIO],
  ['read', 'unavailable', nbd.EIO],
] as const)("a host device's %s waits through days of %s; other clients fail", async (kind, code, errno) => {
  const { clock, volume, device, guest } = await deviceAndGuest();
  volume.failure = new ArchipelagoError(code, 'an outage');
  guest.send(...REQUESTS[kind](1n));
  expect(await guest.simpleReply()).toEqual({ errno, cookie: 1n });
  device.send(...REQUESTS[kind](2n));
  await until(() => volume.submitted === 2);
  for (let days = 0; days < 3; days++) clock.pass(DAY_MS);
  expect(volume.submitted).toBe(5);
  volume.failure = null;
  clock.pass(500);
  expect(await device.simpleReply()).toEqual({ errno: 0, cookie: 2n });
});

it.each([
  ['a fence', new ArchipelagoError('read-only', 'fenced'), nbd.EPERM],
  ['a removal', new ArchipelagoError('not-found', 'removed'), nbd.EIO],
  ['damage', new ArchipelagoError('corrupt', 'damaged'), nbd.EIO],
  ['a lock', new ArchipelagoError('unavailable', 'no owner', { cause: new ArchipelagoError('in-use', '') }), nbd.EIO],
])("%s ends the wait of a host device's write", async (_, error, errno) => {
  const { clock, volume, device } = await deviceAndGuest();
  volume.failure = new ArchipelagoError('no-space', 'the store is full');
  device.send(...writes(1n));
  await until(() => volume.submitted === 1);
  volume.failure = error;
  clock.pass(500);
  expect(await device.simpleReply()).toEqual({ errno, cookie: 1n });
});

it('reports one wait for as long as the oldest request of a host device has no reply', async () => {
  const { clock, volume, server, device } = await deviceAndGuest();
  expect(server.deviceWaits()).toEqual([]);
  volume.failure = new ArchipelagoError('no-space', 'the store is full');
  device.send(...writes(1n));
  await until(() => volume.submitted === 1);
  const waits = server.deviceWaits();
  expect(waits).toHaveLength(1);
  volume.failure = null;
  device.send(...writes(2n));
  expect(await device.simpleReply()).toEqual({ errno: 0, cookie: 2n });
  expect(server.deviceWaits()).toEqual(waits);
  clock.pass(500);
  await device.simpleReply();
  expect(server.deviceWaits()).toEqual([]);
});

it('a write that waits for free space does not block shutdown, and is not executed', async () => {
  const clock = new SteppedClock();
  const volume = new RamVolume(MIB);
  const { server, path } = await serve({ v: volume }, { clock });
  const device = new RawClient(path);
  await device.attach('device/v');
  volume.failure = new ArchipelagoError('no-space', 'the store is full');
  device.send(...writes(1n));
  await until(() => volume.submitted === 1);
  const closed = server.close();
  expect((await device.closed()).length, 'it gets no error').toBe(0);
  volume.failure = null;
  clock.pass(500);
  await closed;
  expect([volume.submitted, server.buffersInUse]).toEqual([1, 0]);
});

it.each(['v', 'device/v'])('only a TRIM that is not from a host device is a discard: %s', async (name) => {
  const volume = new RamVolume(MIB);
  const client = new RawClient((await serve({ v: volume }, { clock: new SteppedClock() })).path);
  await client.attach(name);
  for (const command of [nbd.CMD_TRIM, nbd.CMD_WRITE_ZEROES, nbd.CMD_TRIM, nbd.CMD_WRITE]) {
    client.send(...(command === nbd.CMD_WRITE ? writes(1n) : [requestHeader({ command, length: 512, cookie: 1n })]));
    await client.simpleReply();
    expect(volume.lastIo?.isDiscard).toBe(command === nbd.CMD_TRIM && name === 'v');
  }
});
