/** The writers whose process the node knows. `volumes/reserved-names.test.ts` has the others. */
import { rmSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { silentLog, type VolumeId } from '../../../src/base/index.ts';
import { AWAIT_WRITER_MS } from '../../../src/services/nbd-clients/awaited-writers.ts';
import { NamedWriters } from '../../../src/services/nbd-clients/named-writers.ts';
import { WriterPidFiles } from '../../../src/services/nbd-clients/writer-pids.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { DISK, newSlowCluster } from '../slow-cluster.ts';

const [GUEST, TOOL] = [100, 200];
const LOST = { isVoluntary: false, hasWritten: true };
const peer = (pid: number) => ({ isLocal: true, pid });

async function withGuest() {
  const { commit, registry, livenessOf, api } = await newSlowCluster();
  const running = new Set([GUEST, TOOL]);
  const directory = temporaryDirectory();
  const hostDirectory = temporaryDirectory();
  const host = { directory, hostDirectory: () => hostDirectory, bootId: 'boot', clusterId: 'first' };
  const start = (...resumed: number[]) => {
    const clock = new ManualClock();
    let skippedMs = 0;
    const writers = new NamedWriters({
      node: 'n3',
      bootId: 'boot',
      recordOf: (id) => (registry.byName('disk')?.id === id ? registry.byId(id) : null),
      livenessEpoch: () => livenessOf('n3').livenessEpoch,
      propose: async (command) => commit(command),
      pids: new WriterPidFiles({ ...host, log: silentLog }),
      processExists: (pid) => running.has(pid),
      reconnectsByItself: (pid) => pid === GUEST,
      clock: { nowMs: () => clock.nowMs() + skippedMs, wallMs: () => 0, setTimer: clock.setTimer.bind(clock) },
      log: silentLog,
    });
    const attach = (pid: number) => writers.add(DISK, 'disk', peer(pid));
    const departures = resumed.map(attach);
    writers.begin([...registry.volumes()]);
    return {
      writers,
      attach,
      departures,
      async isOnRecordAfter(delayMs: number) {
        // Hours of polls would take seconds.
        skippedMs += Math.max(0, delayMs - 2000);
        clock.advance(Math.min(delayMs, 2000));
        await writers.whenRecorded();
        return registry.byId(DISK)?.writers !== undefined;
      },
    };
  };
  const node = start();
  const leave = node.attach(GUEST);
  await node.writers.whenRecorded();
  return { node, leave, restart: start, running, api, directory, host };
}

test('a guest is awaited until it exits, whatever other clients write', async () => {
  const { restart, running } = await withGuest();
  const node = restart(TOOL);
  node.departures[0]!({ isVoluntary: true, hasWritten: true });
  expect(await node.isOnRecordAfter(60_000)).toBe(true);
  running.delete(GUEST);
  expect(await node.isOnRecordAfter(250)).toBe(false);
});

test('a guest that reconnects, only reads and closes is not awaited', async () => {
  const node = (await withGuest()).restart();
  const leave = node.attach(GUEST);
  expect(await node.isOnRecordAfter(60_000)).toBe(true);
  leave({ isVoluntary: true, hasWritten: false });
  expect(await node.isOnRecordAfter(0)).toBe(false);
});

test('the exit of a parent that has passed its connection on ends no wait', async () => {
  const { node, restart, running } = await withGuest();
  running.delete(GUEST);
  await node.isOnRecordAfter(2000);
  expect(await restart().isOnRecordAfter(60_000)).toBe(true);
});

test('a damaged file leaves the processes unknown', async () => {
  const { restart, running, directory } = await withGuest();
  writeFileSync(`${directory}/writers.json`, '{');
  running.clear();
  expect(await restart().isOnRecordAfter(60_000)).toBe(true);
});

test('the process of a resumed client is saved, though the previous version saved none', async () => {
  const { restart, running, directory } = await withGuest();
  rmSync(`${directory}/writers.json`);
  await restart(GUEST).writers.whenRecorded();
  running.clear();
  expect(await restart().isOnRecordAfter(250)).toBe(false);
});

test('only a running guest is refused another volume of its name, also after a restart', async () => {
  const { node, leave, restart, api } = await withGuest();
  const other = (DISK + 100) as VolumeId;
  leave(LOST);
  node.attach(TOOL)(LOST);
  await node.writers.whenRecorded();
  await api('removeVolume', { name: 'disk', query: { permanent: true } });
  for (const { writers, isOnRecordAfter } of [node, restart()]) {
    await isOnRecordAfter(2 * AWAIT_WRITER_MS);
    expect(writers.reconnectError(other, 'disk', peer(GUEST))).toMatchObject({ code: 'not-found' });
    expect(writers.reconnectError(DISK, 'disk', peer(GUEST))).toBeNull();
    expect(writers.reconnectError(other, 'other', peer(GUEST))).toBeNull();
    expect(writers.reconnectError(other, 'disk', peer(TOOL))).toBeNull();
  }
});

test('a reinstalled node refuses a guest of the lost cluster until it exits, though the volume id is equal', async () => {
  const { restart, running, host } = await withGuest();
  Object.assign(host, { directory: temporaryDirectory(), clusterId: 'second' });
  const first = restart(TOOL);
  await first.writers.whenRecorded();
  const second = restart();
  for (const { writers } of [first, second])
    expect(writers.reconnectError(DISK, 'disk', peer(GUEST))?.message).toContain('another cluster');
  running.delete(GUEST);
  await second.isOnRecordAfter(250);
  expect(second.writers.reconnectError(DISK, 'disk', peer(GUEST))).toBeNull();
});

test('the pids of an earlier boot refuse nobody', async () => {
  const { restart, host } = await withGuest();
  Object.assign(host, { clusterId: 'second', bootId: 'later' });
  expect(restart().writers.reconnectError(DISK, 'disk', peer(GUEST))).toBeNull();
});
