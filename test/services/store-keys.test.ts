/** The data process's guards against late requests for key slots. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { openFileStore } from '../../src/blocker/index.ts';
import { STORE_KEY_TIMEOUT_MS } from '../../src/cluster/store-key-methods.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { storeKeyMethods } from '../../src/services/store-keys/data-methods.ts';

it('removes neither the slot of its own node, nor one whose request has timed out in the queue', async () => {
  const home = mkdtempSync(join(tmpdir(), 'store-keys-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const [directory, keyFile, clock] = [join(home, 'store'), join(home, 'key'), new ManualClock()];
  writeFileSync(keyFile, 'own');
  const key = { file: keyFile, bytes: Buffer.from('own') };
  const store = await openFileStore({ directory, clusterId: 'cluster', clock: systemClock, key });
  onTestFinished(() => store.close());
  const config = { name: 'n1', store: { kind: 'file', directory, keyFile, sharedDirectory: false } } as const;
  const methods = storeKeyMethods(() => ({ config, store, clock }));
  const [id] = await methods.usedKeySlots();
  await expect(methods.removeKeySlot({ id: id! })).rejects.toThrow('is in use by n1');

  const remove = vi.spyOn(store.keys!, 'remove');
  const late = methods.removeKeySlot({ id: '0'.repeat(16) });
  clock.advance(STORE_KEY_TIMEOUT_MS);
  await expect(late).rejects.toMatchObject({ code: 'unavailable' });
  expect(remove).not.toHaveBeenCalled();
});
