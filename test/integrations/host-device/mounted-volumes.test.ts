import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { HostDevices } from '../../../src/integrations/host-device/host-devices.ts';
import { takeMountLock } from '../../../src/integrations/host-device/mount-locks.ts';
import { releaseMapped } from '../../../src/integrations/host-device/mounted-volumes.ts';

it("keeps the exclusive open of an unrecorded mount while its node's clients are unknown", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mapped-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const volume = {
    id: '7',
    labels: { 'archipelago/mounted': '7 n1 3 none' },
    hold: { mode: 'exclusive', holder: 'n1', openings: { n1: 3 } },
    attached: [],
    unresponsiveNodes: ['n1'],
  };
  const api = vi.fn(async (operation: string) => (operation === 'identity' ? { name: 'n1' } : volume));
  const release = () =>
    releaseMapped({ directory } as HostDevices, '7', new ManualClock(), api as unknown as AdminRequest);
  await expect(release()).rejects.toMatchObject({ code: 'unavailable' });
  expect(api).not.toHaveBeenCalledWith('closeVolume', expect.anything());
  volume.unresponsiveNodes = ['n2'];
  await release();
  expect(api).toHaveBeenCalledWith('closeVolume', expect.anything());
});

it('does not mount without the exclusive open', async () => {
  const refusal = new ArchipelagoError('conflict', 'refused');
  const api = async (operation: string) => (operation === 'openVolume' ? Promise.reject(refusal) : { name: 'n1' });
  const locking = takeMountLock(api as unknown as AdminRequest, { id: '7', hold: {} } as never, false);
  await expect(locking).rejects.toBe(refusal);
});
