/** Host devices: they reconnect after a resize, and wait for free space in the store. */
import { expect, it } from 'vitest';
import { ArchipelagoError, type Clock } from '../../../src/base/index.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { RamVolume } from './ram-device.ts';
import { noise, RawClient, requestHeader, serve, turns, until } from './support.ts';

const MIB = 1024 * 1024;
const IO_TIMEOUT_MS = 2_000;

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

it("a host device's write waits for free space until the I/O timeout; other clients fail at once", async () => {
  const clock = new SteppedClock();
  const volume = new RamVolume(MIB);
  const { path } = await serve({ v: volume }, { clock, ioTimeoutMs: IO_TIMEOUT_MS });
  const [device, guest] = [new RawClient(path), new RawClient(path)];
  await device.attach('device/v');
  await guest.attach('v');
  volume.failure = new ArchipelagoError('no-space', 'the store is full');
  guest.send(...writes(1n));
  expect(await guest.simpleReply()).toEqual({ errno: nbd.ENOSPC, cookie: 1n });
  device.send(...writes(2n));
  await until(() => volume.submitted === 2);
  clock.pass(500);
  expect(volume.submitted).toBe(3);
  volume.failure = null;
  clock.pass(500);
  expect(await device.simpleReply()).toEqual({ errno: 0, cookie: 2n });
  volume.failure = new ArchipelagoError('no-space', 'the store is full');
  device.send(...writes(3n));
  await until(() => volume.submitted === 5);
  for (let passedMs = 0; passedMs < IO_TIMEOUT_MS; passedMs += 500) clock.pass(500);
  expect(await device.simpleReply()).toEqual({ errno: nbd.ENOSPC, cookie: 3n });
});

it('a write that waits for free space does not block shutdown, and is not executed', async () => {
  const clock = new SteppedClock();
  const volume = new RamVolume(MIB);
  const { server, path } = await serve({ v: volume }, { clock, ioTimeoutMs: IO_TIMEOUT_MS });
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
