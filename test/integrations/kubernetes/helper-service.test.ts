/** The adoption of NBD devices, which needs a kernel that no pod of the tests has. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { spawnHelper, startHelper } from '../../../src/integrations/host-device/device-helper.ts';
import { HelperService } from '../../../src/integrations/kubernetes/devices/helper-service.ts';

vi.mock('../../../src/integrations/host-device/device-helper.ts', async (original) => ({
  ...(await original<object>()),
  spawnHelper: vi.fn(),
}));
vi.mock('../../../src/integrations/host-device/identity.ts', () => ({
  hasItsDevice: async (_: string, { device }: { device: string }) => device !== 'gone',
}));

async function start() {
  const directory = mkdtempSync(join(tmpdir(), 'arch-helpers-'));
  const service = new HelperService({ directory, driver: 'nbd', log: silentLog });
  await service.listen(join(directory, 'socket'));
  vi.stubEnv('ARCHIPELAGO_HELPER_SOCKET', join(directory, 'socket'));
  vi.mocked(spawnHelper).mockReset().mockResolvedValue(true);
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await service.close();
    rmSync(directory, { recursive: true });
  });
  const values = {
    name: 'a b',
    readOnly: 'no',
    directory,
    server: '/s',
    export: 'e/7',
    opening: '7',
    waitSeconds: '300',
  };
  const record = (id: string, driver: string, device: string) => {
    const lines = Object.entries({ ...values, id, driver, device, keeper: String(process.pid), started: '0' });
    writeFileSync(join(directory, id), lines.map(([key, value]) => `${key} ${encodeURIComponent(value)}\n`).join(''));
  };
  return { directory, service, values, record };
}

it('adopts the NBD devices of dead helpers, tied to their opens', async () => {
  const { directory, service, values, record } = await start();
  record('1', 'fuse', '/dev/loop0');
  record('2', 'nbd', 'gone');
  record('3', 'nbd', '/dev/nbd0');
  await service.adoptOrphans();
  expect(vi.mocked(spawnHelper).mock.calls).toEqual([
    [{ ...values, id: '3', driver: 'nbd', backend: `${directory}/3 /s e/7` }],
  ]);
});

it('adopts no device while a request may be removing it', async () => {
  const { directory, service, record } = await start();
  record('3', 'nbd', '/dev/nbd0');
  const removal = Promise.withResolvers<boolean>();
  vi.mocked(spawnHelper).mockReturnValueOnce(removal.promise);
  const request = startHelper({ directory, id: '3', forget: 'yes' });
  await vi.waitFor(() => expect(spawnHelper).toHaveBeenCalledOnce());
  await Promise.race([service.adoptOrphans(), setTimeout(100)]);
  expect(spawnHelper).toHaveBeenCalledOnce();
  removal.resolve(false);
  expect(await request).toBe(false);
});

it('never falls back to another driver, and serves only its own directory', async () => {
  const { directory } = await start();
  await startHelper({ directory, id: '1', driver: 'auto' });
  expect(spawnHelper).toHaveBeenCalledExactlyOnceWith({ directory, id: '1', driver: 'nbd' });
  await expect(startHelper({ directory: '/etc', id: '1' })).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(startHelper({ directory, id: '../1' })).rejects.toMatchObject({ code: 'invalid-argument' });
});
