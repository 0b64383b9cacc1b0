/** A device whose only waiting request is a flush, as when a store accepts writes into a cache and cannot sync it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { eventually } from '../../../chaos/process/wait.ts';
import type { Clock } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { spawnHelper } from '../../../src/integrations/host-device/device-helper.ts';
import { openHostDevices } from '../../../src/integrations/host-device/host-devices.ts';
import { releaseDevices } from '../../../src/integrations/host-shutdown/release.ts';
import { requireTools } from '../../support/tools.ts';
import { atTestEnd, runToEnd } from '../support/processes.ts';

const kernel = vi.hoisted(() => ({ countsFlushes: true }));

// The ninth number of `stat` includes flushes only in newer kernels. The test must not depend on the one that runs it.
vi.mock('../../../src/integrations/host-device/identity.ts', async (importOriginal) => {
  const original = await importOriginal<typeof import('../../../src/integrations/host-device/identity.ts')>();
  const attributeOf = async (device: string, name: string) => {
    const text = await original.attributeOf(device, name);
    if (name !== 'stat' || text === null) return text;
    return (text.match(/\d+/g) ?? []).map((each, at) => (at === 8 ? Number(kernel.countsFlushes) : each)).join(' ');
  };
  return { ...original, attributeOf };
});

const SPEED = 30;
const fastClock: Clock = {
  nowMs: () => systemClock.nowMs() * SPEED,
  wallMs: () => systemClock.wallMs(),
  setTimer: (delayMs, callback) => systemClock.setTimer(delayMs / SPEED, callback),
};

/** Maps a disk, stops its server, and starts a flush. */
async function startStalledFlush() {
  const directory = mkdtempSync(join(tmpdir(), 'flushes-'));
  const [disk, socket] = [join(directory, 'disk'), join(directory, 'socket')];
  writeFileSync(disk, Buffer.alloc(1 << 20));
  vi.stubEnv('ARCHIPELAGO_MAPPED', directory);
  const server = spawn('qemu-nbd', ['--format=raw', '--persistent', `--socket=${socket}`, disk]);
  const devices = openHostDevices({ api: vi.fn(), clock: systemClock });
  atTestEnd(async () => {
    server.kill('SIGCONT');
    await devices.detach('1').finally(() => server.kill('SIGKILL'));
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });
  await eventually('the server listens', () => existsSync(socket));
  await spawnHelper({ driver: 'fuse', directory, id: '1', name: 'disk', readOnly: 'no', server: socket, export: '' });
  const { device } = (await devices.list())[0]!;
  server.kill('SIGSTOP');
  const flush = spawn('sync', [device]);
  const ended = once(flush, 'close');
  await eventually('the flush waits', async () =>
    (await runToEnd('ps', ['-o', 'state=', String(flush.pid)])).stdout.startsWith('D'),
  );
  return { devices, ended };
}

requireTools(['root', 'perl', 'losetup', 'qemu-nbd'])('a device with a stalled flush', () => {
  it('is shown as waiting', async () => {
    kernel.countsFlushes = true;
    const { devices } = await startStalledFlush();
    expect(await devices.stateOf('1')).toBe('waiting');
  });

  it('fails in a shutdown, even if the kernel does not count the flush', async () => {
    kernel.countsFlushes = false;
    const { devices, ended } = await startStalledFlush();
    const lines: string[] = [];
    const failures = await releaseDevices({
      list: () => devices.list(),
      unmap: ({ id }) => devices.detach(id),
      clock: fastClock,
      report: (line) => lines.push(line),
    });
    expect(lines.join('\n')).toMatch(/of 'disk' has waited for 90 s/);
    expect(failures).toMatchObject([{ name: 'disk' }]);
    await ended;
  });
});
