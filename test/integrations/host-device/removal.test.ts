import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { readRecord } from '../../../src/integrations/host-device/record.ts';
import { removeDevice } from '../../../src/integrations/host-device/removal.ts';

/** Starts a removal whose helper ignores the request to end. Each pause takes no real time. */
async function removeSlowDevice(removedAtMs: number): Promise<{ clock: ManualClock; removal: Promise<void> }> {
  const directory = await mkdtemp(join(tmpdir(), 'arch-removal-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const helper = spawn('sh', ['-c', 'trap "" TERM; echo; exec cat']);
  onTestFinished(() => void helper.kill('SIGKILL'));
  await once(helper.stdout, 'data');
  const started = (await readFile(`/proc/${helper.pid}/stat`, 'utf8')).split(' ')[21];
  const values = 'id 7\nname disk\nreadOnly no\ndriver nbd\ndevice /dev/none\ndirectory d\nexport disk\nserver s';
  await writeFile(join(directory, '7'), `${values}\nkeeper ${helper.pid}\nstarted ${started}\n`);
  const clock = new ManualClock();
  vi.spyOn(clock, 'setTimer').mockImplementation((delayMs, callback) => {
    clock.advance(delayMs);
    if (clock.nowMs() >= removedAtMs) void rm(join(directory, '7')).then(callback);
    else setImmediate(callback);
    return { cancel: () => undefined };
  });
  return { clock, removal: removeDevice(directory, (await readRecord(directory, '7'))!, clock) };
}

it.each([
  [5, 2],
  [1_010, 50],
])('notices a helper that ends after %i ms within %i ms', async (removedAtMs, delayMs) => {
  const { clock, removal } = await removeSlowDevice(removedAtMs);
  await removal;
  expect(clock.nowMs()).toBeGreaterThanOrEqual(removedAtMs);
  expect(clock.nowMs()).toBeLessThanOrEqual(removedAtMs + delayMs);
});
